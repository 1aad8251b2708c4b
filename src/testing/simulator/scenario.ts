// Lets this project's own worlds add faults, checks and phases to a run. They are in test/sim/scenarios, and no option of
// `simulate`, because every option becomes a released name.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Clock } from '../../core/clock.ts'
import type { StoredEvent } from '../../core/events/record.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { StoreBatch } from '../../store/store.ts'
import type { Deadline } from './checks/deadline-watch.ts'
import type { Dice } from './world/seeded-random.ts'

/** It lasts for one run, so a restored cluster gets a new one. The steps are listed in the order in which they run. */
export interface Scenario {
  /** Further queries, which the checks do not watch. */
  readonly queries?: readonly AnyQuery[]
  wrapQuery?(query: AnyQuery): AnyQuery
  /** Replaces the aggregates that a node loads. Called once for each start. */
  loadAggregates?(peerId: string): readonly AnyAggregate[]
  /** Takes each backup, instead of the API. */
  backUp?(node: { readonly parts: NodeParts; readonly clock: Clock }, dice: Dice): AsyncIterable<Uint8Array>
  /** Called whenever a reader of the feed subscribes on a node, with that reader's dice. */
  beforeRead?(node: { readonly parts: NodeParts; readonly clock: Clock }, dice: Dice): void
  /** Describes why the nodes may still differ in their aggregates, or returns null. */
  findUndeployed?(): string | null
  /** Called with the rows of each committed command. */
  committed?(rows: readonly StoredEvent[]): void
  fired?(instance: string, deadline: Deadline): void
  /** A batch has become durable on a node. */
  stored?(peerId: string, batch: StoreBatch): void
  /** Names a reader that still needs this event, or returns null. */
  findBlocker?(row: StoredEvent): string | null
  /** `forget` was called for the subject of this aggregate, whether or not the call succeeded. */
  mayBeForgotten?(aggregate: AggregateKey): boolean
  /** Completes every `forget` that was started. Runs before each check of the members' keys. */
  completeErasures?(): Promise<void>

  /** The nodes of a restored cluster are starting. */
  afterRestore?(): Promise<void>
  /** The cluster has formed. */
  beforeLoad?(): Promise<void>
  /** Called when the clients have started. */
  duringLoad?(): void
  /** A phase under load, before the cluster changes its size. */
  beforeGrowth?(): Promise<void>
  /** A phase under load, between that change and the faults. */
  afterGrowth?(): Promise<void>
  /** The archive has its first events, and has met no fault yet. */
  afterArchiving?(): void
  /** Called right before the first fault. */
  beforeFaults?(): void
  /** Called right after the first fault. */
  duringFaults?(): void
  /** Ends the scenario's own faults. */
  heal?(): void
  /** Runs when the faults have ended, before the cluster must converge. */
  afterFaults?(): Promise<void>
  /** Runs when the cluster has converged. */
  afterConvergence?(): Promise<void>
  /** Runs when the late timers have fired, and the parked events are handled. */
  afterHealing?(): Promise<void>
  /** Runs when the due events have been removed. */
  afterRemovals?(): Promise<void>
  /** Runs when the queries have been rebuilt and compared. */
  afterRebuilds?(): Promise<void>
  /** Destroys the cluster, so no other phase can follow. */
  loseCluster?(): Promise<void>
}
