// Batches the appends of all partitions into a few concurrent calls to a shared store. An append never overtakes
// another of its aggregate, and it is written only after the append that it builds on.
import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode, isGlynError } from '../core/errors.ts'
import { limits } from '../core/limits.ts'
import type { Append, AppendResult, SharedStore } from '../store/shared-store.ts'
import { oncePerTurn } from '../time/waiting.ts'

/** `failed` means that the outcome is unknown. A retry with the same command id finds out. */
export type UnitAnswer =
  | AppendResult
  | { readonly type: 'failed'; readonly error: GlynError }
  /**
   * Nothing was written, because the decision used stale state or one append of a pair was a conflict or a duplicate.
   */
  | { readonly type: 'refused' }

/** One append, or a pair that is written atomically. */
export interface AppendUnit {
  /** Units of one lane keep their order, and build on each other. */
  readonly lane: string
  /** The actor that decided it. Units of a stale actor are no longer sent. */
  readonly owner: { readonly isStale: boolean }
  readonly appends: readonly [Append] | readonly [Append, Append]
  /** The approximate size. */
  readonly bytes: number
  /** Called once, in lane order. For a pair, `appended` has the index of the first append. */
  readonly settle: (answer: UnitAnswer) => void
}

export interface SharedAppends {
  add(unit: AppendUnit): void
  /** Returns the size of all unsettled units. */
  bytes(): number
  /** Stops sending. Queued units fail, and calls in flight are not awaited. */
  stop(): void
}

/** While the database makes one batch durable, the next is already in flight. */
const callsMax = 2
const appendsPerCallMax = 1000
const bytesPerCallMax = 1024 * 1024

interface Lane {
  readonly name: string
  queue: AppendUnit[]
  isInFlight: boolean
}

