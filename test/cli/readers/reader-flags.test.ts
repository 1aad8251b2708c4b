// The flags of `consumers`, `consume`, `processes`, `story` and `import`, against one node in this process.
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import t from 'tap'
import { run } from '../../../src/cli/main.ts'
import { silentLog } from '../../../src/core/log.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { bankAccount } from '../../support/bank.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { startMemoryNode } from '../../support/memory-node.ts'

const cwd = await createFolder(t)
/** Pays into the account of a friend, which is refused while that account is not open. */
const gift = defineProcess({
  name: 'gift',
  emptyState: {},
  filter: { aggregates: [bankAccount], eventTypes: ['AccountOpened'] },
  correlate: ({ aggregate }) => aggregate.id,
  react: (_state, { aggregate: { id } }) =>
    id.startsWith('giver')
      ? [send(bankAccount, 'friend', { type: 'DepositMoney', data: { amount: 5 } })]
      : [],
})
const node = await startMemoryNode(t, {
  partitions: 2,
  aggregates: [bankAccount],
  processes: [gift],
  queries: [],
})
await mkdir(join(cwd, 'data'))
const server = await createControlServer({
  node,
  socketPath: join(cwd, 'data', 'control.sock'),
  log: silentLog,
})
t.teardown(() => server.close())
const [opened, deposited] = ['AccountOpened', 'CustomerDepositedCash']

/** Throws unless the command succeeds. Returns its output. */
async function cli(...argv: string[]): Promise<string> {
  const { code, out, err } = await runCli(cwd, argv)
  if (code !== 0) throw new Error(`${argv.join(' ')} exited with ${code}: ${err}`)
  return out
}

const open = (id: string) => node.execute('bank_account', id, { type: 'OpenAccount', data: {} })
const deposit = (id: string) =>
  node.execute('bank_account', id, { type: 'DepositMoney', data: { amount: 1 } })

/** Runs `consume` until the consumer has no events left, or until `isDone`. */
async function consume(name: string, flags: readonly string[] = [], isDone?: (err: string) => boolean) {
  const io = createMemoryIo(cwd, { env: { PATH: process.env['PATH'] ?? '' } })
  const ended = run(['consume', name, ...flags], io)
  const isCaughtUp = async () =>
    (await node.consumers.list()).some(found => found.name === name && found.lag === 0 && found.leased === 0)
  try {
    await eventually(async () => isDone?.(io.err()) ?? (await isCaughtUp()), `${name} is done`, 20_000)
  } finally {
    io.signal('SIGTERM')
    await ended
  }
  return { out: io.out(), err: io.err() }
}

/** Returns `<aggregate id>/<sequence>` of the events that the consumer receives. */
async function received(name: string): Promise<string[]> {
  const lines = (await consume(name)).out.split('\n').slice(0, -1)
  return lines.map(line => (JSON.parse(line) as { id: string }).id.replace('bank_account/', ''))
}

t.test(
  '--event selects the events of a consumer, and --backfill adds earlier ones of a new type',
  async t => {
    const names = ['later', 'named', 'all']
    for (const name of names) await cli('consumers', 'create', name, '--event', opened)
    await open('ann')
    await deposit('ann')
    for (const name of names) t.strictSame(await received(name), ['ann/1'])
    const both = ['--event', opened, '--event', deposited]
    await cli('consumers', 'reset', 'later', ...both)
    await cli('consumers', 'reset', 'named', ...both, '--backfill', deposited)
    await cli('consumers', 'reset', 'all', ...both, '--backfill', 'all')
    await deposit('ann')
    t.strictSame(await received('later'), ['ann/3'])
    t.strictSame(await received('named'), ['ann/2', 'ann/3'])
    t.strictSame(await received('all'), ['ann/2', 'ann/3'])
  },
)

/** Opens one account in each of the two partitions, and returns their ids. */
async function openInBothPartitions(prefix: string): Promise<string[]> {
  const ids = [1, 2].map(partition =>
    Array.from({ length: 20 }, (_, number) => `${prefix}-${number}`).find(
      id => partitionOf({ type: 'bank_account', id }, 2) === partition,
    ),
  )
  for (const id of ids) await open(id ?? '')
  return ids.map(String)
}

t.test('--order cluster gives a consumer the events of all partitions in global order', async t => {
  await cli('consumers', 'create', 'ordered', '--order', 'cluster')
  t.match(await node.consumers.list().then(all => all.find(({ name }) => name === 'ordered')), {
    order: 'cluster',
  })
  await cli('consumers', 'reset', 'ordered', '--from', 'start')
  for (const id of await openInBothPartitions('ordered')) await deposit(id)
  const lines = (await cli('events', '--order', 'cluster', '--json')).trim().split('\n')
  const ids = lines.map(line => (JSON.parse(line) as { id: string }).id.replace('bank_account/', ''))
  t.strictSame(await received('ordered'), ids)
})

