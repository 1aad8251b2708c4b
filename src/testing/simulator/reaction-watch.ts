// What handlers and processes did, measured against what is committed: a handler missed no event and took them in order;
// a process was told of each of its events once, and every command that it decided took effect once, or was refused once.

import { keptOutcomeType } from '../../aggregates/outcomes.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import type { AggregateKey } from '../../core/command.ts'
import type { EventEnvelope } from '../../core/event.ts'
import { type EventFilter, passesSinceRenamed } from '../../core/event-filter.ts'
import { groupOf } from '../../core/partition-of.ts'
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { isSystemType, removedEventType } from '../../core/system-types.ts'
import { type RefusedCommand, refusedType } from '../../readers/dead-letters/refused-commands.ts'
import { type AnyHandler, normalizeHandler } from '../../readers/handler/define-handler.ts'
import type { AnyProcess } from '../../readers/process/define-process.ts'
import { outputAgainId, outputEntry, outputId } from '../../readers/process/derived-id.ts'
import {
  type InstanceState,
  instanceType,
  processOf,
  type Reacted,
  unlistedType,
  type Waiting,
} from '../../readers/process/process-aggregate.ts'
import type { ParkedInput } from '../../readers/process/process-waiting.ts'
import { idempotencyKeyOf } from '../../readers/reactions/restores.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { type Canon, hasEnded } from './canon.ts'
import type { About } from './story.ts'
import type { TakenBackup } from './taken-backup.ts'

/** Timers with a longer delay are not waited for: the calendar is turned to them. */
const delayMsAwaited = 10_000

export interface ReactionWatchInit {
  readonly canon: () => Canon
  readonly handlers: readonly AnyHandler[]
  readonly processes: readonly AnyProcess[]
  readonly isGrouped: (type: string) => boolean
  readonly violated: (text: string, about: About) => void
  /** Thrown dice: the user's own code throws now and then. */
  readonly mayThrow: () => boolean
  /** No clock that is right shows a later date. */
  readonly latestDateMs: () => number
  /** What the cluster was restored from. */
  readonly restored?: Pick<TakenBackup, 'handled' | 'positions' | 'timeMs'> | undefined
}

interface DecidedCommand {
  readonly aggregate: AggregateKey
  readonly process: string
  readonly instance: string
  /** The step that decided it. */
  readonly sequence: number
  outcome: 'none' | 'executed' | 'rejected' | 'nothing'
  isRejectionTold: boolean
  isListed: boolean
  /** Of a rejected one: the last event that the aggregate had. */
  basis?: string | undefined
  /** It follows from the rejection of another one: the `basis` of that. */
  readonly because: string | undefined
}

interface OpenTimer {
  readonly setBy: number
  readonly delayMs: number
  /** By the calendar of who set it. */
  readonly dueMs: number
  /** It is set again when it fires: there is always one. */
  readonly isRepeated: boolean
}

/** One handler in one partition. */
interface Handled {
  /** Events that it wants, by id: their places in the order of the partition. */
  readonly due: Map<string, number>
  /** So many of them, from the first, were handled. Null: none, and it begins at any of them. */
  count: number | null
}

export class ReactionWatch {
  readonly #init: ReactionWatchInit
  readonly #committed = new Set<string>()
  /** By process and event: those that it was not told of yet, with their instances. */
  readonly #untold = new Map<string, { readonly process: string; readonly instance: string }>()
  readonly #told = new Set<string>()
  readonly #decided = new Map<string, DecidedCommand>()
  readonly #timers = new Map<string, OpenTimer>()
  readonly #handled = new Map<string, Handled>()
  /** By instance: the first event that it has put aside, or one that waits behind that. */
  readonly #waiting = new Map<string, ParkedInput & { readonly event: Extract<Waiting, { type: 'event' }> }>()
  /** Entries of lists that are events, and no commands. */
  readonly #asides = new Set<string>()
  /** For reports: so many commands of processes have an outcome, and timers have fired. */
  commands = 0
  fired = 0
  /** Timers that are due by then have to fire. */
  #calendarMs = 0

  constructor(init: ReactionWatchInit) {
    this.#init = init
  }