export function createSharedAppends(init: {
  readonly store: Pick<SharedStore, 'append'>
  readonly clock: Clock
}): SharedAppends {
  const { store, clock } = init
  const lanes = new Map<string, Lane>()
  /** The lanes with queued units and none in flight, in order of arrival. */
  const ready = new Set<Lane>()
  let calls = 0
  let bytesTotal = 0
  let isStopped = false

  function schedule(): void {
    if (!isStopped && calls < callsMax && ready.size > 0) sendSoon()
  }

  /** Sending in the next turn batches all decisions of this turn. */
  const sendSoon = oncePerTurn(clock, () => {
    if (isStopped || calls >= callsMax) return
    const batch = nextBatch()
    if (batch.length > 0) void send(batch)
    schedule()
  })

  function nextBatch(): readonly (readonly AppendUnit[])[] {
    const batch: AppendUnit[][] = []
    let count = 0
    let bytes = 0
    const hasRoom = (unit: AppendUnit): boolean =>
      count === 0 ||
      (count + unit.appends.length <= appendsPerCallMax && bytes + unit.bytes <= bytesPerCallMax)
    for (const lane of ready) {
      refuseStale(lane)
      const taken: AppendUnit[] = []
      for (const unit of lane.queue) {
        if (!hasRoom(unit)) break
        taken.push(unit)
        count += unit.appends.length
        bytes += unit.bytes
      }
      if (taken.length === 0) {
        if (lane.queue.length > 0) break
        ready.delete(lane)
        lanes.delete(lane.name)
        continue
      }
      lane.queue = lane.queue.slice(taken.length)
      lane.isInFlight = true
      ready.delete(lane)
      batch.push(taken)
    }
    return batch
  }

  async function send(batch: readonly (readonly AppendUnit[])[]): Promise<void> {
    calls += 1
    try {
      const units = batch.flat()
      const isChained = units.length > batch.length || units.some(({ appends }) => appends.length > 1)
      if (!isChained) await write(units)
      else if ((await writeTogether(units)) === 'refused') await sendLaneHeads(batch)
    } finally {
      calls -= 1
      for (const [first] of batch) if (first !== undefined) release(first.lane)
      schedule()
    }
  }

  /**
   * Recovers from a refused batch. The store does not know which units build on the refused one, so the first of each
   * lane is sent alone. The rest wait for its result, and are then dropped or sent with the next call.
   */
  async function sendLaneHeads(batch: readonly (readonly AppendUnit[])[]): Promise<void> {
    if (isStopped) {
      fail(batch.flat(), stopped())
      return
    }
    const firsts = batch.flatMap(units => units.slice(0, 1))
    for (const units of batch) {
      const lane = lanes.get(units[0]?.lane ?? '')
      if (lane !== undefined) lane.queue = [...units.slice(1), ...lane.queue]
    }
    await write(firsts.filter(({ appends }) => appends.length === 1))
    for (const pair of firsts.filter(({ appends }) => appends.length > 1)) {
      if ((await writeTogether([pair])) === 'refused') pair.settle({ type: 'refused' })
    }
  }

  /** Writes the units independently. There is at most one per lane. */
  async function write(units: readonly AppendUnit[]): Promise<void> {
    if (units.length === 0) return
    try {
      const results = await store.append(units.flatMap(({ appends }) => appends))
      for (const [at, unit] of units.entries()) unit.settle(results[at] ?? noAnswer)
    } catch (error) {
      fail(units, error)
    }
  }

  async function writeTogether(units: readonly AppendUnit[]): Promise<'settled' | 'refused'> {
    let results: readonly AppendResult[]
    try {
      results = await store.append(
        units.flatMap(({ appends }) => appends),
        { isAtomic: true },
      )
    } catch (error) {
      if (hasCode(error, 'TRANSACTION_ROLLED_BACK')) return 'refused'
      fail(units, error)
      return 'settled'
    }
    let at = 0
    for (const unit of units) {
      unit.settle(results[at] ?? noAnswer)
      at += unit.appends.length
    }
    return 'settled'
  }

  function fail(units: readonly AppendUnit[], error: unknown): void {
    const failure = storeFailure(error)
    for (const unit of units) unit.settle({ type: 'failed', error: failure })
  }

  function refuseStale(lane: Lane): void {
    if (!lane.queue.some(({ owner }) => owner.isStale)) return
    const stale = lane.queue.filter(({ owner }) => owner.isStale)
    lane.queue = lane.queue.filter(({ owner }) => !owner.isStale)
    for (const unit of stale) unit.settle({ type: 'refused' })
  }

  function release(name: string): void {
    const lane = lanes.get(name)
    if (lane === undefined) return
    lane.isInFlight = false
    refuseStale(lane)
    if (lane.queue.length > 0) ready.add(lane)
    else lanes.delete(name)
  }

  return {
    add(input) {
      bytesTotal += input.bytes
      const unit: AppendUnit = {
        ...input,
        settle(answer) {
          bytesTotal -= input.bytes
          input.settle(answer)
        },
      }
      if (isStopped) {
        fail([unit], stopped())
        return
      }
      const lane = lanes.get(unit.lane) ?? { name: unit.lane, queue: [], isInFlight: false }
      lanes.set(unit.lane, lane)
      lane.queue.push(unit)
      if (!lane.isInFlight) ready.add(lane)
      schedule()
    },
    bytes: () => bytesTotal,
    stop() {
      isStopped = true
      for (const lane of lanes.values()) fail(lane.queue.splice(0), stopped())
    },
  }
}

/** Estimates the size. UTF-8 bytes are counted only for appends that could exceed the limit. */
export function bytesOf({ metadata, events }: Pick<Append, 'metadata' | 'events'>): number {
  let characters = metadata.length + 200
  for (const { type, data } of events) characters += type.length + data.length + 40
  if (characters * 3 <= limits.entryBytesMax) return characters
  return events.reduce(
    (sum, { type, data }) => sum + type.length + Buffer.byteLength(data) + 40,
    metadata.length + 200,
  )
}

export const storeFailure = (error: unknown): GlynError =>
  isGlynError(error)
    ? error
    : new GlynError(
        'EVENT_STORE_ERROR',
        `the store threw an error that is not a GlynError: ${String(error)}`,
        {
          cause: error,
        },
      )

const stopped = (): GlynError => new GlynError('SHUTTING_DOWN', 'this node is stopping')

/** A store that returns too few results is broken, and the outcome is unknown. */
const noAnswer: UnitAnswer = {
  type: 'failed',
  error: new GlynError('EVENT_STORE_ERROR', 'the store returned fewer results than it received appends'),
}
