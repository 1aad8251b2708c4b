// The marker that records the conflicts of an aggregate type. It is a register that no claim maps to.
import { claimAggregate } from '../../aggregates/claims.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import type { ClaimLookup } from './claim-lookup.ts'

/** Two aggregates that hold the same unique value. */
export type Pair = readonly [AggregateKey, AggregateKey]

export interface Conflicts {
  readonly count: number
  readonly pairs: readonly Pair[]
}

/** The number of conflicting pairs that a marker keeps, and of skipped aggregates that a check keeps. */
export const pairsMax = 100

/** The state of a type's marker. Earlier releases wrote other fields too, which every change keeps. */
export interface PassResult extends Partial<Conflicts> {
  /** Present while the conflicts must be counted again: the marker's sequence at the change that asked for that. */
  readonly dueAt?: number | undefined
  /** The hash of the aggregate's code that found the pairs. */
  readonly foundBy?: string | undefined
}

export interface Marker {
  readonly key: AggregateKey
  readonly sequence: number
  readonly result: PassResult
}

export interface Markers {
  keyOf(type: string): Promise<AggregateKey>
  read(type: string): Promise<Marker>
  /** Merges the fields that `change` returns into the result, and starts over if the marker changes meanwhile. */
  update(type: string, change: (marker: Marker) => PassResult | undefined): Promise<void>
}

export function createMarkers(parts: {
  readonly registersOf: (claim: string) => Promise<readonly string[]>
  readonly load: ClaimLookup['load']
  readonly send: (aggregate: AggregateKey, command: Command) => Promise<Outcome>
}): Markers {
  async function keyOf(type: string): Promise<AggregateKey> {
    const [id = ''] = await parts.registersOf(`\u0000${type}`)
    return { type: claimAggregate.type, id }
  }

  async function read(type: string): Promise<Marker> {
    const key = await keyOf(type)
    const { sequence, state } = await parts.load(key)
    return { key, sequence, result: sequence === 0 ? {} : (state as PassResult) }
  }

  function write({ key, sequence, result }: Marker, changes: PassResult): Promise<Outcome> {
    const fields = Object.entries({ ...key, ...result, ...changes })
    const by = Object.fromEntries(fields.filter(([, value]) => value !== undefined))
    return parts.send(key, { type: 'Reserve', data: { by, after: sequence } })
  }

  return {
    keyOf,
    read,
    async update(type, change) {
      for (;;) {
        const marker = await read(type)
        const fields = change(marker)
        if (fields === undefined || (await write(marker, fields)).type !== 'rejected') return
      }
    },
  }
}
