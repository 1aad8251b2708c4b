// Checks handlers and process managers against the committed log. A handler receives all events in order. A process
// manager receives each of its events once, and each of its commands is executed or rejected exactly once.

import { keptOutcomeType } from '../../../aggregates/outcomes.ts'
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { isSystemType, removedEventType } from '../../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { type EventFilter, passesSinceRenamed } from '../../../core/events/event-filter.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { type RefusedCommand, refusedType } from '../../../readers/dead-letters/refused-commands.ts'
import { type AnyHandler, normalizeHandler } from '../../../readers/handler/define-handler.ts'
import type { ProcessMigration, ProcessMigrations } from '../../../readers/process/define-migrations.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { outputAgainId, outputEntry, outputId } from '../../../readers/process/derived-id.ts'
import {
  type InstanceState,
  instanceType,
  processOf,
  type Reacted,
  unlistedType,
  type Waiting,
} from '../../../readers/process/process-aggregate.ts'
import type { ParkedInput } from '../../../readers/process/process-waiting.ts'
import { idempotencyKeyOf } from '../../../readers/reactions/restores.ts'
import { toEventEnvelope } from '../../../store/event-envelope.ts'
import type { ActivityWatch } from '../activities/activity-watch.ts'
import type { TakenBackup } from '../phases/taken-backup.ts'
import type { TraceSubject } from '../trace.ts'
import { type CommitOracle, hasEnded } from './commit-oracle.ts'
import type { Deadline, DeadlineWatch } from './deadline-watch.ts'
import type { InputOrderWatch } from './input-order-watch.ts'

/** The simulation does not wait for timers with a longer delay. It moves the wall clocks forward instead. */
const delayMsAwaited = 10_000

export interface ReactionWatchInit {
  readonly oracle: () => CommitOracle
  readonly handlers: readonly AnyHandler[]
  /** Activities have their own checks, and their commands and their unfinished work count here too. */
  readonly activities: Pick<ActivityWatch, 'commands' | 'committed' | 'missing' | 'findBlocker'>
  readonly processes: readonly AnyProcess[]
  readonly deadlines: DeadlineWatch
  readonly groupKeyOf: (aggregate: AggregateKey) => string | undefined
  readonly order: InputOrderWatch
  readonly violated: (text: string, about: TraceSubject) => void
  /** Decides at random whether to inject an error into application code. */
  readonly mayThrow: () => boolean
  /** The latest time that a correct clock can show. */
  readonly latestDateMs: () => number
  /** The backup that the cluster was restored from. */
  readonly restored?: Pick<TakenBackup, 'handled' | 'positions' | 'timeMs'> | undefined
}

interface DecidedCommand {
  readonly aggregate: AggregateKey
  readonly process: string
  readonly instance: string
  /** The step that produced the command. */
  readonly sequence: number
  outcome: 'none' | 'executed' | 'rejected' | 'nothing'
  isRejectionDelivered: boolean
  isListed: boolean
  /** The code of its rejection. */
  code?: string | undefined
  /** For a rejected command, the last event of the target aggregate. */
  basis?: string | undefined
  /** If the command reacts to the rejection of another one, the `basis` of that command. */
  readonly because: string | undefined
}

interface OpenTimer {
  readonly setBy: number
  readonly delayMs: number
  /** The due time, by the wall clock of the node that set the timer. */
  readonly dueMs: number
  /** A recurring timer is set again when it fires, so it is always open. */
  readonly isRepeated: boolean
  readonly deadline: Deadline
}

/** The progress of one handler in one partition. */
interface Handled {
  /** The index of each matching event in partition order, by event id. */
  readonly due: Map<string, number>
  /** The length of the handled prefix. Null if the handler has handled nothing and may start at any event. */
  count: number | null
}

export class ReactionWatch {
  readonly #init: ReactionWatchInit
  readonly #committed = new Set<string>()
  /** The events that a process manager has not received yet, with their instances, by process and event. */
  readonly #undelivered = new Map<string, { readonly process: string; readonly instance: string }>()
  readonly #delivered = new Set<string>()
  readonly #decided = new Map<string, DecidedCommand>()
  readonly #timers = new Map<string, OpenTimer>()
  readonly #handled = new Map<string, Handled>()
  /** By instance, the first parked event, or an event that waits behind it. */
  readonly #waiting = new Map<string, ParkedInput & { readonly event: Extract<Waiting, { type: 'event' }> }>()
  /** The dead-letter entries that are parked events rather than refused commands. */
  readonly #parkedEntries = new Set<string>()
  /** The numbers of finished process commands and of fired timers, for the report. */
  commands = 0
  fired = 0
  /** Timers that are due by this time must fire. */
  #calendarMs = 0

