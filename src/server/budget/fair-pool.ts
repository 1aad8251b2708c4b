// Shares a bounded resource among client addresses. At the bound, newcomers wait, stalled holders are dropped, and an active
// holder gives way only to an address that holds much less. README.md has the rules.
import type { Cancel, Clock } from '../../core/clock.ts'

export interface PoolLimits {
  /** Newcomers wait above this total. */
  readonly max: number
  /** A group that holds less than `floor` may exceed `max` by this much. Holders may grow by as much again. */
  readonly reserve: number
  /** A group that holds no more than this is not displaced. */
  readonly floor: number
  /** The total weight of all waiters. */
  readonly queuedMax: number
  /** A waiter is refused if neither it nor its group has been admitted for this long. */
  readonly waitMs: number
}

export interface Holder {
  /** Its wait is over. */
  start(): void
  /** Its wait has failed. After `overflow`, there is no room even for an answer. The place must still be released. */
  refuse(why: 'timeout' | 'overflow'): void
  /** It must end soon, and then release its place. */
  drop(): void
  /** Since when the node has been waiting for the client, or undefined if it is not. */
  stalledSinceMs(): number | undefined
  /** Whether dropping it would also end other holders. */
  isShared?(): boolean
}

export const dropReasons = ['stalled', 'displaced', 'refused'] as const
export type DropReason = (typeof dropReasons)[number]

interface Group {
  readonly key: string
  readonly places: Set<Place>
  readonly waiters: Set<Place>
  held: number
  queued: number
  /** When it began to wait, or last had a waiter admitted. */
  servedMs: number
}

/** Only the pool changes it. A place that is `leaving` counts towards the total, but no longer towards its group. */
export interface Place {
  readonly holder: Holder
  readonly group: Group
  /** A waiter weighs this much less than its cost. */
  readonly discount: number
  cost: number
  enteredMs: number
  state: 'waiting' | 'held' | 'leaving' | 'released'
}

const checkIntervalMs = 100
/** Ending thousands of clients at once would stall the node. */
const stalledPerCheckMax = 128
const stalledMs = 2000
/** A client that holds less than every waiter has not caused the shortage, and may pause for longer. */
const bystanderStalledMs = 10_000
/** For this part of `waitMs`, no waiter must have been admitted before one group displaces another. */
const patience = 1 / 5
/** A displaced group holds at least this many times as much as the waiting one. Ordinary visitors differ by less. */
const displacingRatio = 16

export class FairPool {
  readonly limits: PoolLimits
  readonly #clock: Pick<Clock, 'now' | 'after'>
  readonly #onDropped: (reason: DropReason, group: string) => void
  readonly #groups = new Map<string, Group>()
  readonly #waiting = new Set<Group>()
  /** By state. */
  readonly #totals = { waiting: 0, held: 0, leaving: 0, released: 0 }
  #cancelCheck: Cancel | undefined
  #isShedding = false
  /** When a waiter was last admitted, or this process resumed after a pause. */
  #movedMs = Number.NEGATIVE_INFINITY

  constructor(
    limits: PoolLimits,
    clock: Pick<Clock, 'now' | 'after'>,
    onDropped: (reason: DropReason, group: string) => void,
  ) {
    this.limits = limits
    this.#clock = clock
    this.#onDropped = onDropped
  }

  get used(): number {
    return this.#totals.held + this.#totals.leaving
  }

  get waiters(): number {
    return this.#waiting.values().reduce((sum, { waiters }) => sum + waiters.size, 0)
  }

  /** Returns a place that is held already, or that waits. Call `resize` next, which enforces the limits. */
  enter(key: string, holder: Holder, cost: number, how: { discount?: number; isForced?: boolean }): Place {
    const group = this.#groupOf(key)
    const { discount = 0, isForced = false } = how
    const place: Place = { holder, group, discount, cost, enteredMs: 0, state: 'released' }
    if (isForced || (group.waiters.size === 0 && this.used + cost <= this.#limitFor(group.held)))
      this.#move(place, 'held')
    else {
      place.enteredMs = this.#clock.now()
      if (group.waiters.size === 0) group.servedMs = place.enteredMs
      this.#move(place, 'waiting')
    }
    return place
  }

  /** Growth may drop or refuse any holder, including this one. */
  resize(place: Place, cost: number): void {
    const growth = cost - place.cost
    place.cost = cost
    this.#count(place, growth)
    if (growth < 0) this.#admit()
    else this.#enforce()
  }

  /** Idempotent. */
  release(place: Place): void {
    if (place.state === 'released') return
    this.#move(place, 'released')
    this.#admit()
  }

  #groupOf(key: string): Group {
    const known = this.#groups.get(key)
    if (known !== undefined) return known
    const group: Group = { key, places: new Set(), waiters: new Set(), held: 0, queued: 0, servedMs: 0 }
    this.#groups.set(key, group)
    return group
  }

  #limitFor(held: number): number {
    const { max, reserve, floor } = this.limits
    return held < floor ? max + reserve : max
  }

