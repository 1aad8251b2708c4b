// A command for the controller that cannot be folded stays out of its log, whoever sends it.
import t from 'tap'
import { hashOfToken } from '../../src/api/tokens-api.ts'
import type { ControllerCommand } from '../../src/cluster/cluster-state.ts'
import { controllerPartition } from '../../src/core/partition-of.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { createTokensApi } from '../../src/runtime/access-tokens.ts'
import type { MemoryNode } from '../runtime/memory-cluster.ts'
import { settle } from '../runtime/settle.ts'
import { add, leaderOf, required, startCluster } from '../runtime/steering.ts'
import { eventually } from '../support/eventually.ts'

const malformed: readonly (readonly [object, RegExp])[] = [
  [{ type: 'put-node' }, /put-node .*is malformed: node: /],
  [
    { type: 'put-node', node: { peerId: 'x', storageId: 'y', name: '', role: 'full', state: 'active' } },
    /node\.addresses/,
  ],
  [{ type: 'place', wanted: { 1: { voters: ['x'] } } }, /wanted\.1\.learners/],
  [{ type: 'drain-node', peerId: 'node-1' }, /isDraining/],
]

t.test('malformed commands are refused by name, and the cluster goes on', async t => {
  const cluster = await startCluster(3, { partitions: 2 })
  t.teardown(() => cluster.stop())
  const leader = required(leaderOf(cluster, controllerPartition))
  const follower = required(cluster.nodes.find(node => node !== leader))
  for (const { parts } of [leader, follower])
    for (const [command, message] of malformed)
      await t.rejects(parts.controller.submit(command as ControllerCommand, { timeoutMs: 10_000 }), {
        code: 'INVALID_ARGUMENT',
        message,
      })
  await leader.parts.controller.submit({ type: 'of-next-year' } as unknown as ControllerCommand, {
    timeoutMs: 60_000,
  })
  await settle(cluster)
  t.match(await follower.execute('a', add(1)), { type: 'accepted' })

  // What is well formed is known to all, whoever sends it.
  await leader.parts.controller.submit({ type: 'raise-level', level: 3 }, { timeoutMs: 60_000 })
  await eventually(() => follower.parts.state().level === 3, 'the level has risen everywhere')
  const tokensOf = ({ parts }: MemoryNode) =>
    createTokensApi({ tokens: () => parts.state().tokens, controller: parts.controller, clock: systemClock })
  const { token } = await tokensOf(follower).create('billing', { may: ['metrics'] })
  const isEverywhere = (hash: string | undefined) => (): boolean =>
    cluster.nodes.every(({ parts }) => parts.state().tokens.get('billing')?.hash === hash)
  await eventually(isEverywhere(hashOfToken(token)), 'all members know the token')
  await tokensOf(leader).revoke('billing')
  await eventually(isEverywhere(undefined), 'it is revoked on all members')
  t.same(
    cluster.nodes.flatMap(({ failures }) => failures),
    [],
  )
})
