// A query receives the same sequence after its history has moved to another cluster.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { SingleBar } from 'cli-progress'
import t from 'tap'
import { inList } from '../../../src/api/commands/append-list.ts'
import { silentLog } from '../../../src/core/log.ts'
import { partitionOf } from '../../../src/core/partitions/partition-of.ts'
import { restoreBackup } from '../../../src/features/backup/restore-backup.ts'
import { exportToStream, runImport, runningSource } from '../../../src/features/export/index.ts'
import { defineQuery } from '../../../src/index.ts'
import { counter } from '../../support/counter.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { gather } from '../../support/gather.ts'
import { runCli } from '../../support/memory-io.ts'
import { add, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { serveNode } from '../backup/served-node.ts'

const seen = defineQuery({
  name: 'seen',
  init: db => void db.exec('create table if not exists seen (amount integer)'),
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into seen values (?)').run(data.by)
  },
  answer: { all: db => db.prepare('select amount from seen where amount > 0 order by rowid').pluck().all() },
})
const code = { aggregates: [counter], queries: [seen] }
const signal = new AbortController().signal
const upTo = length => Array.from({ length }, (_, at) => at + 1)
const seenBy = async node => await node.query('seen', 'all', {}, { after: await node.heads() })
const streamOf = async node =>
  (await gather(node.subscribe({ from: 'start', until: 'now' }))).map(({ data }) => data.by).filter(Boolean)

/** The times run backwards, so only stamps can give the order. */
const appendOf = by => ({
  aggregate: { type: 'counter', id: `c${by}` },
  expectedSequence: 0,
  commandId: 'first',
  timeMs: 1_000_000 - by,
  metadata: '{}',
  events: [{ type: 'Added', version: 1, data: JSON.stringify({ by }) }],
})

async function exportOf(t, { order, gapMs }) {
  let text = ''
  await onVirtualTime(t, async world => {
    const node = await world.start('old', { ...code, partitions: 4 })
    for (const by of upTo(600)) {
      await node.execute('counter', `c${by % 37}`, add(by))
      if (gapMs > 0) await world.advance(gapMs)
    }
    const put = async lines => {
      text += lines
    }
    await exportToStream(await runningSource(node, { order }), put, {
      format: 'ndjson',
      from: '',
      types: null,
      signal,
    })
  })
  return text
}

for (const [what, engine, source] of [
  ['an export keeps its order on Raft', 'raft', { gapMs: 0 }],
  ['an export keeps its order with the log in a database', 'database', { gapMs: 0 }],
  ['an export by partition is sorted by time', 'raft', { order: 'partition', gapMs: 2 }],
])
  t.test(`${what}, beside commands and running queries`, async t => {
    const text = await exportOf(t, source)
    await onVirtualTime(
      t,
      async world => {
        const nodes = await startCluster(world, 3, { ...code, partitions: 7 })
        let isImporting = true
        const clients = nodes.map(async (node, at) => {
          for (let count = at; isImporting; count += 3) {
            await node.execute('counter', `live${count}`, add(0))
            await seenBy(node)
          }
        })
        const summary = await runImport(Readable.from([text]), 'file', nodes[1], {
          signal,
          timeoutMs: 10_000,
        })
        isImporting = false
        await Promise.all(clients)
        t.equal(summary.appended, 600)
        for (const node of nodes) t.equal((await seenBy(node)).join(), upTo(600).join())
        t.equal((await streamOf(nodes[0])).join(), upTo(600).join())
      },
      { engine },
    )
  })

t.test('two lists keep their orders while they compete, and wait for an election', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, { ...code, partitions: 7 })
    world.kill('node-3')
    const halves = all => [all.filter(by => by <= 100), all.filter(by => by > 100)]
    await Promise.all(
      halves(upTo(200)).map((list, at) => nodes[at].append(list.map(appendOf), { [inList]: {} })),
    )
    t.same(halves(await streamOf(nodes[0])), halves(upTo(200)))
  }),
)

