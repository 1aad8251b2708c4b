// The marker that records the reservation passes of an aggregate type. It is a register that no claim maps to. A pass that
// commands wait for writes one event when it starts and one when it ends, so the sequence is odd while it is unfinished.
// Every other change writes two events at once.
import { claimAggregate } from '../../aggregates/claims.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import type { ClaimLookup } from './claim-lookup.ts'
import { type ClaimsCode, noClaims } from './claims-code.ts'

/** Two aggregates that hold the same unique value. */
export type Pair = readonly [AggregateKey, AggregateKey]

export interface Conflicts {
  readonly count: number
  readonly pairs: readonly Pair[]
}

/** Aggregates that a pass could not load, and whose values it has therefore not reserved. */
export interface Skipped {
  readonly count: number
  readonly ids: readonly string[]
}

export interface PassFindings extends Conflicts {
  readonly skipped: Skipped
}

/** How far a pass has come, and what it has found up to there. */
export interface PassProgress extends PassFindings {
  readonly partition: number
  readonly afterIndex: number
  readonly reserved: number
}

/** The number of conflicting pairs, and of skipped aggregates, that a marker keeps. */
export const pairsMax = 100

/** The state of a type's marker while no pass is unfinished. Earlier releases wrote only some of these fields, or none. */
export interface PassResult extends Partial<PassFindings>, Partial<ClaimsCode> {
  /** Present while a background pass is due: the marker's sequence at the latest change that asked for one. */
  readonly dueAt?: number | undefined
  /** The wall-clock time since which a pass has been due. `write` maintains it. */
  readonly dueSinceMs?: number | undefined
  /** The marker's sequence at the latest note of external appends. A pass that began no later must be repeated. */
  readonly appendedAt?: number | undefined
  /** Lets another leader continue the pass that began at the sequence `beganAt`. It is void once `dueAt` has changed. */
  readonly cursor?: (PassProgress & { readonly dueAt: number; readonly beganAt: number }) | undefined
  /** The cluster's `history` at the latest write. A recovery or a restore changes it. `write` maintains it. */
  readonly history?: string | undefined
}

export interface Marker {
  readonly key: AggregateKey
  /** 0 if the type has never been checked. */
  readonly sequence: number
  readonly result: PassResult
}

export const isPassUnfinished = ({ sequence }: Marker): boolean => sequence % 2 === 1

export interface Markers {
  keyOf(type: string): Promise<AggregateKey>
  read(type: string): Promise<Marker>
  /** Starts or ends a pass that commands wait for. Returns false if the marker has changed since it was read. */
  advance(marker: Marker, result?: PassResult): Promise<boolean>
  /**
   * Merges the fields that `change` returns into the result, and starts over if the marker changes meanwhile. Returns false
   * without a change while a pass is unfinished.
   */
  update(type: string, change: (marker: Marker) => PassResult | undefined): Promise<boolean>
}

export function createMarkers(parts: {
  readonly registersOf: (claim: string) => Promise<readonly string[]>
  readonly load: ClaimLookup['load']
  readonly send: (aggregate: AggregateKey, command: Command) => Promise<Outcome>
  readonly wallTime: () => number
  readonly history: () => string | undefined
}): Markers {
  async function keyOf(type: string): Promise<AggregateKey> {
    const [id = ''] = await parts.registersOf(`\u0000${type}`)
    return { type: claimAggregate.type, id }
  }

  async function read(type: string): Promise<Marker> {
    const key = await keyOf(type)
    const { sequence, state } = await parts.load(key)
    return { key, sequence, result: sequence === 0 ? { code: noClaims, dueAt: 0 } : (state as PassResult) }
  }

  function write(marker: Marker, result: PassResult, isTwice: boolean): Promise<Outcome> {
    const { key, sequence } = marker
    const history = parts.history()
    // A recovery or a restore may have lost reservations, so the first write after it makes a pass due.
    const isForked = sequence > 0 && marker.result.history !== history
    const dueAt = isForked && isTwice ? sequence : result.dueAt
    const dueSinceMs = dueAt === undefined ? undefined : (result.dueSinceMs ?? parts.wallTime())
    const fields = Object.entries({ ...key, ...result, history, dueAt, dueSinceMs })
    const by = Object.fromEntries(fields.filter(([, value]) => value !== undefined))
    return parts.send(key, { type: 'Reserve', data: { by, after: sequence, isTwice } })
  }

  return {
    keyOf,
    read,
    advance: async (marker, result = {}) => (await write(marker, result, false)).type === 'accepted',
    async update(type, change) {
      for (;;) {
        const marker = await read(type)
        if (isPassUnfinished(marker)) return false
        const fields = change(marker)
        if (fields === undefined) return true
        const result = { ...marker.result, ...fields }
        const outcome = await write(marker, result, true)
        if (outcome.type !== 'rejected') return true
      }
    },
  }
}
