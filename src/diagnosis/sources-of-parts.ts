// Collects the inputs of the health checks from a node's components. A simulated node has the same components, and
// therefore the same inputs.
import type { Clock } from '../core/clock.ts'
import type { NodeParts } from '../node/node-parts.ts'
import type { StatusSources } from './status-sources.ts'

export type PartSources = Omit<
  StatusSources,
  | (
      | 'store'
      | 'disk'
      | 'diskProblems'
      | 'queries'
      | 'commands'
      | 'historyProblems'
      | 'pluginProblems'
      | 'filterNameIssues'
    )
  | ('consumers' | 'silent' | 'running' | 'certificateExpiresMs' | 'hasKeys')
>

export function sourcesOfParts(
  parts: NodeParts,
  {
    self,
    clock,
    refused,
  }: {
    readonly self: string
    readonly clock: Clock
    /** The number of refused commands per process manager. Null or omitted if it was not requested. */
    readonly refused?: ReadonlyMap<string, number | null> | undefined
  },
): PartSources {
  const { membership, engine, reactions } = parts
  return {
    self,
    nowMs: clock.wallTime(),
    state: parts.state(),
    table: parts.table,
    statusOf: partition => engine.status(partition),
    contacts: parts.contacts,
    shutdownReasonOf: peerId => membership.shutdownReasonOf(peerId),
    announcedLevel: peerId => membership.reportedLevel(peerId),
    missingOf: partition => parts.missingOf(partition),
    stalledMoves: parts.reconciler.stalled(),
    slowDisk: slowDiskOf(parts, clock),
    failure: parts.failure(),
    refusal: membership.refusal(),
    clockOffsetOf: peerId => membership.clockOffsetOf(peerId),
    undialable: { here: membership.undialable.here(), there: membership.undialable.there() },
    lostLinks: parts.memberContacts.lostLinks(),
    noContact: parts.isolationWarning(),
    heads: parts.feed.heads(),
    truncations: parts.dataPartitions().flatMap(id => parts.sharedFeed?.log.truncationOf(id) ?? []),
    reactions: reactions.status().map(reaction => ({
      ...reaction,
      refused: reaction.kind === 'process' ? (refused?.get(reaction.name) ?? null) : 0,
    })),
    unordered: parts.order?.unordered() ?? null,
    stuckTimers: reactions.stuckTimers(),
    duplicateClaims: parts.duplicateClaims(),
    quarantined: parts.quarantine.status(),
    leaderships: engine.leaderships(),
  }
}

function slowDiskOf({ slowDisks }: Pick<NodeParts, 'slowDisks'>, clock: Clock): StatusSources['slowDisk'] {
  const slow = slowDisks.here()
  return slow && { ...slow, sinceMs: clock.wallTime() - (clock.now() - slow.sinceMs) }
}
