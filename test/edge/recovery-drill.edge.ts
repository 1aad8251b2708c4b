// The whole drill, by the runbooks: three nodes under load lose all their disks, and the restored cluster then loses its quorum.
// Every kind of reader stays connected throughout. Each must end up right, or stop with an error that says what to do.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Pool } from 'pg'
import t, { type Test } from 'tap'
import { timeoutMsMax } from '../../src/api/timeouts.ts'
import { connect } from '../../src/client/connect.ts'
import { postgresCheckpoints } from '../../src/client/projection/postgres-checkpoints.ts'
import {
  ask,
  askInWords,
  createWorkplace,
  eventually as eventuallyWithin,
  type RealNode,
  runHere,
  settled,
} from '../e2e/real-node.ts'
import { gather } from '../support/gather.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { withToken } from '../support/http-token.ts'
import { freePort, startPostgres } from '../support/postgres-server.ts'

const files = {
  'aggregates/wallet.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'wallet',
  emptyState: {},
  handle: (_state, { data }) => ({ type: 'Deposited', data }),
  apply: state => state,
})`,
  'aggregates/person.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'person',
  emptyState: {},
  subject: (_event, id) => id,
  personal: { Named: { name: () => 'erased' } },
  handle: (_state, { data }) => ({ type: 'Named', data }),
  apply: state => state,
})`,
  'queries/deposits.ts': `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'deposits',
  filter: { aggregateTypes: ['wallet'] },
  init: db => void db.exec('create table if not exists deposits (amount integer)'),
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into deposits values (?)').run(data.amount)
  },
  answer: { total: db => db.prepare('select total(amount) from deposits').pluck().get() },
})`,
}

t.setTimeout(hangDeadlineMs)
// No step has a deadline that a busy machine could miss. A step that hangs still fails with its name.
const eventually = (claim, what) => eventuallyWithin(claim, what, timeoutMsMax)
const workplace = createWorkplace()
const path = (name: string): string => join(workplace.folder, name)
for (const [name, text] of Object.entries(files)) {
  mkdirSync(dirname(path(`config/${name}`)), { recursive: true })
  writeFileSync(path(`config/${name}`), text)
}
const [archive, keys] = ['archive', 'keys'].map(name => {
  mkdirSync(path(name))
  return pathToFileURL(path(name)).href
})
const database = await startPostgres()
const pool = new Pool({ connectionString: database.connectionString })
database.sql('create table deposits (projection text, amount bigint)')
const ports = [await freePort(), await freePort(), await freePort()]
const client = await connect(
  ports.map(port => `http://127.0.0.1:${port}`),
  { lazy: true, ...withToken },
)
const over = new AbortController()
const { signal } = over
t.teardown(async () => {
  over.abort()
  await client.close()
  await Promise.all([pool.end(), workplace.close()])
  await database.stop()
})

const startNode = (name: string, index: number, ...more: string[]): Promise<RealNode> =>
  workplace.start(name, [
    ...['--config', path('config'), '--http', `127.0.0.1:${ports[index]}`, '--partitions', '4'],
    ...['--archive', archive, '--keys-to', keys, ...more],
  ])

/** Adds two nodes, which take over the addresses of the lost ones. */
async function grow(first: RealNode, name: string): Promise<RealNode[]> {
  const bootstrap = ['--bootstrap', first.ready.addresses[0]]
  const others = await Promise.all(
    [1, 2].map(index => startNode(`${name}-${index + 1}`, index, ...bootstrap)),
  )
  await eventually(
    async () => (await client.status()).partitions.every(({ voters }) => voters.length === 3),
    'every partition has three voters',
  )
  return [first, ...others]
}

async function lose(nodes: readonly RealNode[]): Promise<void> {
  await Promise.all(nodes.map(node => node.kill('SIGKILL')))
  for (const { dataDir } of nodes) rmSync(dataDir, { recursive: true })
}