  /** The handlers as they run on one node. */
  handlers(on: string): readonly AnyHandler[] {
    return this.#init.handlers.map(handler => ({
      ...handler,
      handle: async (event, context) => {
        if (this.#init.mayThrow()) throw new Error('the simulator lets the handler throw before its effect')
        this.#sees(handler, event, { key: context.idempotencyKey, on })
        await handler.handle(event, context)
        if (this.#init.mayThrow()) throw new Error('the simulator lets the handler throw after its effect')
      },
    }))
  }

  /** The processes as they run: their code throws when the dice say so. */
  processes(): readonly AnyProcess[] {
    const { mayThrow } = this.#init
    return this.#init.processes.map(process => ({
      ...process,
      react(state: unknown, event: EventEnvelope, timer?: string) {
        if (mayThrow()) throw new Error('the simulator lets the process throw')
        return process.react(state, event, timer)
      },
    }))
  }

  /** True for a command that a step of a process has decided, to this aggregate, or to another one of its group, which may have asked it. */
  wasDecided = (aggregate: AggregateKey, commandId: string): boolean => {
    const target = this.#decided.get(commandId)?.aggregate
    if (target === undefined) return false
    const { isGrouped } = this.#init
    const isOfGroup = isGrouped(target.type) && isGrouped(aggregate.type)
    return isOfGroup
      ? groupOf(target.id) === groupOf(aggregate.id)
      : aggregateName(target) === aggregateName(aggregate)
  }

  /** The event that made another command be refused, because of which this one was sent. */
  refusedBecauseOf = (commandId: string): string | undefined => this.#decided.get(commandId)?.because

  /** The rows of one command were committed. */
  committed(rows: readonly StoredEvent[]): void {
    for (const row of rows) {
      const process = processOf(row.aggregateType)
      if (process !== undefined && (row.type === unlistedType || row.type === removedEventType)) continue
      if (process !== undefined) this.#step(process, row)
      else if (row.aggregateType === keptOutcomeType) {
        // Others are those of retries by clients.
        if (row.aggregateId === row.commandId) this.#kept(row)
      } else if (row.aggregateType === refusedType) this.#listed(row)
      else if (!isSystemType(row.aggregateType))
        for (const part of this.#init.canon().toCurrent(row)) this.#happened(part)
    }
    const [first] = rows
    if (first === undefined || isSystemType(first.aggregateType)) return
    const decided = this.#decided.get(first.commandId)
    // Of one command to a group, several aggregates have events. That none of them has it twice is seen where entries are.
    if (decided !== undefined && decided.outcome !== 'executed') this.#ends(decided, 'executed', first)
  }

  /** Events that handlers have handled, by handler and partition. */
  handledCounts(): ReadonlyMap<string, number> {
    return new Map([...this.#handled].flatMap(([key, { count }]) => (count === null ? [] : [[key, count]])))
  }

  /** Events that are due to handlers which go through this partition in order, as `handledCounts` names them. */
  dueCounts(partition: number): ReadonlyMap<string, number> {
    const isMeant = (key: string): boolean => key.endsWith(` of partition ${partition}`)
    return new Map([...this.#handled].flatMap(([key, { due }]) => (isMeant(key) ? [[key, due.size]] : [])))
  }

  /** The date of the next timer that is not waited for yet; null when there is none. */
  nextDate(): number | null {
    const dates = [...this.#timers.values()].map(({ dueMs }) => dueMs)
    return dates.length === 0 ? null : Math.min(...dates)
  }

  /** It is this date now, at least, on every node. */
  turnedTo(dateMs: number): void {
    this.#calendarMs = dateMs
  }

  /** Who still needs this event, or this step of an instance, in words; null when nobody does. */
  whoLacks(stored: StoredEvent): string | null {
    const { aggregateType: type, aggregateId: id, partition } = stored
    if (processOf(type) !== undefined) {
      const [open] =
        [...this.#decided].find(
          ([, one]) =>
            one.outcome === 'none' &&
            !this.#isRefusedForEver(one) &&
            instanceType(one.process) === type &&
            one.instance === id,
        ) ?? []
      return open === undefined ? null : `command ${open} has no outcome`
    }
    for (const row of this.#init.canon().toCurrent(stored)) {
      const event = eventIdOf(row)
      for (const handler of this.#init.handlers.filter(one => this.#wants(one, row))) {
        const { due, count } = this.#handledBy(handler, partition, { type, id })
        if (count !== null && count <= (due.get(event) ?? 0))
          return `handler ${handler.name} has not handled ${event}`
      }
      for (const { name } of this.#init.processes) {
        const untold = this.#untold.get(`${name} ${event}`)
        if (untold !== undefined && !this.#hasEnded(name, untold.instance))
          return `process ${name} was not told of ${event}`
      }
    }
    return null
  }

  /** The first thing that is not done yet, or null. */
  missing(): string | null {
    for (const [key, { process, instance }] of this.#untold) {
      if (!this.#hasEnded(process, instance)) return `process ${process} was not told of an event: ${key}`
    }
    for (const [id, command] of this.#decided) {
      const { outcome, isRejectionTold, isListed, process, instance, sequence } = command
      if (outcome === 'none' && !this.#isRefusedForEver(command))
        return `command ${id} of process ${process} has no outcome`
      if (outcome !== 'rejected') continue
      if (!isRejectionTold && !this.#hasEnded(process, instance, sequence))
        return `process ${process} was not told that command ${id} is rejected`
      const definition = this.#init.processes.find(({ name }) => name === process)
      if (definition?.rejected === undefined && !isListed)
        return `command ${id} of process ${process} is rejected, and not on its list`
    }
    for (const [key, { delayMs, dueMs, isRepeated }] of this.#timers) {
      // A clock that was far ahead has set it for a later day.
      const isSoon = delayMs <= delayMsAwaited && dueMs <= this.#init.latestDateMs()
      if ((isSoon && !isRepeated) || dueMs <= this.#calendarMs) return `timer ${key} has not fired`
    }
    for (const [key, { due, count }] of this.#handled) {
      if (count !== null && count < due.size)
        return `handler ${key} has handled ${count} events of ${due.size}`
    }
    return null
  }

  /** A user's event. */
  #happened(row: StoredEvent): void {
    const event = toEventEnvelope(row)
    this.#committed.add(event.id)
    for (const process of this.#init.processes) {
      if (!this.#wants(process, row) || process.startFrom !== 'beginning') continue
      const instance = process.correlate(event)
      if (instance !== null)
        this.#untold.set(`${process.name} ${event.id}`, { process: process.name, instance })
    }
    for (const handler of this.#init.handlers) {
      if (!this.#wants(handler, row)) continue
      const handled = this.#handledBy(handler, row.partition, event.aggregate)
      handled.due.set(event.id, handled.due.size)
    }
  }

  #wants({ filter = {} }: { readonly filter?: EventFilter }, row: StoredEvent): boolean {
    return passesSinceRenamed(filter, row, this.#init.canon().renamed)
  }

  /** What comes in order: the events of a partition, or, where some may be put aside, those of an aggregate. */
  #handledBy(handler: AnyHandler, partition: number, { type, id }: AggregateKey): Handled {
    const of = handler.onError === 'park' ? aggregateName({ type, id }) : `partition ${partition}`
    const key = `${handler.name} of ${of}`
    const known = this.#handled.get(key)
    if (known !== undefined) return known
    const before = this.#init.restored?.handled.get(key)
    const count = before ?? (normalizeHandler(handler).startFrom === 'beginning' ? 0 : null)
    const handled = { due: new Map<string, number>(), count }
    this.#handled.set(key, handled)
    return handled
  }

  #sees(handler: AnyHandler, event: EventEnvelope, { key, on }: { key: string; on: string }): void {
    const { partition, index } = event.position
    const { restored } = this.#init
    const isNew = restored !== undefined && index > (restored.positions.get(partition) ?? 0)
    const handled = this.#handledBy(handler, partition, event.aggregate)
    const place = handled.due.get(event.id)
    const complain = (what: string): void =>
      this.#init.violated(`handler ${handler.name} on ${on} ${what}`, { partition })
    if (place === undefined) complain(`got ${event.id}, which it does not want or which is not committed`)
    else if (handled.count !== null && place > handled.count)
      complain(`got ${event.id}, its event number ${place + 1}, after ${handled.count} of them`)
    else handled.count = Math.max(handled.count ?? 0, place + 1)
    if (key !== idempotencyKeyOf(`${handler.name}`, event.id, isNew ? restored.timeMs : undefined))
      complain(`got the key ${key} with ${event.id}`)
  }

  #step(process: string, row: StoredEvent): void {
    const { aggregateId: instance, sequence } = row
    const reacted = JSON.parse(row.data) as Reacted
    const { input, waits, next } = reacted
    const about = { partition: row.partition, aggregate: `${row.aggregateType}/${instance}` }
    const complain = (text: string): void => this.#init.violated(`process ${process}: ${text}`, about)
    const key = `${process}/${instance}`
    const first = this.#waiting.get(key)
    if (waits !== undefined) {
      if (first === undefined && waits.type === 'event')
        this.#waiting.set(key, { process, instance, step: sequence, event: waits })
      this.#asides.add(`${process} ${outputEntry(instance, { sequence, ordinal: 0 })}`)
      return
    }
    if (first !== undefined && next === undefined)
      complain(`${instance} was told of a ${input.type}, though one that was put aside comes first`)
    if (next === null || next === undefined) this.#waiting.delete(key)
    else if (next.type === 'event')
      this.#waiting.set(key, { process, instance, step: next.step, event: next })
    if (input.type === 'none') return
    if (input.type === 'event') {
      const toldKey = `${process} ${input.id}`
      if (this.#told.has(toldKey)) complain(`it was told twice of ${input.id}`)
      if (!this.#committed.has(input.id)) complain(`it was told of ${input.id}, which is not committed`)
      this.#told.add(toldKey)
      this.#untold.delete(toldKey)
    } else if (input.type === 'rejection') {
      const decided = this.#decided.get(input.commandId)
      if (decided === undefined || !this.#isRejected(decided))
        complain(`it was told that ${input.commandId} is rejected, which is ${decided?.outcome}`)
      else if (decided.isRejectionTold) complain(`it was told twice that ${input.commandId} is rejected`)
      else decided.isRejectionTold = true
    } else {
      const open = this.#timers.get(timerOf(process, instance, input.name))
      if (open?.setBy !== input.setBy) complain(`timer ${input.name} of ${instance} fired, which was not set`)
      this.fired += 1
      this.#timers.delete(timerOf(process, instance, input.name))
    }
    for (const name of reacted.cancelled ?? []) this.#timers.delete(timerOf(process, instance, name))
    for (const { name, delayMs, every } of reacted.timers ?? [])
      this.#timers.set(timerOf(process, instance, name), {
        setBy: sequence,
        delayMs,
        dueMs: row.timeMs + delayMs,
        isRepeated: every !== undefined,
      })
    const because = input.type === 'rejection' ? this.#decided.get(input.commandId)?.basis : undefined
    for (const [ordinal, { aggregate }] of (reacted.sends ?? []).entries()) {
      const id = outputId(process, instance, { sequence, ordinal })
      const nothingYet = { outcome: 'none', isRejectionTold: false, isListed: false } as const
      this.#decided.set(id, { aggregate, process, instance, sequence, because, ...nothingYet })
    }
  }

  #kept(row: StoredEvent): void {
    const decided = this.#decided.get(row.commandId)
    if (decided === undefined) {
      this.#init.violated(`an outcome of ${row.commandId} is kept, which no process decided`, row)
      return
    }
    const last = this.#init.canon().aggregate(decided.aggregate)?.events.at(-1)
    decided.basis = last && eventIdOf(last)
    this.#ends(decided, row.type === 'Rejected' ? 'rejected' : 'nothing', row)
  }

  /** A command that was refused waits for people. */
  #listed(row: StoredEvent): void {
    const { entry } = JSON.parse(row.data) as RefusedCommand
    if (this.#asides.has(`${row.aggregateId} ${entry}`)) return
    const decided = this.#decided.get(outputAgainId(entry, row.aggregateId, 1))
    if (decided === undefined || !this.#isRejected(decided))
      this.#init.violated(
        `${entry} of process ${row.aggregateId} is listed, which is ${decided?.outcome}`,
        row,
      )
    else decided.isListed = true
  }

  #ends(decided: DecidedCommand, outcome: DecidedCommand['outcome'], row: StoredEvent): void {
    if (decided.outcome !== 'none') {
      const text = `command ${row.commandId} of process ${decided.process} was ${decided.outcome}, and then ${outcome}`
      this.#init.violated(text, { partition: row.partition, aggregate: aggregateName(decided.aggregate) })
    }
    decided.outcome = outcome
    this.commands += 1
  }

  /** Of a command to an aggregate that has ended no outcome is kept. */
  #isRefusedForEver({ outcome, aggregate }: DecidedCommand): boolean {
    return outcome === 'none' && hasEnded(this.#init.canon().aggregate(aggregate))
  }

  #isRejected(decided: DecidedCommand): boolean {
    return decided.outcome === 'rejected' || this.#isRefusedForEver(decided)
  }

  /** It has, or has started again after the step `sequence`. */
  #hasEnded(process: string, id: string, sequence = Number.POSITIVE_INFINITY): boolean {
    const history = this.#init.canon().aggregate({ type: instanceType(process), id })
    const state = history?.states.at(-1) as InstanceState | undefined
    return hasEnded(history) || state?.ended === true || sequence < (state?.restartedBy ?? 0)
  }
}

const timerOf = (process: string, instance: string, name: string): string =>
  `${name} of ${process}/${instance}`
