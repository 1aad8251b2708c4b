// After an upgrade, new features wait for an hour. A refused caller learns why, and for how long.
import t from 'tap'
import { claimCommand } from '../../../src/core/aggregate/claims.ts'
import { purse } from '../../sim/purses.ts'
import { atLevel, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('every member reports how long the features of the new release remain unavailable', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 1, replicas: 1, aggregates: [purse] }
    await startMember(world, 'a', options, atLevel(1))
    await world.stop('a')
    const first = await startMember(world, 'a', options)
    const second = await startMember(world, 'b', { ...options, role: 'query' })
    const isAboutAnHour = (leftMs: number | null): boolean => leftMs !== null && leftMs > 3_500_000
    for (const { parts } of [first, second])
      await world.until(
        async () => isAboutAnHour(await parts.controller.levelLeftMs()),
        'the remaining time is known',
      )

    const waits =
      /is new, and becomes available when no member can be downgraded any more: in \d\d min, an hour after/
    const begun = world.clock.now()
    for (const node of [first, second]) {
      const made = node.tokens.create('x', { may: ['metrics'] })
      await t.rejects(made, { code: 'UNAVAILABLE', message: waits })
      const claimed = node.parts.controller.requireLevel(3, claimCommand, 'UNAVAILABLE')
      await t.rejects(claimed, { code: 'UNAVAILABLE', message: waits })
      const command = { type: 'Give', data: { to: ['ann/rent'], each: 1 } }
      const given = node.execute('purse', 'ann', command, { timeoutMs: 2000 })
      await t.rejects(given, { code: 'UNAVAILABLE', message: waits })
    }
    t.ok(world.clock.now() - begun < 30_000, 'the calls fail without waiting for the hour')
  }),
)
