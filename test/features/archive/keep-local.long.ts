// Nodes whose old events rest in the archive only, with tiny blocks: each kind of reader gets all of them or is told why not, and what was
// deleted stays so.
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { inflateSync } from 'node:zlib'
import Database from 'better-sqlite3'
import t, { type Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { connect } from '../../../src/client/connect.ts'
import { createControlClient } from '../../../src/client/control-client.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { silentLog } from '../../../src/core/log.ts'
import { readToEnd } from '../../../src/features/backup/save-backup.ts'
import { openStoppedSource } from '../../../src/features/export/stopped-source.ts'
import { startNode } from '../../../src/node/start-node.ts'
import { examine } from '../../../src/offline/doctor/doctor.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { pause } from '../../../src/time/waiting.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { gather } from '../../support/gather.ts'

t.setTimeout(300_000)

const account = defineAggregate({
  type: 'account',
  emptyState: { total: 0 },
  handle: (_state, command: { type: 'Deposit'; data: { text: string } }) => ({
    type: 'Deposited',
    data: command.data,
  }),
  apply: state => ({ total: state.total + 1 }),
})
const pace = { blocks: { charactersMin: 2000 }, archiveEveryMs: 200, newestEntries: 10 }
const unreadable = { code: 'UNAVAILABLE', message: /rest in the archive file:.* only.*there is no folder/ }

const deposit = (node: GlynNode, id: string, number: number) =>
  node.execute(
    'account',
    id,
    { type: 'Deposit', data: { text: `deposit of ${id}` } },
    { commandId: `c-${number}`, timeoutMs: 30_000 },
  )
const depositMany = (node: GlynNode, id: string, count: number) =>
  Promise.all(Array.from({ length: count }, (_, number) => deposit(node, id, number)))
const countsOf = (events: readonly { readonly aggregate: { readonly id: string } }[]): object =>
  Object.fromEntries(
    [...Map.groupBy(events, ({ aggregate }) => aggregate.id)]
      .filter(([id]) => id !== 'busy')
      .map(([id, all]) => [id, all.length]),
  )
const historyOf = async (node: Pick<NodeApi, 'subscribe'>): Promise<object> =>
  countsOf(await gather(node.subscribe({ from: 'start', until: 'now' })))
const leftOf = async (node: GlynNode) => (await node.status({ own: true })).archive?.left

function createPlace(t: Test) {
  const folder = directoryOf(t)
  const archive = join(folder, 'archive')
  mkdirSync(archive)
  const running = new Set<GlynNode>()
  t.teardown(() => Promise.all([...running].map(node => node.close())))
  let busy = 0
  const common = (name: string): NodeOptions => ({
    topic: 'old',
    name,
    dataDirectory: join(folder, name),
    aggregates: [account],
    partitions: 1,
  })
  return {
    archive,
    common,
    async start(name: string, options: Partial<NodeOptions> = {}): Promise<GlynNode> {
      const all = { ...common(name), compressAfter: 0, archive: pathToFileURL(archive).href, ...options }
      const node = await startNode(all, pace)
      running.add(node)
      return node
    },
    /** Commands go on until it is so, because the newest entries never leave; with pauses, in which a node compresses. */
    whileBusy: (node: GlynNode, claim: () => Promise<boolean>, what: string) =>
      eventually(async () => {
        await Promise.all(Array.from({ length: 130 }, () => deposit(node, 'busy', ++busy)))
        await pause(systemClock, 300)
        return await claim()
      }, what),
    /** Of all that it has compressed or fetched. */
    textOf(name: string): string {
      const database = new Database(join(folder, name, 'glyn.db'), { readonly: true })
      const sql = 'select text from blocks union all select text from fetched_blocks'
      const texts = database.prepare<[], Buffer>(sql).pluck().all()
      database.close()
      return texts.map(text => inflateSync(text).toString()).join('')
    },
  }
}

t.test('one node whose archive is enough', async t => {
  const place = createPlace(t)
  const alone = { keepLocalMs: 1, archiveAlone: true }
  let node = await place.start('a', alone)
  for (const id of ['early', 'late', 'kept']) await depositMany(node, id, 40)
  await eventually(async () => (await node.deleteAggregate('account', 'early')).isDeleted, 'it is deleted')
  const { position } = await node.loadAggregate('account', 'kept')
  const hasLeft = async (): Promise<boolean> => ((await leftOf(node))?.entries ?? 0) > position.index + 20
  await place.whileBusy(node, hasLeft, 'all three have left, with the word that one is deleted')
  await node.close()

  await t.rejects(startNode(place.common('a')), {
    code: 'INVALID_ARGUMENT',
    message:
      /archive is missing, but old events of .* were offloaded to an archive\. Start the node with --archive file:/,
  })
  const dataDirectory = place.common('a').dataDirectory ?? ''
  const stopped = openStoppedSource(dataDirectory)
  const exporting = gather(stopped.events({ from: '', types: null, signal: AbortSignal.timeout(60_000) }))
  await t.rejects(exporting, { code: 'UNAVAILABLE', message: /a running node reads them there/ })
  stopped.close()

  renameSync(place.archive, `${place.archive}-away`)
  node = await place.start('a', alone)
  t.match(await deposit(node, 'new', 1), { sequence: 1 }, 'while the archive is away, new aggregates work')
  for (const id of ['kept', 'early']) {
    // A load is retried until its deadline, and can name the archive only if an attempt has ended by then.
    let failure: unknown
    await eventually(async () => {
      failure = await node.loadAggregate('account', id, { timeoutMs: 1000 }).catch((error: unknown) => error)
      return !String(failure).includes('did not answer within')
    }, 'an attempt has ended')
    t.match(failure, unreadable, id)
  }
  t.match((await leftOf(node))?.problem, /there is no folder/)
  renameSync(`${place.archive}-away`, place.archive)

  await eventually(async () => (await node.deleteAggregate('account', 'late')).isDeleted, 'it is deleted')
  const all = { early: 1, late: 1, kept: 40, new: 1 }
  t.strictSame(await historyOf(node), all, 'a subscription')
  t.match(await node.loadAggregate('account', 'kept'), { state: { total: 40 } })
  t.match(await deposit(node, 'kept', 0), { type: 'accepted', replayed: true }, 'an old command again')
  for (const id of ['early', 'late']) {
    await t.rejects(deposit(node, id, 0), { code: 'OUTCOME_REMOVED' })
    await t.rejects(deposit(node, id, 99), { code: 'AGGREGATE_ENDED' })
  }
  await node.consumers.create('all', { from: 'start' })
  const consumed = []
  while (consumed.at(-1)?.aggregate.id !== 'late') {
    const { lease, events } = await node.consumers.pull('all', { max: 500 })
    consumed.push(...events)
    if (lease !== null) await node.consumers.ack('all', lease)
  }
  t.strictSame(countsOf(consumed), all, 'a consumer')
  const everything = await gather(node.subscribe({ from: 'start', until: 'now' }))
  t.equal((await readToEnd(node.backup(), 'backup', {})).events, everything.length, 'a backup')

  const second = await place.start('b', { bootstrap: node.addresses().slice(0, 1) })
  await eventually(() => place.textOf('b').includes('deposit of kept'), 'a new replica has them')
  t.strictSame(await historyOf(second), all)
  for (const name of ['a', 'b']) t.notMatch(place.textOf(name), /deposit of (early|late)/, name)
  await Promise.all([node.close(), second.close()])
  const checks = await examine({ configDirectory: null, dataDirectory, deep: true }, undefined)
  t.strictSame(
    checks.filter(({ state }) => state === 'failed'),
    [],
  )
})

const countAll = `
export default {
  name: 'all',
  init: db => db.exec('create table if not exists seen (n integer not null)'),
  handle: (id, events, { db }) => void (id === 'kept' && db.prepare('insert into seen values (?)').run(events.length)),
  answer: { sum: db => db.prepare('select coalesce(sum(n), 0) as sum from seen').get() },
}
`

t.test('while old events cannot be read, no query, handler or subscription moves past them', async t => {
  const place = createPlace(t)
  const alone = { keepLocalMs: 1, archiveAlone: true }
  const first = await place.start('a', alone)
  await depositMany(first, 'kept', 40)
  await place.whileBusy(first, async () => ((await leftOf(first))?.entries ?? 0) > 45, 'they have left')
  await first.close()
  renameSync(place.archive, `${place.archive}-away`)
  const configDirectory = join(place.archive, '../config')
  mkdirSync(join(configDirectory, 'queries'), { recursive: true })
  writeFileSync(join(configDirectory, 'queries/all.ts'), countAll)
  const handled: number[] = []
  const mail = defineHandler({
    name: 'mail',
    startFrom: 'beginning',
    handle: ({ aggregate, sequence }) => void (aggregate.id === 'kept' && handled.push(sequence)),
  })
  const node = await place.start('a', { ...alone, configDirectory, handlers: [mail] })
  const sum = async (): Promise<unknown> => ((await node.query('all', 'sum', {})) as { sum: number }).sum
  const socketPath = join(place.archive, '../control.sock')
  const server = await createControlServer({ node, socketPath, log: silentLog })
  const clients = [createControlClient({ socketPath }), await connect(node.addresses())]
  t.teardown(() => Promise.all([...clients, server].map(one => one.close())))
  const subscribed = [node, ...clients].map(one => historyOf(one).catch((error: unknown) => error))
  await eventually(async () => (await leftOf(node))?.problem != null, 'somebody has tried')
  // A round through the disk and the thread of the query, in which each of them could have gone on.
  const outcome = await deposit(node, 'kept-waiting', 1)
  const after = outcome.type === 'accepted' ? outcome.token : ''
  await t.rejects(node.query('all', 'sum', {}, { after, timeoutMs: 1500 }), 'the query is not there')
  t.strictSame(handled, [])
  const problems = async (): Promise<string> => (await node.status()).problems.join('\n')
  await eventually(
    async () => /query all is waiting for the archive/.test(await problems()),
    'status says why',
  )
  t.notMatch(await problems(), /Correct its code/)
  for (const failure of await Promise.all(subscribed))
    t.match(failure, unreadable, 'an export ends, and says why')

  renameSync(`${place.archive}-away`, place.archive)
  await eventually(async () => (await sum()) === 40 && handled.length >= 40, 'both have all', 30_000)
  t.strictSame(
    handled,
    Array.from({ length: 40 }, (_, place) => place + 1),
  )
  t.match(await historyOf(node), { kept: 40 })
})
