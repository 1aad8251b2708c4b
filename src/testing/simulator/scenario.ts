// Lets this project's own worlds add limits, checks and a phase to a run. It is no option of `simulate`, because every
// option becomes a released name.
import type { StoredEvent } from '../../core/events/record.ts'
import type { NodeTuning } from '../../node/node-tuning.ts'

/** The key of a {@link Scenario} among the options of `simulate`. */
export const scenarioKey = Symbol('scenario')

export interface Scenario {
  readonly limits: NodeTuning['limits']
  /** Receives the run, the checks and the cluster, before the nodes start. Their types would make an import cycle. */
  begin(...parts: readonly object[]): void
  /** Called with the rows of each committed command. */
  committed(rows: readonly StoredEvent[]): void
  /** Called when the faults begin. */
  duringFaults?(): void
  /** Runs when the faults have ended, before the cluster must converge. */
  afterFaults(): Promise<void>
}
