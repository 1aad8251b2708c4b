// Linearizable reads on a partition's leader. Each read includes everything acknowledged before it began.

import type { AggregateKey } from '../core/aggregate/command.ts'
import { checkAggregateKey } from '../core/aggregate/names.ts'
import { GlynError, messageOf } from '../core/errors.ts'
import type { StoredEvent } from '../core/events/record.ts'
import { stringify } from '../core/json/non-json-values.ts'
import type { AggregateActors } from './aggregate-actors.ts'
import { type AggregateBindings, findBinding, findBindingOrOpaque } from './aggregate-code.ts'
import { isTooLargeState, stateBytesMax } from './aggregate-snapshot.ts'
import type { Calls } from './calls.ts'
import type { LoadedState } from './journal.ts'

/** All methods throw NOT_LEADER unless this node leads the partition. */
export interface AggregateReads {
  load(partition: number, aggregate: AggregateKey): Promise<LoadedState>
  loadEvents(
    partition: number,
    aggregate: AggregateKey,
    range: { readonly fromSequence: number; readonly limit: number },
  ): Promise<readonly StoredEvent[]>
  /** Returns the sequence of the last event, or 0. The type's code need not be loaded. */
  sequenceOf(partition: number, aggregate: AggregateKey): Promise<number>
  /** Returns the events that a command id produced, or none if the id is unknown. */
  readCommand(
    partition: number,
    command: { readonly aggregate: AggregateKey; readonly commandId: string },
  ): Promise<readonly StoredEvent[]>
  /** Returns a committed index that covers everything acknowledged before the call. */
  head(partition: number): Promise<number>
}

export function createAggregateReads(init: {
  readonly aggregates: AggregateBindings
  readonly calls: Calls
  readonly actors: AggregateActors
}): AggregateReads {
  const { aggregates, calls, actors } = init
  return {
    async load(partition, aggregate) {
      checkAggregateKey(aggregate)
      findBinding(aggregates, aggregate.type)
      const { state, ...rest } = await calls.run(partition, leadership => {
        // The code may be reloaded between attempts.
        const binding = findBinding(aggregates, aggregate.type)
        return actors.use(leadership, aggregate, binding, leadership.journal.read)
      })
      return { state: asRemote(aggregate.type, state), ...rest }
    },
    async loadEvents(partition, aggregate, range) {
      checkAggregateKey(aggregate)
      return await calls.run(partition, async ({ journal }) => {
        const found = await journal.readStream(aggregate, range)
        if (found.length > 0 || aggregates.has(aggregate.type)) return found
        // A history can be read without its code, but a type with neither code nor events is probably a typo.
        const [first] = await journal.readStream(aggregate, { fromSequence: 1, limit: 1 })
        if (first === undefined) findBinding(aggregates, aggregate.type)
        return found
      })
    },
    async sequenceOf(partition, aggregate) {
      checkAggregateKey(aggregate)
      return await calls.run(partition, async leadership => {
        const { journal } = leadership
        const binding = findBindingOrOpaque(aggregates, aggregate.type)
        return (await actors.use(leadership, aggregate, binding, journal.read)).sequence
      })
    },
    async readCommand(partition, { aggregate, commandId }) {
      checkAggregateKey(aggregate)
      return await calls.run(partition, ({ journal }) => journal.readCommand(aggregate, commandId))
    },
    head: partition => calls.run(partition, ({ journal }) => journal.head()),
  }
}

/** Copies the state as a remote caller would receive it, because callers may mutate it. */
function asRemote(type: string, state: unknown): unknown {
  if (isTooLargeState(state)) {
    const text = `${type}: the state has more than ${stateBytesMax} bytes as JSON. Read its data through a query`
    throw new GlynError('MESSAGE_TOO_LARGE', text)
  }
  try {
    const text = stringify(state, 'state')
    return text === undefined ? undefined : (JSON.parse(text) as unknown)
  } catch (cause) {
    throw new GlynError('AGGREGATE_FAILED', `${type}: the state is not JSON: ${messageOf(cause)}`, { cause })
  }
}
