// Old events that rest in the archive only, with real nodes: they leave when everybody has read them, and whoever needs them reads all of them.
import { cpSync, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { ask, createWorkplace, eventually, type RealNode, repository, runHere } from './real-node.ts'

const accounts = 50
/** The newest 4096 entries of a partition always stay. */
const commands = 9000
const inFlight = 64

t.setTimeout(900_000)

interface Status {
  readonly archive: {
    readonly left?: { readonly entries: number; readonly problem: string | null }
  } | null
}

async function write(node: RealNode): Promise<void> {
  const client = createControlClient({ socketPath: node.ready.control })
  const send = (number: number, type: string, data: object) =>
    client.execute('bank_account', `acc-${number % accounts}`, { type, data }, { timeoutMs: 60_000 })
  for (let number = 0; number < accounts; number += 1) await send(number, 'OpenAccount', {})
  let sent = accounts
  const work = async (): Promise<void> => {
    while (sent < commands) await send(sent++, 'DepositMoney', { amount: 1 })
  }
  await Promise.all(Array.from({ length: inFlight }, work))
  await client.close()
}

const leftBy = async ({ dataDir }: RealNode): Promise<number> =>
  (await ask<Status>(['status', '--data-dir', dataDir])).archive?.left?.entries ?? 0

const countAll = `
export default {
  name: 'all',
  init: db => db.exec('create table if not exists seen (n integer not null)'),
  handle: (id, events, { db }) => void db.prepare('insert into seen values (?)').run(events.length),
  answer: { sum: db => db.prepare('select coalesce(sum(n), 0) as sum from seen').get() },
}
`

t.test('one node whose archive is enough: nothing is lost, and nothing is less', async t => {
  const place = createWorkplace()
  t.teardown(place.close)
  const archive = join(place.folder, 'archive')
  mkdirSync(archive)
  const config = join(place.folder, 'config')
  cpSync(join(repository, 'config'), config, { recursive: true })
  const options = ['--config', config, '--partitions', '1', '--compress-after', '0']
  const node = await place.start('a', [
    ...[...options, '--archive', pathToFileURL(archive).href],
    ...['--keep-local', '1s', '--archive-alone'],
  ])
  const target = ['--data-dir', node.dataDir]
  const exported = async (name: string) => {
    const { events, hash } = await ask<{ events: number; hash: string }>([
      'export',
      join(place.folder, name),
      ...target,
    ])
    return { events, hash }
  }
  await write(node)
  const before = await exported('before')
  t.equal(before.events, commands)
  await node.kill('SIGTERM')
  await node.restart()
  await eventually(async () => (await leftBy(node)) > commands - 5000, 'old events have left', 300_000)

  t.strictSame(await exported('after'), before, 'an export has them')
  const queries = join(config, 'queries')
  const sumOf = async (name: string) => (await ask<{ sum: number }>(['query', name, 'sum', ...target])).sum
  writeFileSync(join(queries, 'all.ts'), countAll)
  await eventually(async () => (await sumOf('all')) === commands, 'a new query has seen them')

  // What was fetched stays for a while, so the node begins anew with an archive that is away.
  renameSync(archive, `${archive}-away`)
  await node.kill('SIGKILL')
  await node.restart()
  const { sequence } = await ask<{ sequence: number }>([
    ...['send-command', 'bank_account', 'new', 'OpenAccount', ...target],
  ])
  t.equal(sequence, 1, 'commands go on')
  renameSync(`${archive}-away`, archive)
  const { state } = await ask<{ state: { balance: number } }>(['state', 'bank_account', 'acc-7', ...target])
  t.equal(state.balance, commands / accounts - 1)
  await node.kill('SIGTERM')
  const { code, stdout } = await runHere(['doctor', '--deep', '--config', config, ...target])
  t.equal(code, 0, stdout)
  t.match(stdout, /offloaded to the archive/)
})
