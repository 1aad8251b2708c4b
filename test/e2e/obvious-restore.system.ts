// A new user does only the obvious: `init`, personal data, a handler, a timer, a backup as `--help` shows it, and a restore.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createWorkplace, eventually, repository, runHere } from './real-node.ts'

t.setTimeout(240_000)

const workplace = createWorkplace()
t.teardown(workplace.close)
const project = join(workplace.folder, 'shop')
const outbox = join(workplace.folder, 'outbox')
const mails = (): string[] =>
  existsSync(outbox) ? readFileSync(outbox, 'utf8').trim().split('\n').sort() : []
const cli = (...args: string[]) => runHere(args, project)
const start = (name: string) =>
  workplace.start(name, ['--config', join(project, 'config')], { dataDir: join(project, name) })

async function must(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cli(...args)
  if (code !== 0) throw new Error(`glyn-node ${args.join(' ')} ended with ${code}: ${stderr}${stdout}`)
  return stdout
}

const stateOf = async (dataDir: string, id: string) =>
  JSON.parse(await must('state', 'guest', id, '--json', '--data-dir', dataDir)).state
const register = (dataDir: string, id: string) =>
  must('send-command', 'guest', id, 'Register', `email=${id}@example.org`, '--data-dir', dataDir)

const files = {
  'aggregates/guest.js': `import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'guest',
  emptyState: {},
  subject: (_event, id) => 'guest-' + id,
  personal: { Registered: { email: token => token }, Reminded: { email: () => 'erased' } },
  claims: ({ email }) => (email === undefined ? [] : ['email:' + email]),
  handle: (state, { type, data }) =>
    type === 'Register' ? { type: 'Registered', data } : { type: 'Reminded', data: { email: state.email } },
  apply: (state, { type, data }) => (type === 'Registered' ? data : { ...state, isReminded: true }),
})`,
  'processes/reminder.js': `import { after, defineProcess, send } from 'glyn-node'
export default defineProcess({
  name: 'reminder',
  filter: { aggregateTypes: ['guest'], eventTypes: ['Registered'] },
  correlate: event => event.aggregate.id,
  emptyState: {},
  react: (_state, { aggregate }) => [after('10s', send('guest', aggregate.id, { type: 'Remind', data: {} }))],
})`,
  'handlers/mail.js': `import { appendFileSync } from 'node:fs'
import { defineHandler } from 'glyn-node'
export default defineHandler({
  name: 'mail',
  filter: { aggregateTypes: ['guest'], eventTypes: ['Reminded'] },
  handle: ({ data }) => appendFileSync(${JSON.stringify(outbox)}, data.email + '\\n'),
})`,
}

t.test('everything is back after the loss of every disk, and no mail is sent until the resume', async t => {
  t.equal((await runHere(['init', 'shop'], workplace.folder)).code, 0)
  mkdirSync(join(project, 'node_modules'))
  symlinkSync(repository, join(project, 'node_modules', 'glyn-node'), 'junction')
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(join(project, 'config', file, '..'), { recursive: true })
    writeFileSync(join(project, 'config', file), text)
  }
  const old = await start('data')
  for (const id of ['ann', 'bob', 'eve']) await register('data', id)

  const [, example = ''] = /\$ glyn-node (backup \S+)\n/.exec(await must('backup', '--help')) ?? []
  const file = example.split(' ')[1] ?? ''
  t.match(await must(...example.split(' '), '--data-dir', 'data'), /keys +file:.*glyn-keys/)
  t.match(await must('backup', 'verify', file), /is intact.*covers (\d+) of \1 encrypted events/s)
  t.match(await must('forget', 'guest-eve', '--yes', '--data-dir', 'data'), /glyn-keys: the keys are removed/)
  await old.kill('SIGKILL')
  rmSync(old.dataDir, { recursive: true })
  rmSync(outbox, { force: true })

  t.match(await must('restore', file, '--data-dir', 'new'), /start paused.*glyn-node resume/s)
  const restored = await start('new')
  await eventually(
    async () =>
      /timers of process reminder.*glyn-node resume/.test((await cli('status', '--data-dir', 'new')).stdout),
    'the timers are overdue',
  )
  t.match(await stateOf('new', 'ann'), { email: 'ann@example.org' })
  t.notMatch(JSON.stringify(await stateOf('new', 'eve')), 'eve@', 'an erasure after the backup holds')
  const taken = ['guest', 'other', 'Register', 'email=ann@example.org', '--data-dir', 'new']
  t.match((await cli('send-command', ...taken)).stdout, /^rejected/, 'a unique value is still taken')
  t.match((await cli('status', '--data-dir', 'new')).stdout, /glyn-node resume/)
  t.same(mails(), [])

  await must('resume', '--data-dir', 'new')
  await eventually(() => mails().length >= 3, 'the timers fire, and the mails are sent')
  t.same(mails(), ['ann@example.org', 'bob@example.org', 'erased'], 'an erasure loses no timer')

  t.match(await must('forget', 'guest-ann', '--yes', '--data-dir', 'new'), /glyn-node archive delete-keys/)
  await eventually(
    async () => /still has the keys of cluster/.test((await cli('status', '--data-dir', 'new')).stdout),
    'status names the old keys too',
  )
  await restored.kill('SIGKILL')
  const { clusterId } = restored.ready
  t.match(
    await cli('restore', file, '--data-dir', 'again'),
    { code: 2, stderr: new RegExp(`would undo.*guest/ann.*--erasures-from ${clusterId}`, 's') },
    'a second restore does not revive a forgotten guest',
  )
  t.match(
    await must('restore', file, '--data-dir', 'again', '--erasures-from', clusterId),
    /The erasures of cluster \S+ are applied.*The deletions of cluster \S+ are not applied/s,
  )
  await start('again')
  t.notMatch(JSON.stringify(await stateOf('again', 'ann')), 'ann@')
  t.match(await stateOf('again', 'bob'), { email: 'bob@example.org' })
})

t.test('a backup that is parted from its keys is not called good', async t => {
  const toStdout = await cli('backup', '-', '--data-dir', 'again')
  t.match(toStdout, { code: 2, stderr: /is written, but .* the keys were not saved.*--without-keys/s })
  t.match(await cli('backup', '-', '--without-keys', '--data-dir', 'again'), { code: 0 })

  await must('backup', 'alone.backup', '--data-dir', 'again')
  renameSync(join(project, 'glyn-keys'), join(project, 'moved'))
  for (const command of [
    ['backup', 'verify'],
    ['restore', '--data-dir', 'keyless'],
  ]) {
    t.match(await cli(...command, 'alone.backup'), {
      code: 5,
      stderr: /keys were not found.*--without-keys/s,
    })
    t.match(await cli(...command, 'alone.backup', '--without-keys'), { code: 0 })
  }
})
