// After a loss of quorum, a caller learns within its deadline which voters are missing, and since when.
import t from 'tap'
import type { GlynError } from '../../src/core/errors.ts'
import { counter } from '../support/counter.ts'
import { add, membersOf, settle, startMember } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

t.test('without quorum, a command fails with UNAVAILABLE at its deadline and names the missing voters', t =>
  onVirtualTime(t, async world => {
    const options = { partitions: 3 }
    for (const name of ['a', 'b', 'c']) await startMember(world, name, options)
    await settle(world)
    const [a, b, c] = membersOf(world)
    if (a === undefined || b === undefined || c === undefined) throw new Error('three nodes')
    await a.execute(counter, 'x', add(1))
    world.kill(b.peerId)
    await world.until(() => !a.parts.contacts.of('b').isConnected, 'a notices that b is gone')
    await a.execute(counter, 'x', add(1), { timeoutMs: 30_000 })
    const one = a.parts.missingOf(1)
    t.match(one, { voters: 3, missing: [{ peerId: 'b', name: 'b' }], hasMajority: true })
    t.notMatch(one?.text, /without a quorum/, 'two of three are a quorum')

    world.kill(c.peerId)
    await world.until(() => !a.parts.contacts.of('c').isConnected, 'a notices that c is gone')
    const startedAt = world.clock.now()
    const error = await a.execute(counter, 'x', add(1), { timeoutMs: 1500 }).then(
      () => undefined,
      (reason: GlynError) => reason,
    )
    const tookMs = world.clock.now() - startedAt
    t.match(error, {
      code: 'UNAVAILABLE',
      retryable: true,
      details: { missing: [{ name: 'b' }, { name: 'c' }] },
    })
    t.match(
      error?.message,
      /^partition \d could not be reached within 1500 ms: 2 of its 3 voters cannot be reached from here: [bc] \([bc]\) since 20\d\d-.*Z, for \d+ s; .*; nothing can be committed without a quorum$/,
    )
    t.ok(tookMs >= 1400, `not before its deadline: ${tookMs} ms`)
    t.ok(tookMs < 2000, `and not long after: ${tookMs} ms`)
  }),
)