  constructor(init: ReactionWatchInit) {
    this.#init = init
  }

  /** Returns the handlers for one node, wrapped with checks and injected errors. */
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

  /** Returns the process managers of a release, wrapped with injected errors. */
  processes(release: readonly AnyProcess[]): readonly AnyProcess[] {
    const { mayThrow } = this.#init
    const flaky = (migration: ProcessMigration): ProcessMigration => ({
      ...migration,
      state(old, instance) {
        if (mayThrow()) throw new Error('the simulator lets the migration throw')
        return migration.state === undefined ? old : migration.state(old, instance)
      },
    })
    return release.map(process => ({
      ...process,
      ...(process.migrations && {
        migrations: process.migrations.map(
          flaky,
        ) as readonly ProcessMigration[] as ProcessMigrations<unknown>,
      }),
      react(...input: Parameters<AnyProcess['react']>) {
        if (mayThrow()) throw new Error('the simulator lets the process throw')
        return process.react(...input)
      },
    }))
  }

  /**
   * True if a process manager or an activity sent this command to this aggregate, or to another one in its group, which may have
   * forwarded it.
   */
  wasDecided = (aggregate: AggregateKey, commandId: string): boolean => {
    const target = this.#commandOf(commandId)?.aggregate
    if (target === undefined) return false
    const group = this.#init.groupKeyOf(target)
    if (group === undefined) return aggregateName(target) === aggregateName(aggregate)
    return group === this.#init.groupKeyOf(aggregate)
  }

  /** If this command reacts to a rejection, returns the event that caused the rejection. */
  refusedBecauseOf = (commandId: string): string | undefined => this.#commandOf(commandId)?.because