t.test('a held partition resumes if the sender of the batch dies', t =>
  onVirtualTime(t, async world => {
    const [sender, other] = await startCluster(world, 3, { ...code, partitions: 7 })
    const holds = t.capture(
      other.parts.pubsub.closing.stamper,
      'hold',
      other.parts.pubsub.closing.stamper.hold,
    )
    sender.append(upTo(50).map(appendOf), { [inList]: {} }).catch(() => {})
    await world.until(() => holds.calls.length > 0, 'a partition is held', { everyMs: 0.05 })
    world.kill('node-1')
    const diedMs = world.clock.now()
    const [partition] = holds.calls[0].args
    const id = upTo(99)
      .map(String)
      .find(id => partitionOf({ type: 'counter', id }, 7) === partition)
    await other.execute('counter', id, add(0))
    t.ok(world.clock.now() - diedMs < 2000, 'before readers would continue without it')
    for (const by of upTo(20)) await other.execute('counter', `live${by}`, add(by))
    t.same(await seenBy(other), upTo(20))
  }),
)

t.test('a list keeps its order although each round trip takes 800 ms', t =>
  onVirtualTime(t, async world => {
    // The default election timeout equals this round trip, so leaders would keep changing.
    const timing = { tickMs: 100, electionTicks: 30, heartbeatTicks: 1 }
    const [node] = await startCluster(world, 3, { ...code, partitions: 7, timing })
    world.network.setFate(() => 400)
    await node.append(upTo(50).map(appendOf), { [inList]: {}, timeoutMs: 15_000 })
    world.network.setFate(() => 1)
    await world.advance(2000)
    t.same(await streamOf(node), upTo(50))
  }),
)

t.test('once an append of a list has no result, the later ones are not written', t =>
  onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 3, { ...code, partitions: 3 })
    const options = { [inList]: {}, timeoutMs: 1 }
    await t.rejects(node.append(upTo(20).map(appendOf), options), { retryable: true })
    await t.rejects(node.append([appendOf(21)], { ...options, timeoutMs: 5000 }), { retryable: true })
    t.same(await node.loadEvents('counter', 'c21'), [])
  }),
)

t.test(
  'on disk, the order survives a restore and the export of a stopped node',
  { timeout: 120_000 },
  async t => {
    const folder = directoryOf(t)
    const serve = (name, partitions) => serveNode(t, join(folder, name), { ...code, partitions })
    const run = async (...args) => t.match(await runCli(folder, args), { code: 0 })
    const old = await serve('old', 4)
    for (const by of upTo(40)) await old.node.append([appendOf(by)])
    await restoreBackup(old.node.backup(), 'backup', join(folder, 'restored'), { log: silentLog, signal })
    await old.close()
    const restored = await serve('restored', 4)
    await restored.node.append([appendOf(41)])
    t.same(await seenBy(restored.node), upTo(41))
    const status = await runCli(folder, ['status', '--data-dir', 'restored'])
    t.match(status.out, /^order +causal, .*; the restored history keeps any stamps that it had$/m)

    await run('export', 'old.ndjson', '--data-dir', 'old', '--order', 'partition')
    t.match(readFileSync(join(folder, 'old.ndjson'), 'utf8'), /^.*"causal":true/, 'it is merged anyway')
    const { node } = await serve('new', 7)
    await run('import', 'old.ndjson', '--data-dir', 'new')
    t.same(await seenBy(node), upTo(40))

    const records = upTo(60)
      .slice(40)
      .reverse()
      .map(by => ({ id: `c${by}`, time: `19${by + 30}-01-01`, data: { by } }))
    writeFileSync(join(folder, 'past.ndjson'), records.map(record => `${JSON.stringify(record)}\n`).join(''))
    const updates = t.capture(SingleBar.prototype, 'update')
    const args = 'import past.ndjson --records --type counter --event Added --data-dir new'.split(' ')
    t.match(await runCli(folder, args, { isTTY: true }), { code: 0 })
    t.same(
      updates.calls.slice(-2).map(call => call.args),
      [
        [0, { note: '0 events' }],
        [readFileSync(join(folder, 'past.ndjson')).length, { note: '20 events' }],
      ],
      'the progress bar counts the writes',
    )
    t.same(await seenBy(node), upTo(60), 'records are sorted by time')
  },
)