/** Each deposit has another amount, so an amount identifies its event across histories. */
let lastAmount = 0
async function deposit(timeoutMs = timeoutMsMax): Promise<number> {
  lastAmount += 1
  const amount = lastAmount
  await client.execute('wallet', `w-${amount % 16}`, { type: 'Deposit', data: { amount } }, { timeoutMs })
  return amount
}

/** Deposits continuously while `work` runs. A deposit may fail only because the cluster is unavailable. */
async function underLoad<Result>(work: () => Promise<Result>): Promise<Result> {
  let isDone = false
  const depositing = (async () => {
    for (let count = 0; count < 20_000 && !isDone; count += 1)
      await deposit(2000).catch(error => {
        if (!error.retryable) throw error
      })
  })()
  try {
    return await work()
  } finally {
    isDone = true
    await depositing
  }
}

const filter = { aggregateTypes: ['wallet'] }
const sum = (amounts: Iterable<number>): number => [...amounts].reduce((total, amount) => total + amount, 0)
const sorted = (amounts: Iterable<number>): number[] => [...amounts].sort((one, other) => one - other)

/** Runs a reader in the background, and keeps the error that ends it. */
function inBackground<State extends object>(state: State, read: (state: State) => Promise<void>) {
  const reader = { ...state, error: undefined }
  read(reader).catch(error => {
    reader.error = error
  })
  return reader
}

/** The readers that must be rebuilt when they have seen lost events. */
const startDerived = (name: string) => ({
  name,
  subscription: inBackground({ amounts: [] }, async ({ amounts }) => {
    for await (const { data } of client.subscribe({ from: 'start', filter, signal }))
      amounts.push(data.amount)
  }),
  projection: inBackground({}, () =>
    client.project({
      name,
      filter,
      store: postgresCheckpoints(pool),
      async handle(events, transaction) {
        const amounts = events.map(({ data }) => data.amount)
        await transaction.query('insert into deposits select $1, unnest($2::bigint[])', [name, amounts])
      },
      onError() {},
      signal,
    }),
  ),
})

async function projected(name: string): Promise<number[]> {
  const { rows } = await pool.query('select amount from deposits where projection = $1', [name])
  return sorted(rows.map(({ amount }) => Number(amount)))
}

const first = await startNode('first-1', 0)
let nodes = await grow(first, 'first')
// The archive's writer changes with the controller's leader, and a new one does not know the last restore point at once.
await eventually(async () => (await client.placement()).asWanted, 'the leaders have moved')
await client.consumers.create('mailer', { from: 'start', filter })
const consumer = inBackground({ amounts: new Set() }, ({ amounts }) =>
  client.consume('mailer', event => void amounts.add(event.data.amount), { signal }),
)
const watch = inBackground({ total: 0, resets: 0, regressions: 0 }, async state => {
  for await (const { answer, isReset } of client.watch(
    'deposits',
    'total',
    {},
    { timeoutMs: timeoutMsMax, signal },
  )) {
    if (isReset) state.resets += 1
    else if (answer < state.total) state.regressions += 1
    state.total = answer
  }
})
let derived = startDerived('first')

/** Makes a deposit that the coming disaster loses, and waits until every reader has seen it. */
async function depositAndDeliver(): Promise<number> {
  const amount = await deposit()
  await eventually(
    async () =>
      derived.subscription.amounts.includes(amount) &&
      consumer.amounts.has(amount) &&
      (await projected(derived.name)).includes(amount),
    'every reader has the deposit',
  )
  const total = await client.query('deposits', 'total', {}, { after: 'now', timeoutMs: timeoutMsMax })
  await eventually(async () => watch.total >= total, 'the watch has the deposit')
  return amount
}

