// Polls the demo's nodes through their public API.

import type { ControlClient } from '../../client/control-client.ts'
import { isGlynError } from '../../core/errors.ts'
import type { DemoNode } from './demo-node.ts'
import type { Picture } from './demo-update.ts'

const answerMsMax = 1000

export interface NodesPoll {
  readonly nodes: Picture['nodes']
  /** The peer id of each partition's leader. */
  readonly leaders: ReadonlyMap<number, string>
}

export async function pollNodes(demoNodes: readonly DemoNode[]): Promise<NodesPoll> {
  // A node that has just restarted may not know the leaders yet.
  const [longest] = demoNodes.filter(node => node.state() === 'up').sort((a, b) => a.upSince() - b.upSince())
  const leaders = longest === undefined ? new Map<number, string>() : await leadersOf(longest.client)
  const nodes = await Promise.all(
    demoNodes.map(async node => ({
      name: node.name,
      state: node.state(),
      pid: node.pid(),
      leads: [...leaders.values()].filter(leader => leader === node.peerId()).length,
      sum:
        node.state() === 'up' ? await orNull(sumOfBalances(node.client, { timeoutMs: answerMsMax })) : null,
    })),
  )
  return { nodes, leaders }
}

/** With `after`, waits until the read model has caught up with that position token. */
export async function sumOfBalances(
  client: ControlClient,
  options: { readonly timeoutMs: number; readonly after?: string },
): Promise<number> {
  const { amount } = (await client.query('balance', 'total', {}, options)) as { readonly amount: number }
  return amount
}

async function leadersOf(client: ControlClient): Promise<Map<number, string>> {
  const status = await orNull(client.status())
  return new Map(
    (status?.partitions ?? []).flatMap(({ id, leader }) =>
      id === 0 || leader === null ? [] : [[id, leader]],
    ),
  )
}

/** Returns null if the node does not respond, which is expected and appears in the picture. */
async function orNull<Result>(answer: Promise<Result>): Promise<Result | null> {
  try {
    return await answer
  } catch (error) {
    if (isGlynError(error)) return null
    throw error
  }
}
