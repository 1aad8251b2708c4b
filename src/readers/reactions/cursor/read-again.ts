// A row can wait in memory for long, during a pause or between retries. An erasure in that time must apply to it too.
import type { StoredEvent } from '../../../core/events/record.ts'
import { keyOf } from '../../dead-letters/parked-events.ts'
import { Postponed } from '../concurrent/lane-turn.ts'
import type { ReactionEnvironment } from '../reaction.ts'

/** Returns the row as it is now, or undefined if an upcaster drops its erased form. */
export async function readAgain(
  { store }: ReactionEnvironment,
  row: StoredEvent,
): Promise<StoredEvent | undefined> {
  const { partition, sequence, index, part } = row
  const range = { partition, fromSequence: sequence, throughIndex: index, limit: 1 }
  const found = (await store.readAggregate(keyOf(row), range)).filter(one => one.sequence === sequence)
  if (found[0]?.misfit !== undefined) throw new Postponed(found[0].misfit)
  return found.find(one => one.part === part)
}
