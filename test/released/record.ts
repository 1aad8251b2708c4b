// `node test/released/record.ts <revision>`: what users of a release have on their disks, made by the release itself, and what it says
// of it. Run once for each release that changes what is stored; `released-data.system.ts` opens all of them for ever.
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createWorkplace, eventually, repository, run } from '../e2e/real-node.ts'
import { checkOut, lastRelease } from './check-out.ts'
import { questions } from './questions.ts'

const revision = process.argv[2] ?? lastRelease
const folder = join(repository, 'test/released', revision)
const place = createWorkplace()
// The stack traces of parked events are stored, and must not name the folder of this checkout.
const config = join(place.folder, 'config')
cpSync(join(repository, 'test/released/config'), config, { recursive: true })
const { folder: checkout, close } = checkOut(revision)

async function say(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run([...args, '--data-dir', join(folder, 'node')], { checkout })
  if (code !== 0) throw new Error(`glyn-node ${args.join(' ')} ended with ${code}: ${stderr}${stdout}`)
  return stdout
}

async function fill(): Promise<void> {
  const send = (...args: readonly string[]) => say('send-command', ...args)
  await send('account', 'ann', 'Deposit', 'amount:=5', '--id', 'deposit-1')
  // The present of the process, and that the handler was told of both.
  await eventually(async () => (await say('state', 'account', 'ann', '--json')).includes('"balance":6'), 'it')
  await send('account', 'ann', 'Withdraw', 'amount:=2', '--id', 'withdraw-1')
  await send('account', 'odd', 'Deposit', 'amount:=13', 'note=Žofie 𝄞')
  for (const id of ['ann', 'bob']) {
    await send('person', id, 'Register', `name=${id} 𝄞`)
    for (let visit = 0; visit < 6; visit += 1) await send('person', id, 'Visit')
  }
  await say('forget', 'person-bob', '--yes')
  await eventually(async () => {
    const { queries, reactions } = JSON.parse(await say('status', '--json')) as Record<
      'queries' | 'reactions',
      { readonly lag: number }[]
    >
    return [...(queries ?? []), ...(reactions ?? [])].every(({ lag }) => lag === 0)
  }, 'queries, handlers and processes are done')
}

try {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder)
  const node = await place.start('one', ['--config', config, '--partitions', '2'], {
    checkout,
    dataDir: join(folder, 'node'),
  })
  await fill()
  await say('export', join(folder, 'events.ndjson'))
  await say('backup', join(folder, 'whole.backup'))
  const answers = []
  for (const question of questions)
    answers.push({ question, answer: linesOf(await say(...question, '--json')) })
  writeFileSync(join(folder, 'answers.json'), `${JSON.stringify(answers, null, 2)}\n`)
  await node.kill('SIGTERM')
  for (const name of ['lock', 'disk.reserve']) rmSync(join(folder, 'node', name), { force: true })
} finally {
  await place.close()
  close()
}

/** Without what is true of that moment and that machine only. */
function linesOf(output: string): unknown[] {
  return output
    .trim()
    .split('\n')
    .map(line => {
      const answer = JSON.parse(line, (_, value: unknown) =>
        isParked(value) ? { ...value, stack: undefined, time: undefined } : value,
      ) as object
      // How far the partition was, not the aggregate.
      return 'state' in answer ? { ...answer, position: undefined } : answer
    })
}

/** Such an entry says when and where it failed last: elsewhere, after a restore. */
function isParked(value: unknown): value is object {
  return typeof value === 'object' && value !== null && 'attempts' in value
}
