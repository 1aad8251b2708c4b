// Sends each command straight to its leader if the client has several node addresses, which saves a hop. Leadership
// comes from each node's status and is only a hint. Any node forwards a command, and after a failure the client uses
// the default route.

import type { NodeApi } from '../api/node-api.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { Clock } from '../core/clock.ts'
import { hasCode, isGlynError } from '../core/errors.ts'
import { partitionOf } from '../core/partitions/partition-of.ts'
import type { ControlClient } from './control-client.ts'

/** How often leadership is refreshed while commands are being sent. */
const learnMs = 10_000
const learnTimeoutMs = 2000
/** A failed node is skipped until the next refresh, and for at least this long. */
const cooldownMs = 2000

type LedNode = Pick<ControlClient, 'execute' | 'status' | 'close'>

export interface LeadingNodes {
  /** Makes one attempt. Retries use the default route. */
  readonly execute: NodeApi['execute']
  close(): Promise<void>
}

export function createLeadingNodes(init: {
  /** One for each address. */
  readonly nodes: readonly LedNode[]
  /** The default route: whichever node responds. */
  readonly usual: Pick<ControlClient, 'execute'>
  readonly clock: Pick<Clock, 'now'>
}): LeadingNodes {
  const { nodes, usual, clock } = init
  const leaders = new Map<number, LedNode>()
  const cooldownUntil = new Map<LedNode, number>()
  /** What outcomes have shown about grouped types: true if the id names the group, or the partition of a named group. */
  const grouped = new Map<string, true | number>()
  let partitions = 0
  let learnedMs = Number.NEGATIVE_INFINITY

  async function ask(node: LedNode): Promise<void> {
    const {
      node: self,
      cluster,
      partitions: all,
    } = await node.status({ own: true, timeoutMs: learnTimeoutMs })
    partitions = cluster.partitions
    for (const { id, leader } of all) {
      if (leader === self.peerId) leaders.set(id, node)
      else if (leaders.get(id) === node) leaders.delete(id)
    }
  }

  function maybeLearn(): void {
    if (clock.now() - learnedMs < learnMs) return
    learnedMs = clock.now()
    // If a node does not respond or refuses this caller, its commands use the default route.
    for (const node of nodes) ask(node).catch(() => avoid(node))
  }

  function avoid(node: LedNode): void {
    cooldownUntil.set(node, clock.now() + cooldownMs)
    for (const [partition, leader] of leaders) if (leader === node) leaders.delete(partition)
  }

  function expectedPartition(aggregate: AggregateKey): number {
    const known = grouped.get(aggregate.type)
    return typeof known === 'number' ? known : partitionOf(aggregate, partitions, known)
  }

  function learnGrouping(aggregate: AggregateKey, partition: number): void {
    if (partitions === 0 || partition === expectedPartition(aggregate)) return
    grouped.set(aggregate.type, partition === partitionOf(aggregate, partitions, true) || partition)
  }

  function leaderOf(type: string, id: string): LedNode | undefined {
    if (partitions === 0) return undefined
    const leader = leaders.get(expectedPartition({ type, id }))
    return leader !== undefined && clock.now() >= (cooldownUntil.get(leader) ?? 0) ? leader : undefined
  }

  return {
    async execute(type, id, command, options) {
      maybeLearn()
      const leader = options?.retry === true ? undefined : leaderOf(type, id)
      try {
        const outcome = await (leader ?? usual).execute(type, id, command, options)
        if (outcome.type === 'accepted') learnGrouping({ type, id }, outcome.position.partition)
        return outcome
      } catch (error) {
        if (leader === undefined) throw error
        // The node needs a different token or certificate, and has not executed the command.
        const isRefused = hasCode(error, 'UNAUTHORIZED', 'INVALID_CONFIGURATION')
        if (isRefused || !isGlynError(error) || error.retryable) avoid(leader)
        if (!isRefused) throw error
        return await usual.execute(type, id, command, options)
      }
    },
    async close() {
      await Promise.all(nodes.map(node => node.close()))
    },
  }
}