  #count({ state, group }: Place, amount: number): void {
    if (state !== 'released') this.#totals[state] += amount
    if (state === 'held') group.held += amount
    else if (state === 'waiting') group.queued += amount
  }

  #move(place: Place, state: Place['state']): void {
    const { group, cost, discount, state: before } = place
    this.#count(place, before === 'waiting' ? discount - cost : -cost)
    if (before === 'held') group.places.delete(place)
    else if (before === 'waiting' && group.waiters.delete(place) && group.waiters.size === 0)
      this.#waiting.delete(group)
    place.state = state
    this.#count(place, state === 'waiting' ? cost - discount : cost)
    if (state === 'held') group.places.add(place)
    else if (state === 'waiting') {
      group.waiters.add(place)
      this.#waiting.add(group)
    } else if (before !== 'leaving' && group.places.size + group.waiters.size === 0)
      this.#groups.delete(group.key)
  }

  /** The group that holds the least goes first. */
  #admit(): void {
    while (this.#waiting.size > 0) {
      const group = this.#neediest()
      const [place] = group.waiters
      if (place === undefined || this.used + place.cost > this.#limitFor(group.held)) return
      group.servedMs = this.#clock.now()
      this.#movedMs = group.servedMs
      this.#move(place, 'held')
      place.holder.start()
    }
    if (this.#cancelCheck === undefined || this.used > this.limits.max) return
    this.#cancelCheck()
    this.#cancelCheck = undefined
  }

  #neediest(): Group {
    return this.#waiting.values().reduce((least, group) => (group.held < least.held ? group : least))
  }

  #enforce(): void {
    const { max, reserve, queuedMax } = this.limits
    if ((this.#waiting.size === 0 && this.used <= max) || this.#isShedding) return
    this.#isShedding = true
    while (this.#totals.waiting > queuedMax) {
      const longest = this.#waiting.values().reduce((most, one) => (one.queued > most.queued ? one : most))
      const [place] = longest.waiters
      if (place !== undefined) this.#refuse(place, 'overflow')
    }
    if (this.#totals.held > max + 2 * reserve) {
      this.#dropStalled(max + reserve)
      for (const place of this.#largestFirst()) {
        if (this.#totals.held <= max + reserve) break
        this.#drop(place, 'displaced')
      }
    }
    this.#isShedding = false
    const dueMs = this.#clock.now() + checkIntervalMs
    this.#cancelCheck ??= this.#clock.after(checkIntervalMs, () => this.#check(dueMs))
  }

  #check(dueMs: number): void {
    const nowMs = this.#clock.now()
    const { max, waitMs } = this.limits
    this.#cancelCheck = undefined
    let demand = 0
    for (const { waiters, servedMs } of this.#waiting)
      for (const place of waiters)
        if (nowMs - Math.max(servedMs, place.enteredMs) >= waitMs) this.#refuse(place, 'timeout')
        else demand += place.cost
    // After a pause of this process, every client looks stalled.
    if (nowMs - dueMs < stalledMs / 2) this.#dropStalled(max - demand, stalledPerCheckMax)
    else this.#movedMs = nowMs
    this.#displace(nowMs)
    this.#admit()
    this.#enforce()
  }

  #dropStalled(total: number, countMax = Number.POSITIVE_INFINITY): void {
    const nowMs = this.#clock.now()
    const leastHeld = this.#waiting.size === 0 ? this.limits.floor : this.#neediest().held
    let count = 0
    for (const group of this.#byHolding()) {
      const graceMs = group.held < leastHeld ? bystanderStalledMs : stalledMs
      for (const place of group.places) {
        if (this.#totals.held <= total || count >= countMax) return
        if (nowMs - (place.holder.stalledSinceMs() ?? nowMs) < graceMs) continue
        count += 1
        this.#drop(place, 'stalled')
      }
    }
  }

  #displace(nowMs: number): void {
    const starved = [...this.#waiting].filter(
      ({ servedMs }) => nowMs - Math.max(servedMs, this.#movedMs) >= patience * this.limits.waitMs,
    )
    const victims = this.#largestFirst()
    let wanted = 0
    for (const group of starved.sort((a, b) => a.held - b.held)) {
      let { held } = group
      for (const { cost } of [...group.waiters]) {
        const heldMin = Math.max(this.limits.floor + 1, displacingRatio * held + 2 * cost)
        wanted += cost
        while (this.#totals.held + wanted > this.#limitFor(held)) {
          const { value: victim } = victims.next()
          if (victim === undefined || victim.group.held < heldMin) return
          this.#drop(victim, 'displaced')
        }
        held += cost
      }
    }
  }

  #byHolding(): Group[] {
    return [...this.#groups.values()].sort((a, b) => b.held - a.held)
  }

  /** Among equal places, the newest comes first, because the least work is lost with it. */
  *#largestFirst(): Generator<Place, undefined> {
    const rankOf = ({ holder, cost }: Place): number => (holder.isShared?.() === true ? 0 : cost)
    for (const { places } of this.#byHolding())
      yield* [...places].reverse().sort((a, b) => rankOf(b) - rankOf(a))
  }

  #drop(place: Place, reason: DropReason): void {
    if (place.state !== 'held') return
    this.#move(place, 'leaving')
    this.#onDropped(reason, place.group.key)
    place.holder.drop()
  }

  #refuse(place: Place, cause: 'timeout' | 'overflow'): void {
    // After a timeout, the holder stays until its client has read the refusal. That must not displace anybody.
    const why = this.used + place.cost > this.limits.max + this.limits.reserve / 2 ? 'overflow' : cause
    this.#move(place, why === 'timeout' ? 'held' : 'released')
    this.#onDropped('refused', place.group.key)
    place.holder.refuse(why)
  }
}
