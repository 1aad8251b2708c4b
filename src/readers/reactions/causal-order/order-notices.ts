// What operators learn about the order of one process manager on this node: long waits, and events that may be late.
import type { Clock } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import { throttledLog } from '../../../time/throttled-log.ts'
import { beyond, type Place } from './open-rows.ts'

/** Why the inputs of a process manager wait for earlier events. */
export interface OrderWait {
  readonly cause: string
  /** False if the wait is part of normal work, such as a backlog or a deployment. */
  readonly isFault: boolean
  /** Set if a leader lacks the active version of the process manager. */
  readonly isVersion?: true
  /** Set if a partition has too many unfinished events to read further ones. */
  readonly isFull?: true
  /** Set if only this instance waits. Otherwise all instances do. */
  readonly instance?: string
}

/** The causal order of a process manager's inputs. */
export interface OrderStatus {
  /** Set while an input has waited for earlier events for more than ten seconds. */
  readonly orderWait?: OrderWait
  /** The unavailable partitions that its instances no longer wait for. @count */
  readonly continuesWithout?: readonly number[]
  /** The instances that may have received an event of such a partition after a later one. Reported for a day. */
  readonly lateInstances?: {
    /** @count */
    readonly count: number
    /** The first 20 of them. */
    readonly instances: readonly string[]
  }
}

export const stalledAfterMs = 10_000
export const lateListedMax = 20
/** A wait that lasts is reported again within this time. */
const waitReportedMs = 5000
const lateReportedMs = 86_400_000
/** Beyond this many instances, every instance counts as overtaken, and late ones are only logged. */
const instancesMax = 10_000

/** A fault matters more than a normal wait, and a wait of all instances more than that of one. */
export const weightOf = ({ isFault, instance }: OrderWait): number =>
  2 * Number(isFault) + Number(instance === undefined)

export class OrderNotices {
  readonly #process: string
  readonly #init: { readonly clock: Clock; readonly log: Log }
  #wait: { readonly wait: OrderWait; readonly untilMs: number } | undefined
  readonly #skipped = new Set<number>()
  /** By instance, the highest key that went ahead without a skipped partition. */
  readonly #overtaken = new Map<string, number>()
  #othersKey = -beyond
  #late = { instances: new Set<string>(), untilMs: 0 }

  constructor(process: string, init: { readonly clock: Clock; readonly log: Log }) {
    this.#process = process
    this.#init = init
  }

  /** An input still waits for this partition. `found` is what its leader has answered. */
  waits(sinceMs: number, partition: number, found: OrderWait | undefined, instance?: string): void {
    const nowMs = this.#init.clock.now()
    if (nowMs - sinceMs < stalledAfterMs) return
    const { cause, ...kind } = found ?? { cause: `partition ${partition} is unavailable`, isFault: true }
    const wait: OrderWait =
      instance === undefined
        ? { cause, ...kind }
        : { cause: `instance ${instance} waits: ${cause}`, ...kind, instance }
    if (this.#wait !== undefined && nowMs < this.#wait.untilMs && weightOf(wait) < weightOf(this.#wait.wait))
      return
    this.#wait = { wait, untilMs: nowMs + waitReportedMs }
    if (kind.isFault) this.#warn('inputs wait for earlier events', wait.cause)
  }

  gaveWay(instance: string, [key]: Place, partitions: readonly number[]): void {
    for (const partition of partitions) this.#skipped.add(partition)
    const known = this.#overtaken.get(instance)
    if (known === undefined && this.#overtaken.size >= instancesMax)
      this.#othersKey = Math.max(this.#othersKey, key)
    else this.#overtaken.set(instance, Math.max(key, known ?? key))
    this.#warn(
      'it continues without an unavailable partition, whose events may arrive late',
      partitions.join(', '),
    )
  }

  hasOvertaken(instance: string, [key, partition]: Place): boolean {
    return this.#skipped.has(partition) && key < (this.#overtaken.get(instance) ?? this.#othersKey)
  }

  late(instance: string): void {
    const { clock, log } = this.#init
    const instances = clock.wallTime() < this.#late.untilMs ? this.#late.instances : new Set<string>()
    if (instances.has(instance)) return
    if (instances.size < instancesMax) instances.add(instance)
    this.#late = { instances, untilMs: clock.wallTime() + lateReportedMs }
    const text = `process/${this.#process}: instance ${instance} may receive an event after a later one, because the event's partition was unavailable`
    log.warn({ process: this.#process, instance }, text)
  }

  status(isGivenUp: (partition: number) => boolean): OrderStatus {
    const { clock } = this.#init
    const continuesWithout = [...this.#skipped].filter(isGivenUp).sort((a, b) => a - b)
    const { instances, untilMs } = this.#late
    return {
      ...(this.#wait !== undefined && clock.now() < this.#wait.untilMs && { orderWait: this.#wait.wait }),
      ...(continuesWithout.length > 0 && { continuesWithout }),
      ...(clock.wallTime() < untilMs && {
        lateInstances: { count: instances.size, instances: [...instances].slice(0, lateListedMax) },
      }),
    }
  }

  #warn(what: string, detail: string): void {
    const text = `process/${this.#process}: ${what}`
    throttledLog(this.#init.log, this.#init.clock, text).warn(
      { process: this.#process },
      `${text}: ${detail}`,
    )
  }
}