/** Checks all readers against the new history, after rebuilding those whose errors say so. */
async function checkReaders(t: Test, { lost, name, resets }): Promise<void> {
  const { subscription, projection } = derived
  await eventually(async () => subscription.error && projection.error, 'the readers of lost events stop')
  t.match(subscription.error, { code: 'HISTORY_TRUNCATED', message: /Rebuild what you derived/ })
  t.match(projection.error, { code: 'HISTORY_TRUNCATED', message: /rebuild/i })
  derived = startDerived(name)
  for (let count = 0; count < 32; count += 1) await deposit()

  const events = await gather(client.subscribe({ from: 'start', until: await client.heads(), filter }))
  const amounts = sorted(events.map(({ data }) => data.amount))
  t.notOk(amounts.includes(lost), 'the disaster has lost a deposit that the readers had seen')
  await eventually(
    async () =>
      derived.subscription.amounts.length >= amounts.length &&
      (await projected(name)).length >= amounts.length,
    'the rebuilt readers catch up',
  )
  t.same(sorted(derived.subscription.amounts), amounts)
  t.same(await projected(name), amounts)
  await eventually(
    async () => amounts.every(amount => consumer.amounts.has(amount)),
    'the consumer misses nothing',
  )
  await eventually(async () => watch.total === sum(amounts), 'the watch has the new answer')
  t.hasStrict(watch, { resets, regressions: 0, error: undefined })
  t.equal(consumer.error, undefined)
}

const isReadable = async (id: string): Promise<boolean> =>
  JSON.stringify(await client.loadEvents('person', id, { timeoutMs: timeoutMsMax })).includes(`name of ${id}`)

for (const id of ['ann', 'bob', 'eve'])
  await client.execute('person', id, { type: 'Name', data: { name: `name of ${id}` } })

await t.test('all disks are lost, and the cluster is restored', async t => {
  const target = ['--data-dir', first.dataDir]
  const { lost, at } = await underLoad(async () => {
    await depositAndDeliver()
    // The archive may or may not receive what follows, so the drill restores this moment.
    const at = (await ask(['archive', 'sync', ...target])).restorePoint
    await askInWords(['forget', 'ann', '--yes', '--timeout', '10m', ...target])
    const lost = await depositAndDeliver()
    await lose(nodes)
    return { lost, at }
  })
  await askInWords(['restore', archive, '--at', at, '--data-dir', path('second-1')])
  const restored = await startNode('second-1', 0)
  await askInWords(['resume', '--data-dir', restored.dataDir])
  nodes = await underLoad(() => grow(restored, 'second'))
  await checkReaders(t, { lost, name: 'second', resets: 1 })
  t.same([await isReadable('ann'), await isReadable('bob')], [false, true])
  await settled(restored, 3)
  // Otherwise `status` reports that these keys decrypt the next subject that is forgotten.
  await askInWords(['archive', 'delete-keys', keys, '--cluster', first.ready.clusterId, '--yes'])
})

await t.test('the quorum is lost, and the survivor is recovered', async t => {
  const [survivor, ...others] = nodes
  const lost = await underLoad(async () => {
    await survivor.kill('SIGTERM')
    // The erasure stays pending, because the survivor is down, but the key copy records it.
    await eventually(
      async () =>
        (
          await runHere(['forget', 'bob', '--yes', '--json', '--data-dir', others[0].dataDir])
        ).stdout.includes('"isRemoved":true'),
      'the key copy records the erasure',
    )
    const lost = await depositAndDeliver()
    await lose(others)
    return lost
  })
  await askInWords(['recover', '--data-dir', survivor.dataDir, '--i-accept-data-loss'])
  await survivor.restart()
  t.notOk(await isReadable('bob'), 'the erasure that the survivor missed holds from the first read')
  await askInWords(['resume', '--data-dir', survivor.dataDir])
  await underLoad(() => grow(survivor, 'third'))
  await checkReaders(t, { lost, name: 'third', resets: 2 })
  t.same([await isReadable('ann'), await isReadable('bob'), await isReadable('eve')], [false, false, true])
  await settled(survivor, 3)
  // Leaders may still be moving, so one healthy status says nothing about the next.
  await eventually(
    async () => (await runHere(['status', '--check', '--data-dir', survivor.dataDir])).code === 0,
    'status --check passes',
  )
})