t.test('consume --concurrency runs programs for different partitions at the same time', async t => {
  await cli('consumers', 'create', 'pair')
  await openInBothPartitions('pair')
  // The first program creates a folder, and then waits until the second one has removed it.
  const program = `
    try {
      fs.mkdirSync('first')
      setInterval(() => fs.existsSync('first') || (fs.writeSync(1, 'met\\n'), process.exit()), 5)
    } catch {
      fs.rmdirSync('first')
    }`
  t.strictSame(await consume('pair', ['--concurrency', '2', '--', process.execPath, '-e', program]), {
    out: 'met\n',
    err: '',
  })
})

t.test('consume --timeout ends a program that takes too long', async t => {
  await cli('consumers', 'create', 'slow')
  await open('slow')
  // The default of 30 s would miss the deadline of the helper.
  const flags = ['--timeout', '100ms', '--', process.execPath, '-e', 'setInterval(() => {}, 1000)']
  const { err } = await consume('slow', flags, text => text.includes('\n'))
  t.match(err, /^bank_account\/slow\/1: .*100 ?ms/)
})

t.test('consumers reset and remove ask on a terminal, unless --yes answers', async t => {
  await cli('consumers', 'create', 'asked')
  const sayingNo = (...argv: string[]) =>
    runCli(cwd, argv, { isTTY: true, stdin: Object.assign(Readable.from(['n\n']), { isTTY: true }) })
  for (const argv of [
    ['consumers', 'reset', 'asked', '--from', 'start'],
    ['consumers', 'remove', 'asked'],
  ]) {
    t.match(await sayingNo(...argv), { code: 2, err: /Continue\?/ })
    t.has(await sayingNo(...argv, '--yes'), { code: 0, err: '' })
  }
  t.notMatch(await cli('consumers'), /^asked /m)
})

t.test('processes retry --all sends every refused command again', async t => {
  for (const id of ['giver-1', 'giver-2']) await open(id)
  await eventually(
    async () => /gift: 2 refused/.test(await cli('processes', 'refused')),
    'both are refused',
    60_000,
  )
  await open('friend')
  await cli('processes', 'retry', 'gift', '--all')
  t.match(await node.loadAggregate('bank_account', 'friend'), { state: { balance: 10 } })
})

t.test('story --json prints the story as one JSON object', async t => {
  await open('told')
  t.match(await cli('story', 'bank_account', 'told'), /AccountOpened/)
  const story = JSON.parse(await cli('story', 'bank_account', 'told', '--json')) as { boxes: object[] }
  // The process manager may add a step at any moment, which also moves the event to another lane.
  const [event] = (await node.story('bank_account/told')).boxes
  t.strictSame({ ...story.boxes[0], lane: 0 }, { ...event, lane: 0 })
  t.match(story.boxes[0], { kind: 'event', title: 'AccountOpened' })
})

t.test('story shows the linked steps first on a terminal, and then what the search adds', async t => {
  const onTerminal = async () =>
    (await runCli(cwd, ['story', 'bank_account', 'cause'], { isTTY: true, env: { NO_COLOR: '1' } })).out
  await open('cause')
  t.match(await onTerminal(), /AccountOpened.*Searching for .*Found (no|\d+) more step/s)
  const metadata = { 'glyn.causationId': 'bank_account/cause/1' }
  await node.execute('bank_account', 'effect', { type: 'OpenAccount', data: {} }, { metadata })
  const [linked, searched] = (await onTerminal()).split('Searching for')
  t.notMatch(linked, 'bank_account/effect')
  t.match(searched, /Found \d+ more steps?:.*bank_account\/effect/s)
  t.notMatch(await cli('story', 'bank_account', 'cause'), 'Searching', 'a pipe gets one story')
})

t.test('story waits on a terminal for the search of a long log', async t => {
  await open('early')
  const metadata = { 'glyn.causationId': 'bank_account/early/1' }
  await node.execute('bank_account', 'caused', { type: 'OpenAccount', data: {} }, { metadata })
  const deposit = () => node.execute('bank_account', 'caused', { type: 'DepositMoney', data: { amount: 1 } })
  for (let count = 0; count < 1100; count += 100) await Promise.all(Array.from({ length: 100 }, deposit))
  const { out } = await runCli(cwd, ['story', 'bank_account', 'early'], {
    isTTY: true,
    env: { NO_COLOR: '1' },
  })
  t.match(out, /Found \d+ more steps?:.*bank_account\/caused/s)
})

t.test('import --as-listed takes records in the order of the file, whatever their times say', async t => {
  const rows = ['id;event;time', `old;${opened};2021-01-01`, 'old;AccountClosed;2020-01-01']
  await writeFile(join(cwd, 'old.csv'), `${rows.join('\n')}\n`)
  const argv = ['import', 'old.csv', '--records', '--type', 'bank_account']
  t.match(await runCli(cwd, argv), { code: 2, err: /seems to be sorted newest first/ })
  t.match(await cli(...argv, '--as-listed'), /2 events written/)
  t.match(await node.loadAggregate('bank_account', 'old'), { state: { status: 'closed' } })
})
