// A malformed command never enters the log of the controller, whichever node submits it.
import t from 'tap'
import { hashOfToken } from '../../../src/api/access/tokens-api.ts'
import type { ControllerCommand } from '../../../src/cluster/cluster-state.ts'
import { controllerPartition } from '../../../src/core/partitions/partition-of.ts'
import { counter } from '../../support/counter.ts'
import { add, leaderOf, membersOf, required, settle, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const malformed: readonly (readonly [object, RegExp])[] = [
  [{ type: 'put-node' }, /put-node .*is malformed: node: /],
  [
    { type: 'put-node', node: { peerId: 'x', storageId: 'y', name: '', role: 'full', state: 'active' } },
    /node\.addresses/,
  ],
  [{ type: 'place', wanted: { 1: { voters: ['x'] } } }, /wanted\.1\.learners/],
  [{ type: 'drain-node', peerId: 'node-1' }, /isDraining/],
]

t.test('malformed commands are refused with the name of the field, and the cluster keeps working', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 2 })
    const leader = required(leaderOf(world, controllerPartition))
    const follower = required(membersOf(world).find(node => node !== leader))
    for (const { parts } of [leader, follower])
      for (const [command, message] of malformed)
        await t.rejects(parts.controller.submit(command as ControllerCommand, { timeoutMs: 10_000 }), {
          code: 'INVALID_ARGUMENT',
          message,
        })
    await leader.parts.controller.submit({ type: 'of-next-year' } as unknown as ControllerCommand, {
      timeoutMs: 60_000,
    })
    await settle(world)
    t.match(await follower.execute(counter, 'a', add(1)), { type: 'accepted' })

    // A valid command reaches all members, whichever node submits it.
    const { token } = await follower.tokens.create('billing', { may: ['metrics'] })
    const isEverywhere = (hash: string | undefined) => (): boolean =>
      membersOf(world).every(({ parts }) => parts.state().tokens.get('billing')?.hash === hash)
    await world.until(isEverywhere(hashOfToken(token)), 'all members know the token')
    await leader.tokens.revoke('billing')
    await world.until(isEverywhere(undefined), 'it is revoked on all members')
    t.same(
      membersOf(world).flatMap(({ parts }) => parts.failure() ?? []),
      [],
    )
  }),
)
