// Lets a command say that it shows or changes only one node. With a single member, that is the whole cluster.
import type { NodeStatus } from '../../api/node-api.ts'

/** Returns the text for the node's name as one line, or no line if the cluster has no other member. */
export function describeOneNode(
  { node, members }: NodeStatus,
  text: (node: string) => string,
): readonly string[] {
  return members.filter(({ state }) => state !== 'removed').length > 1 ? [text(node.name)] : []
}