  /** The rows of one command were committed. */
  committed(rows: readonly StoredEvent[]): void {
    if (this.#init.activities.committed(rows)) return
    for (const row of rows) {
      const process = processOf(row.aggregateType)
      if (process !== undefined && (row.type === unlistedType || row.type === removedEventType)) continue
      if (process !== undefined) this.#step(process, row)
      else if (row.aggregateType === keptOutcomeType) {
        // The other stored outcomes belong to retries by clients.
        if (row.aggregateId === row.commandId) this.#kept(row)
      } else if (row.aggregateType === refusedType) this.#listed(row)
      else if (!isSystemType(row.aggregateType))
        for (const part of this.#init.oracle().toCurrent(row)) this.#happened(part)
    }
    const [first] = rows
    if (first === undefined || isSystemType(first.aggregateType)) return
    const decided = this.#decided.get(first.commandId)
    // One command to a group can produce events in several aggregates. The oracle checks each of them for duplicates.
    if (decided !== undefined && decided.outcome !== 'executed') this.#ends(decided, 'executed', first)
  }

  /** Records that an operator is dropping a parked event, which its instance then need not receive. */
  dropped(process: string, eventId: string): void {
    this.#undelivered.delete(`${process} ${eventId}`)
  }

  /** Returns the number of handled events, by handler and partition. */
  handledCounts(): ReadonlyMap<string, number> {
    return new Map([...this.#handled].flatMap(([key, { count }]) => (count === null ? [] : [[key, count]])))
  }

  /** Returns the number of events that each handler must handle in this partition, with the keys of `handledCounts`. */
  dueCounts(partition: number): ReadonlyMap<string, number> {
    const isInPartition = (key: string): boolean => key.endsWith(` of partition ${partition}`)
    return new Map(
      [...this.#handled].flatMap(([key, { due }]) => (isInPartition(key) ? [[key, due.size]] : [])),
    )
  }

  /** Returns the earliest due time of the open timers, or null if there is none. */
  nextDate(): number | null {
    const dates = [...this.#timers.values()].map(({ dueMs }) => dueMs)
    return dates.length === 0 ? null : Math.min(...dates)
  }

  /** Records that the wall clock of every node has reached this time. */
  turnedTo(dateMs: number): void {
    this.#calendarMs = dateMs
  }

  /** Describes a reaction that still needs this event or process step, or returns null. */
  findBlocker(stored: StoredEvent): string | null {
    const { aggregateType: type, aggregateId: id, partition } = stored
    const ofActivity = this.#init.activities.findBlocker(stored)
    if (ofActivity !== null) return ofActivity
    if (processOf(type) !== undefined) {
      const [open] =
        [...this.#decided].find(
          ([, one]) =>
            one.outcome === 'none' &&
            !this.#isRefusedPermanently(one) &&
            instanceType(one.process) === type &&
            one.instance === id,
        ) ?? []
      return open === undefined ? null : `command ${open} has no outcome`
    }
    for (const row of this.#init.oracle().toCurrent(stored)) {
      const event = eventIdOf(row)
      for (const handler of this.#init.handlers.filter(one => this.#wants(one, row))) {
        const { due, count } = this.#handledBy(handler, partition, { type, id })
        if (count !== null && count <= (due.get(event) ?? 0))
          return `handler ${handler.name} has not handled ${event}`
      }
      for (const { name } of this.#init.processes) {
        const undelivered = this.#undelivered.get(`${name} ${event}`)
        if (undelivered !== undefined && !this.#hasEnded(name, undelivered.instance))
          return `process ${name} did not receive ${event}`
      }
    }
    return null
  }

  /** Describes the first unfinished reaction, or returns null. */
  missing(): string | null {
    for (const [key, { process, instance }] of this.#undelivered) {
      if (!this.#hasEnded(process, instance)) return `process ${process} did not receive an event: ${key}`
    }
    for (const [id, command] of this.#decided) {
      const { outcome, isRejectionDelivered, isListed, process, instance, sequence } = command
      if (outcome === 'none' && !this.#isRefusedPermanently(command))
        return `command ${id} of process ${process} has no outcome`
      if (outcome !== 'rejected') continue
      if (!isRejectionDelivered && !this.#hasEnded(process, instance, sequence))
        return `process ${process} did not receive the rejection of command ${id}`
      const definition = this.#init.processes.find(({ name }) => name === process)
      if (!isRejectionDelivered && definition?.harmlessAfterEnd?.rejections?.includes(command.code ?? ''))
        continue
      if ((definition?.rejected === undefined || !isRejectionDelivered) && !isListed)
        return `command ${id} of process ${process} is rejected, and not on its list`
    }
    for (const [key, { delayMs, dueMs, isRepeated }] of this.#timers) {
      // A clock that was far ahead may have set the timer for a much later date.
      const isSoon = delayMs <= delayMsAwaited && dueMs <= this.#init.latestDateMs()
      if ((isSoon && !isRepeated) || dueMs <= this.#calendarMs) return `timer ${key} has not fired`
    }
    for (const [key, { due, count }] of this.#handled) {
      if (count !== null && count < due.size)
        return `handler ${key} has handled ${count} events of ${due.size}`
    }
    return this.#init.activities.missing()
  }

  #commandOf(commandId: string): Pick<DecidedCommand, 'aggregate' | 'because'> | undefined {
    return this.#decided.get(commandId) ?? this.#init.activities.commands.get(commandId)
  }

  /** Records an application event. */
  #happened(row: StoredEvent): void {
    const event = toEventEnvelope(row)
    this.#committed.add(event.id)
    this.#init.deadlines.stored(event.id)
    this.#init.order.stored(event.id, row)
    for (const process of this.#init.processes) {
      if (!this.#wants(process, row) || process.startFrom !== 'beginning') continue
      const instance = process.correlate(event)
      if (instance !== null)
        this.#undelivered.set(`${process.name} ${event.id}`, { process: process.name, instance })
    }
    for (const handler of this.#init.handlers) {
      if (!this.#wants(handler, row)) continue
      const handled = this.#handledBy(handler, row.partition, event.aggregate)
      handled.due.set(event.id, handled.due.size)
    }
  }

  #wants({ filter = {} }: { readonly filter?: EventFilter }, row: StoredEvent): boolean {
    return passesSinceRenamed(filter, row, this.#init.oracle().renamed)
  }

  /** Progress is tracked per partition, or per aggregate if the handler may park events or runs concurrently. */
  #handledBy(handler: AnyHandler, partition: number, { type, id }: AggregateKey): Handled {
    const isPerAggregate = handler.onError === 'park' || handler.concurrency !== undefined
    const of = isPerAggregate ? aggregateName({ type, id }) : `partition ${partition}`
    const key = `${handler.name} of ${of}`
    return this.#handled.getOrInsertComputed(key, () => {
      const before = this.#init.restored?.handled.get(key)
      const count = before ?? (normalizeHandler(handler).startFrom === 'beginning' ? 0 : null)
      return { due: new Map<string, number>(), count }
    })
  }

  #sees(handler: AnyHandler, event: EventEnvelope, { key, on }: { key: string; on: string }): void {
    const { partition, index } = event.position
    const { restored } = this.#init
    const isNew = restored !== undefined && index > (restored.positions.get(partition) ?? 0)
    const handled = this.#handledBy(handler, partition, event.aggregate)
    const ordinal = handled.due.get(event.id)
    const report = (what: string): void =>
      this.#init.violated(`handler ${handler.name} on ${on} ${what}`, { partition })
    if (ordinal === undefined) report(`got ${event.id}, which it does not want or which is not committed`)
    else if (handled.count !== null && ordinal > handled.count)
      report(`got ${event.id}, its event number ${ordinal + 1}, after ${handled.count} of them`)
    else handled.count = Math.max(handled.count ?? 0, ordinal + 1)
    if (key !== idempotencyKeyOf(`${handler.name}`, event.id, isNew ? restored.timeMs : undefined))
      report(`got the key ${key} with ${event.id}`)
  }

  #step(process: string, row: StoredEvent): void {
    const { aggregateId: instance, sequence } = row
    const reacted = JSON.parse(row.data) as Reacted
    const { input, waits, next } = reacted
    const about = { partition: row.partition, aggregate: `${row.aggregateType}/${instance}` }
    const report = (text: string): void => this.#init.violated(`process ${process}: ${text}`, about)
    const key = `${process}/${instance}`
    const first = this.#waiting.get(key)
    const { deadlines, order } = this.#init
    const checkInOrder = (eventId: string): void => {
      const text = order.findOvertaking(process, instance, eventId)
      if (text !== undefined) report(text)
    }
    if (input.type === 'event') {
      checkInOrder(input.id)
      order.arrived(row, process, input.id)
    } else if (input.type === 'rejection') order.arrived(row, process, input.commandId)
    if (waits !== undefined) {
      if (first === undefined && waits.type === 'event')
        this.#waiting.set(key, { process, instance, step: sequence, event: waits })
      this.#parkedEntries.add(`${process} ${outputEntry(instance, { sequence, ordinal: 0 })}`)
      return
    }
    if (input.type === 'migration') {
      this.#migrated(process, instance, reacted)
      this.#setTimers(process, row, reacted)
      return
    }
    if (first !== undefined && next === undefined)
      report(`${instance} received a ${input.type}, though a parked input comes first`)
    if (next === null || next === undefined) this.#waiting.delete(key)
    else if (next.type === 'event')
      this.#waiting.set(key, { process, instance, step: next.step, event: next })
    if (input.type === 'none') return
    const checkNotOvertaken = (eventId: string): void => {
      const text = deadlines.findOvertaking(key, eventId)
      if (text !== undefined) report(text)
      checkInOrder(eventId)
    }
    if (input.type === 'event') {
      const deliveryKey = `${process} ${input.id}`
      if (this.#delivered.has(deliveryKey)) report(`it received ${input.id} twice`)
      if (!this.#committed.has(input.id)) report(`it received ${input.id}, which is not committed`)
      checkNotOvertaken(input.id)
      this.#delivered.add(deliveryKey)
      this.#undelivered.delete(deliveryKey)
    } else if (input.type === 'rejection') {
      const decided = this.#decided.get(input.commandId)
      if (decided === undefined || !this.#isRejected(decided))
        report(`it received a rejection of ${input.commandId}, whose outcome is ${decided?.outcome}`)
      else if (decided.isRejectionDelivered) report(`it received the rejection of ${input.commandId} twice`)
      else decided.isRejectionDelivered = true
    } else if (input.type === 'timer') {
      const open = this.#timers.get(timerOf(process, instance, input.name))
      if (open?.setBy !== input.setBy) report(`timer ${input.name} of ${instance} fired, which was not set`)
      else deadlines.fired(key, open.deadline)
      this.fired += 1
      this.#timers.delete(timerOf(process, instance, input.name))
    }
    // An ended instance stores no step for the events that still arrive.
    if (reacted.ended === true)
      for (const [deliveryKey, one] of this.#undelivered)
        if (one.process === process && one.instance === instance)
          checkNotOvertaken(deliveryKey.slice(process.length + 1))
    for (const name of reacted.cancelled ?? []) this.#timers.delete(timerOf(process, instance, name))
    this.#setTimers(process, row, reacted)
    const because = input.type === 'rejection' ? this.#decided.get(input.commandId)?.basis : undefined
    for (const [ordinal, { aggregate, mark }] of (reacted.sends ?? []).entries()) {
      const id = outputId(process, instance, { sequence, ordinal, mark })
      const nothingYet = { outcome: 'none', isRejectionDelivered: false, isListed: false } as const
      this.#decided.set(id, { aggregate, process, instance, sequence, because, ...nothingYet })
    }
  }

  #setTimers(process: string, row: StoredEvent, reacted: Reacted): void {
    for (const timer of reacted.timers ?? []) {
      const { name, delayMs, every } = timer
      const earlier = this.#timers.get(timerOf(process, row.aggregateId, name))
      this.#timers.set(timerOf(process, row.aggregateId, name), {
        setBy: row.sequence,
        delayMs,
        dueMs: row.timeMs + delayMs,
        isRepeated: every !== undefined,
        deadline: this.#init.deadlines.deadlineOf(timer, row.timeMs, earlier?.deadline),
      })
    }
  }

  /** A renamed timer stays open under its new name, with its due time. */
  #migrated(process: string, instance: string, { cancelled = [], changed = [] }: Reacted): void {
    const keyOf = (name: string): string => timerOf(process, instance, name)
    const moved = changed.map(({ from, name }) => ({ name, open: this.#timers.get(keyOf(from)) }))
    for (const name of [...cancelled, ...changed.map(({ from }) => from)]) this.#timers.delete(keyOf(name))
    for (const { name, open } of moved) if (open !== undefined) this.#timers.set(keyOf(name), open)
  }

  #kept(row: StoredEvent): void {
    const decided = this.#decided.get(row.commandId)
    if (decided === undefined) {
      this.#init.violated(`an outcome of ${row.commandId} is kept, which no process decided`, row)
      return
    }
    const last = this.#init.oracle().aggregate(decided.aggregate)?.events.at(-1)
    decided.basis = last && eventIdOf(last)
    decided.code = (JSON.parse(row.data) as { readonly code?: string } | null)?.code
    this.#init.order.stored(row.commandId, row)
    this.#ends(decided, row.type === 'Rejected' ? 'rejected' : 'nothing', row)
  }

  /** Records that a refused command was listed for an operator. */
  #listed(row: StoredEvent): void {
    const { entry } = JSON.parse(row.data) as RefusedCommand
    if (this.#parkedEntries.has(`${row.aggregateId} ${entry}`)) return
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

  /** No outcome is stored for a command to an aggregate that has ended. */
  #isRefusedPermanently({ outcome, aggregate }: DecidedCommand): boolean {
    return outcome === 'none' && hasEnded(this.#init.oracle().aggregate(aggregate))
  }

  #isRejected(decided: DecidedCommand): boolean {
    return decided.outcome === 'rejected' || this.#isRefusedPermanently(decided)
  }

  /** True if the instance has ended, or has restarted after the step `sequence`. */
  #hasEnded(process: string, id: string, sequence = Number.POSITIVE_INFINITY): boolean {
    const history = this.#init.oracle().aggregate({ type: instanceType(process), id })
    const state = history?.states.at(-1) as InstanceState | undefined
    return hasEnded(history) || state?.ended === true || sequence < (state?.restartedBy ?? 0)
  }
}

const timerOf = (process: string, instance: string, name: string): string =>
  `${name} of ${process}/${instance}`
