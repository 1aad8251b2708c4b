// After an upgrade, new features wait for an hour. A refused caller learns why, and for how long.

import t from 'tap'
import { thisRelease } from '../../../src/core/level.ts'
import { atLevel, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('every member reports how long the features of the new release remain unavailable', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 1, replicas: 1 }
    await startMember(world, 'a', options, atLevel(13))
    await world.stop('a')
    const upgraded = { release: { ...thisRelease, needed: 14 } }
    const first = await startMember(world, 'a', options, upgraded)
    const second = await startMember(world, 'b', { ...options, role: 'query' }, upgraded)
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
      const needed = node.parts.controller.requireLevel(14, 'this', 'UNAVAILABLE')
      await t.rejects(needed, { code: 'UNAVAILABLE', message: waits })
    }
    t.ok(world.clock.now() - begun < 30_000, 'the calls fail without waiting for the hour')
  }),
)
