// After the rollback of a split, an instance may get the whole of an event whose parts it has received or parked. The whole
// event shares its command id only with the first part, so the instance remembers the others.
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { EventInput } from './event-input.ts'
import type { InstanceState } from './instance-state.ts'

/** Whether the input must be skipped. Throws for a parked part that the whole event cannot replace. */
export function isCovered(instance: InstanceState, input: EventInput): boolean {
  if (input.part !== undefined) return false
  const { splitEvents } = instance
  const parked = parkedPart(instance) ?? 1
  if (parked === 1) return splitEvents?.includes(storedIdOf(input)) ?? false
  if (instance.ended || splitEvents?.includes(wholeIdOf(input))) return true
  // The earlier parts have had their effects, possibly in another instance.
  throw new Error(
    `part ${parked} of ${input.event.id} is parked, but this release does not split ${input.event.type}. Deploy the split again, or drop the part and send its commands yourself`,
  )
}

/** Returns what the instance must remember of this input. */
export function markOf(instance: InstanceState, input: EventInput): string | undefined {
  if (input.part === undefined) return parkedPart(instance) === 1 ? wholeIdOf(input) : undefined
  return input.part > 1 ? storedIdOf(input) : undefined
}

const parkedPart = ({ waiting: [first] = [] }: InstanceState): number | undefined =>
  first?.type === 'event' ? first.part : undefined

/** It includes the time, because a restore can give the sequence to another event. */
const storedIdOf = ({ event: { aggregate, sequence, time } }: EventInput): string =>
  `${aggregateName(aggregate)}/${sequence}@${time}`

const wholeIdOf = (input: EventInput): string => `${storedIdOf(input)} whole`
