// Verifies every read model of a test cluster, and fails the test if one differs from a replay.
import { AssertionError } from 'node:assert'
import type { GlynNode } from '../../api/glyn-node.ts'
import { reportVerification } from '../../api/readers/describe-verification.ts'
import type { TestCluster, TestNodeName } from './test-cluster.ts'

type Verified = Awaited<ReturnType<TestCluster['verifyQueries']>>

export async function verifyQueries(
  nodes: readonly (readonly [TestNodeName, GlynNode])[],
): Promise<Verified> {
  const all: Verified[number][] = []
  for (const [node, { queries }] of nodes)
    for (const { name, copies } of await queries.list())
      if (copies?.answeredBy === undefined) all.push({ ...(await queries.verify(name)), node })
  const lines = all
    .filter(({ result }) => result === 'different' || result === 'failed')
    .map(one => `on node ${one.node}, query ${reportVerification(one).join('\n')}`)
  if (lines.length > 0) throw new AssertionError({ message: lines.join('\n') })
  return all
}
