// After an upgrade, what is new waits for an hour: whoever is refused is told why, and for how long.
import t from 'tap'
import { sendCommand } from '../../src/client/remote-aggregates.ts'
import { claimCommand } from '../../src/core/claims.ts'
import { createMemoryCluster } from '../runtime/memory-cluster.ts'
import { purse } from '../sim/purses.ts'
import { eventually } from '../support/eventually.ts'

t.test('each member says how long it takes until the new release may write what is new', async t => {
  const cluster = createMemoryCluster({ partitions: 1, replicas: 1 })
  t.teardown(() => cluster.stop())
  const [first, second] = [
    await cluster.start('a', { aggregates: [purse] }),
    await cluster.start('b', { aggregates: [purse], role: 'query' }),
  ]
  const isToldOf = (leftMs: number | null): boolean => leftMs !== null && leftMs > 3_500_000
  for (const { parts } of [first, second])
    await eventually(async () => isToldOf(await parts.controller.levelLeftMs()), 'nobody says how long')

  const waits =
    /is new, and waits until no member can go back to an older release: in \d\d min, an hour after/
  const token = { name: 'x', hash: 'x', may: ['metrics'], created: '2026-01-01T00:00:00.000Z' }
  const begun = performance.now()
  for (const { parts } of [first, second]) {
    const made = parts.controller.submit({ type: 'create-token', token }, { timeoutMs: 60_000 })
    await t.rejects(made, { code: 'UNAVAILABLE', message: waits })
    const claimed = parts.controller.requireLevel(3, claimCommand, 'UNAVAILABLE')
    await t.rejects(claimed, { code: 'UNAVAILABLE', message: waits })
    const command = { type: 'Give', data: { to: ['ann/rent'], each: 1 } }
    const envelope = { aggregate: { type: 'purse', id: 'ann' }, command, commandId: 'c-1', metadata: {} }
    const given = sendCommand({ ...parts, host: () => parts.host }, envelope, {
      timeoutMs: 2000,
      signal: undefined,
    })
    await t.rejects(given, { code: 'UNAVAILABLE', message: waits })
  }
  t.ok(performance.now() - begun < 30_000, 'nobody waits for an hour')
})
