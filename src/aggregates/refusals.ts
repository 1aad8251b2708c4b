// Remembers why each aggregate's last few commands were refused, in the memory of the deciding node, for diagnostics.
// The node periodically persists the newest refusals so that they survive a restart.
import { LRUCache } from 'lru-cache'
import type { AggregateKey, CommandEnvelope } from '../core/aggregate/command.ts'
import { type GroupCall, showChain } from '../core/aggregate/group-calls.ts'
import { type Outcome, reasonNotKept } from '../core/aggregate/outcome.ts'
import { isSystemType } from '../core/aggregate/system-types.ts'
import type { Clock } from '../core/clock.ts'
import { isGlynError } from '../core/errors.ts'
import { actorName } from './aggregate-actor.ts'
import type { AggregateBindings } from './aggregate-code.ts'
import { createIsPersonal } from './personal-reasons.ts'

/** A command that its aggregate or its schema refused. */
export interface Refusal {
  /** When the command was refused, in ISO 8601. @format date-time */
  readonly time: string
  readonly commandId: string
  /** The command's type. */
  readonly command: string
  /** A domain rejection code, or an error code from docs/reference/errors.md. */
  readonly code: string
  /**
   * The reason. If the command has used an aggregate with a `subject`, it is a placeholder, because the text could not be
   * erased with the person's data.
   */
  readonly message: string
}

export interface Refusals {
  /**
   * Records the reason if the command was refused. Retryable errors are not refusals. `otherTypes` are the types of the group
   * members that the decision has used. Without them, as for a replayed outcome, it may have used any. `calls` are its inner
   * commands. Those that were rejected count as refusals of their own aggregates, even if the whole command is accepted.
   */
  note(
    envelope: CommandEnvelope,
    result: Outcome | { readonly error: unknown },
    otherTypes?: Iterable<string>,
    calls?: readonly GroupCall[],
  ): void
  /** Returns the time since which this node has dropped none of the aggregate's refusals, in ISO 8601. */
  since(aggregate: AggregateKey): string
  /** Returns the aggregate's refusals, newest first. */
  of(aggregate: AggregateKey): readonly Refusal[]
  /** Drops the refusals after an erasure, because even command ids may reveal personal data. */
  forget(aggregates: readonly AggregateKey[]): void
  /**
   * Serialises the newest refusals, except those of aggregates with a `subject`. Returns null if nothing changed since
   * the last call.
   */
  serialize(): string | null
  /** Restores what `serialize` returned before a restart. */
  recall(text: string): void
}

/** The refusals of one aggregate. They are never persisted if `isPersonal` is set. */
interface Remembered {
  readonly refusals: readonly Refusal[]
  readonly isPersonal: boolean
}

const aggregatesMax = 1000
/** The limit per aggregate. */
const keptMax = 5
/** One command must not displace the refusals of all others. */
const innerPerCommandMax = 20
const messageCharactersMax = 1000
/** The persisted form is kept small, because every change rewrites it. */
const writtenAggregatesMax = 200
const writtenCharactersMax = 300

export function createRefusals(init: {
  readonly clock: Pick<Clock, 'wallTime'>
  readonly aggregates: Pick<AggregateBindings, 'get' | 'keys'>
}): Refusals {
  const { clock } = init
  const isPersonalType = createIsPersonal(init.aggregates)
  /** Only some refusals survive a restart. */
  let sinceMs = clock.wallTime()
  const known = new LRUCache<string, Remembered>({
    max: aggregatesMax,
    dispose({ refusals: [newest] }, _name, reason) {
      if (reason === 'evict' && newest !== undefined) sinceMs = Math.max(sinceMs, Date.parse(newest.time))
    },
  })
  let hasChanged = false

  function add(aggregate: AggregateKey, found: Omit<Refusal, 'time'>, isPersonal: boolean): void {
    const time = new Date(clock.wallTime()).toISOString()
    const message = isPersonal ? reasonNotKept : beginningOf(found.message)
    const name = actorName(aggregate)
    // A caller may send the same command several times.
    const before = known.get(name)
    const others = (before?.refusals ?? []).filter(refusal => refusal.commandId !== found.commandId)
    known.set(name, {
      refusals: [{ time, ...found, message }, ...others].slice(0, keptMax),
      isPersonal: isPersonal || before?.isPersonal === true,
    })
    hasChanged ||= !isPersonal
  }

  return {
    note({ aggregate, commandId, command }, result, otherTypes, calls = []) {
      const why = reasonOf(result)
      const rejected = calls.filter(({ rejection }) => rejection !== undefined)
      if ((why === null && rejected.length === 0) || isSystemType(aggregate.type)) return
      const isPersonal =
        isPersonalType(aggregate.type, { withGroup: otherTypes === undefined }) ||
        [...(otherTypes ?? [])].some(type => isPersonalType(type))
      /** A rejection passes from the call that made it to each caller that did not merely try. */
      function originOf(call: GroupCall): GroupCall {
        const inner = rejected.find(({ caller, isTried }) => caller === call && !isTried)
        return inner === undefined ? call : originOf(inner)
      }
      for (const call of rejected.slice(-innerPerCommandMax)) {
        const { code = '', message = '' } = call.rejection ?? {}
        const text = `${message} (in ${showChain(originOf(call))})`
        add(call.aggregate, { commandId, command: call.command, code, message: text }, isPersonal)
      }
      if (why === null) return
      const passed = rejected.find(isPassedToSender)
      const message =
        passed === undefined ? why.message : `${why.message} (in ${showChain(originOf(passed))})`
      add(aggregate, { commandId, command: command.type, code: why.code, message }, isPersonal)
    },
    of: aggregate => known.get(actorName(aggregate))?.refusals ?? [],
    since(aggregate) {
      const oldest = known.peek(actorName(aggregate))?.refusals[keptMax - 1]
      return new Date(Math.max(sinceMs, oldest === undefined ? 0 : Date.parse(oldest.time))).toISOString()
    },
    forget(aggregates) {
      // This also removes refusals that were persisted before the type had a `subject`.
      for (const aggregate of aggregates) hasChanged = known.delete(actorName(aggregate)) || hasChanged
    },
    serialize() {
      if (!hasChanged) return null
      hasChanged = false
      // The newest come first.
      const written = [...known.entries()]
        .filter(([, { isPersonal }]) => !isPersonal)
        .slice(0, writtenAggregatesMax)
        .map(([name, { refusals }]) => [name, refusals.map(shorten)])
      return JSON.stringify(written)
    },
    recall(text) {
      const written = JSON.parse(text) as readonly (readonly [string, readonly Refusal[]])[]
      for (const [name, refusals] of written.toReversed())
        if (!known.has(name)) known.set(name, { refusals, isPersonal: false })
    },
  }
}

/** Returns a copy, because a slice would keep the whole message in memory. */
const beginningOf = (message: string): string =>
  Buffer.from(message.slice(0, messageCharactersMax)).toString()

const isPassedToSender = ({ caller, isTried }: GroupCall): boolean => !isTried && caller?.caller === undefined

const shorten = (refusal: Refusal): Refusal => ({
  ...refusal,
  message: refusal.message.slice(0, writtenCharactersMax),
})

function reasonOf(
  result: Parameters<Refusals['note']>[1],
): { readonly code: string; readonly message: string } | null {
  if (!('error' in result)) return result.type === 'rejected' ? result : null
  const { error } = result
  return isGlynError(error) && !error.retryable ? error : null
}
