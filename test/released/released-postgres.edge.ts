// A log in PostgreSQL that release 0.6.0 has written, or is still writing.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { thisRelease } from '../../src/core/level.ts'
import { silentLog } from '../../src/core/log.ts'
import * as glyn from '../../src/index.ts'
import { startNode } from '../../src/node/start-node.ts'
import { pause, realTimers } from '../../src/time/waiting.ts'
import { runHere } from '../e2e/real-node.ts'
import { reportOf } from '../log-engine/log-store-conformance.ts'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { checkOut, hasRelease } from './check-out.ts'
import { visit, visitOptions } from './postgres-application.ts'

t.setTimeout(900_000)
const server = await startPostgres()
t.teardown(() => server.stop())

/** The level rises as soon as all members allow it. */
const startCurrent = options => startNode(options, { release: { ...thisRelease, wayBackMs: 0 } })
const formatOf = (database: string): string => server.sql('select format from glyn.store', database)
const visitsOf = async (node, id: string) =>
  (await node.loadAggregate('guest', id, { timeoutMs: 60_000 })).state.visits

function createDatabase(database: string): string {
  server.sql(`create database ${database}`)
  return server.url({ database })
}

t.test('a dump of 0.6.0 keeps its events, keys, erasures and checkpoints, in both formats', async t => {
  const url = createDatabase('dumped')
  server.sql(readFileSync(join(import.meta.dirname, 'postgres/0.6.0.sql'), 'utf8'), 'dumped')
  t.match(await runHere(['store', 'confirm-failover', '--store', `${url}?mode=log`]), { code: 0 })
  const visits = ['pool', 'café']
  for (const format of ['2', '3']) {
    t.equal(formatOf('dumped'), format)
    const handled: string[] = []
    const node = await startCurrent(visitOptions(glyn, url, handled))
    t.teardown(() => node.close())
    t.match(await visit(node, 'ann', 'pool'), { type: 'accepted', replayed: true })
    t.same([await visitsOf(node, 'ann'), await visitsOf(node, 'bob')], [visits, []])
    await t.rejects(visit(node, 'bob', 'gym'), { code: 'SUBJECT_FORGOTTEN' })
    await eventually(() => formatOf('dumped') === '3', 'the format rises')
    await visit(node, 'ann', format)
    const id = `guest/ann/${visits.push(format)}`
    await eventually(() => handled.includes(id), 'the handler gets the new event')
    t.same([...new Set(handled)], [id], 'and no earlier one')
    await node.close()
  }
})

const skip = !hasRelease('0.6.0') && 'this clone lacks its commit'
t.test(
  'a loaded cluster of 0.6.0 upgrades, rolls back under holdLevel, and upgrades again',
  { skip },
  async t => {
    const checkout = checkOut('0.6.0', { sharesPackages: true })
    t.teardown(checkout.close)
    const released = await import(join(checkout.folder, 'src/index.ts'))
    const url = createDatabase('rolling')
    const handled: string[] = []
    const failures: unknown[] = []
    const nodes = new Map()
    const folder = t.testdir()
    t.teardown(() => Promise.all(nodes.values().map(node => node.close())))

    async function replace(name: string, release: 'released' | 'held' | 'current'): Promise<void> {
      const old = nodes.get(name)
      nodes.delete(name)
      await old?.close()
      const [library, start] = release === 'released' ? [released, released.createNode] : [glyn, startCurrent]
      const own = {
        name,
        dataDirectory: join(folder, name),
        holdLevel: release === 'held',
        onFatal: error => failures.push(error),
      }
      nodes.set(name, await start({ ...visitOptions(library, url, handled), ...own }))
    }

    for (const name of ['a', 'b']) await replace(name, 'released')
    let accepted = 0
    let isLoaded = true
    const load = (async () => {
      for (let isOpen = false; (isLoaded || isOpen) && t.passing(); await pause(realTimers, 20)) {
        const sent = visit([...nodes.values()][accepted % nodes.size], `g${accepted % 8}`, `${accepted}`)
        isOpen = await sent.then(
          () => false,
          error => error.retryable || Promise.reject(error),
        )
        if (!isOpen) accepted += 1
      }
    })()
    const untilMore = (count = accepted + 20) => eventually(() => accepted >= count, 'commands are accepted')

    for (const release of ['held', 'released', 'current'] as const)
      for (const name of ['a', 'b']) {
        await untilMore()
        t.equal(formatOf('rolling'), '2', `before ${name} runs the ${release} one`)
        await replace(name, release)
      }
    await eventually(() => formatOf('rolling') === '3', 'the format rises', 120_000)
    await untilMore()

    // These are the statements of a node that was frozen until now, and of a `store adopt` that waited for its approval.
    const { createPostgresLogAdmin } = await import(
      join(checkout.folder, 'src/features/log-admin/postgres-log-admin.ts')
    )
    const frozen = createPostgresLogAdmin({ connectionString: url }, silentLog)
    t.teardown(() => frozen.close())
    const { clusterId } = nodes.get('a')
    const { clusterId: seen, partitions } = await frozen.heartbeat(clusterId, 'frozen', reportOf('frozen'))
    t.equal(seen, `${clusterId} (needs glyn-node 0.7.0 or newer)`, 'another id makes the node exit')
    t.equal(await frozen.assign({ clusterId, ...partitions[1], leader: 'frozen' }), undefined)
    await frozen.halt(clusterId, 'the ends are outdated')
    await t.rejects(frozen.adopt({ expected: { clusterId, partitions }, pages: [] }), { message: /changed/ })
    await t.rejects(frozen.cluster(), { code: 'STORE_FORMAT' }, 'no node or command of 0.6.0 starts')

    await untilMore()
    isLoaded = false
    await load
    const stored = await Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map(id => visitsOf(nodes.get('b'), `g${id}`)))
    t.same(stored.flat().sort(), Array.from({ length: accepted }, (_, at) => `${at}`).sort())
    await eventually(() => new Set(handled).size === accepted, 'the handler has every event')
    t.same(failures, [])
  },
)
