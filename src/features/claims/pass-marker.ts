// The marker that records the reservation passes of an aggregate type. It is a register that no claim maps to. It gets
// one event when a pass starts and one when it ends, so its sequence is odd while a pass is unfinished.
import { claimAggregate } from '../../aggregates/claims.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'

/** Two aggregates that hold the same unique value. */
export type Pair = readonly [AggregateKey, AggregateKey]

export interface Conflicts {
  readonly count: number
  readonly pairs: readonly Pair[]
}

/** The state of a type's marker after a complete pass. Earlier releases wrote none of these fields. */
export interface PassResult extends Partial<Conflicts> {
  /** A hash of the source of `claims`. */
  readonly code?: string
}

export async function markerOf(
  registersOf: (claim: string) => Promise<readonly string[]>,
  type: string,
): Promise<AggregateKey> {
  const [id = ''] = await registersOf(`\u0000${type}`)
  return { type: claimAggregate.type, id }
}

export const isPassUnfinished = (markerSequence: number): boolean => markerSequence % 2 === 1

/** Returns the command that starts or ends a pass. It is rejected unless the marker's sequence is still `after`. */
export const markerCommand = (marker: AggregateKey, after: number, result: PassResult = {}): Command => ({
  type: 'Reserve',
  data: { by: { ...marker, ...result }, after },
})
