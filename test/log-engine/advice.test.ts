// If a database commits the log, no message gives advice that holds only with Raft.
import t from 'tap'
import { describeState, describeWait } from '../../src/api/readers/describe-calls.ts'
import { fewerCopies } from '../../src/cli/cluster/copies-left.ts'
import { reportFailure } from '../../src/cli/output/report-failure.ts'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { problemsOf } from '../../src/diagnosis/problems.ts'
import { sources } from '../diagnosis/some-sources.ts'
import { createMemoryIo } from '../support/memory-io.ts'
import { add } from '../support/steering.ts'
import { onDatabase, start } from './database-world.ts'

const ofRaft = /voter|quorum|majority|election|replicas|--bootstrap|--keep-local|replace-after|recover/

t.test(
  'nothing speaks of Raft while one full node leaves and the last one dies',
  onDatabase(async (t, world) => {
    const said: string[] = []
    const record = (_: object, text: string) => void said.push(text)
    const log = { ...silentLog, info: record, warn: record, error: record, child: () => log }
    const options = { log, onProgress: text => said.push(text) }
    await start(world, 'a', options)
    const b = await start(world, 'b', options)
    const reader = await start(world, 'reader', { ...options, role: 'query' })
    await world.advance(5000)
    t.equal(fewerCopies(await b.status(), b.peerId), null, '`leave` does not ask for another node')
    await b.leave()
    world.kill('a')
    await world.advance(35_000)
    const calls = [reader.execute('counter', 'c', add(1)), reader.removeMember('a')]
    for (const { reason } of await Promise.allSettled(calls)) said.push(reason.message)
    const { problems, notes } = await reader.status()
    said.push(...problems, ...notes, ...(await reader.explain('counter', 'c')).why, reader.readiness().reason)
    t.match(problems.join(), /this node is cut off .* Start a full node/)
    t.match(said.join(), /1 of its 1 full nodes cannot be reached/)
    t.strictSame(
      said.filter(text => ofRaft.test(text)),
      [],
    )
  }),
)

for (const [name, facts] of Object.entries({
  'a failed disk': { failure: new Error('disk I/O error') },
  'a partition without a leader': { leaders: { 1: null } },
  'a query that blocks retention': { retentionBlockingQueries: [{ name: 'q', types: ['order'] }] },
}))
  t.test(`each engine has its own advice for ${name}`, async t => {
    const database = { location: 'db', problem: null, oldestSnapshotMs: null }
    t.match(problemsOf(sources(facts))[0].text, ofRaft)
    t.notMatch(problemsOf(sources({ ...facts, database }))[0].text, ofRaft)
  })

t.test(
  'a handler that waits for a new server is not said to be restored, and nothing advises to resume it',
  onDatabase(async (t, world) => {
    const options = { handlers: [{ name: 'mail', handle() {} }] }
    await start(world, 'a', options)
    await world.advance(1000)
    world.wipe('a')
    const { tables } = world.database
    tables.currentServer = 'memory/2'
    const b = await start(world, 'b', options)
    await b.execute('counter', 'c', add(1))
    await world.advance(1000)
    const { problems, reactions } = await b.status()
    t.match(problems.join(), /store confirm-failover/)
    t.notMatch(problems.join(), /handlers resume/)
    for (const [mail] of [reactions, await b.handlers.list()]) {
      t.match(mail, { pausedBy: 'restore', waitsForServer: true })
      t.equal(describeState(mail), 'paused: the database server has changed')
      t.match(describeWait('paused', mail).todo, /store status/)
    }
    tables.recordedServer = tables.currentServer
    await world.advance(1000)
    t.equal(describeState((await b.status()).reactions[0]), 'running')
  }),
)

t.test('the CLI gives no advice about the data directory for an error of the database', async t => {
  for (const code of ['STORE_READ_ONLY', 'STORE_FULL'])
    for (const store of ['store postgres://db/bank', 'key store postgres://db/keys', 'store /data/glyn.db']) {
      const io = createMemoryIo('.')
      const fault = store.includes('/data') ? undefined : 'database'
      await reportFailure(io, new GlynError(code, `${store}: it failed`, { fault }), {
        isJson: false,
        command: 'store',
      })
      t.equal(io.err().includes('What to do'), store.includes('/data'), `${code} of ${store}`)
    }
})
