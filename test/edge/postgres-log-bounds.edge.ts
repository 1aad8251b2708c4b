// No entry can break a log in PostgreSQL, and a log that release 0.12.0 broke opens again.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import * as glyn from '../../src/index.ts'
import { askInWords } from '../e2e/real-node.ts'
import { first, settings, takeOver } from '../log-engine/log-store-conformance.ts'
import { property } from '../properties/property.ts'
import { acceptedPayload, extremeRecord } from '../properties/storable.ts'
import { checkOut, hasRelease } from '../released/check-out.ts'
import { pay, payroll } from '../released/payroll-application.ts'
import { newSchema, openLogStore } from '../support/postgres-log.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(300_000)
const server = await startPostgres()
t.teardown(() => server.stop())
const { connectionString } = server

const store = openLogStore(t, { connectionString, schema: newSchema() })
await store.form(settings, first)
const leader = await takeOver(store, 1)

property(t, 'PostgreSQL holds every accepted record', extremeRecord, async record => {
  const payload = acceptedPayload(record)
  const append = leader.next(chain => chain.append('command', payload))
  assert.deepEqual(await store.commit('a', [append]), new Set([1]))
  const after = append.after.index
  const [found] = (await store.read([{ partition: 1, after, through: after + 1 }], 1)).get(1)
  assert.equal(Buffer.compare(found.payload, payload), 0)
})

const totalOf = async (node: glyn.GlynNode, id: string) =>
  (await node.loadAggregate('account', id, { timeoutMs: 60_000 })).state.total

const skip = !hasRelease('0.12.0') && 'this clone lacks its commit'
t.test(
  'a log in which 0.12.0 committed 2,100 events in one entry opens with all of them',
  { skip },
  async t => {
    const checkout = checkOut('0.12.0', { sharesPackages: true })
    t.teardown(checkout.close)
    const folder = t.testdir()
    const program = join(import.meta.dirname, '../released/payroll-application.ts')
    const old = spawnSync(
      process.execPath,
      [program, checkout.folder, connectionString, join(folder, 'old')],
      {
        encoding: 'utf8',
        timeout: 120_000,
      },
    )
    t.match(old.stderr, '2100 events cannot be stored')
    t.equal(old.stdout, '', 'no caller has seen a position')
    const history = 'select aggregate_id, sequence, data, command_id from payroll.history order by 1, 2'
    const before = server.sql(history)

    const [warm, empty] = await Promise.all(
      ['old', 'empty'].map(name =>
        glyn.createNode({
          ...payroll(glyn, connectionString),
          dataDirectory: join(folder, name),
          control: true,
        }),
      ),
    )
    t.teardown(() => Promise.all([warm.close(), empty.close()]))
    t.equal(server.sql(history), before)
    t.match(await pay(empty, 'large', 2100), { type: 'accepted', replayed: true })
    await pay(warm, 'next', 3)
    t.same([await totalOf(empty, 'fees'), await totalOf(warm, 'firm')], [2 * 2104, 2 * 3])
    await t.rejects(pay(warm, 'again', 2100), { code: 'MESSAGE_TOO_LARGE' })

    const copy = await glyn.createNode({
      ...payroll(glyn, connectionString),
      store: undefined,
      keysStore: undefined,
      dataDirectory: join(folder, 'copy'),
      control: true,
    })
    t.teardown(() => copy.close())
    const file = join(folder, 'events.ndjson')
    await askInWords(['export', file, '--data-dir', join(folder, 'empty')])
    for (const run of ['first', 'repeated']) {
      await askInWords(['import', file, '--data-dir', join(folder, 'copy')])
      t.equal(await totalOf(copy, 'fees'), 2 * 2104, `the ${run} import of its export has every event`)
    }
  },
)
