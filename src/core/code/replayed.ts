// Gives replayed code the time of its event, and random numbers that follow from the event's id. `apply`, upcasters and a
// query's `handle` run again on every node and in every rebuild, and must give the same result each time.
import { eventIdOf } from '../events/record.ts'
import { hash32 } from '../partitions/hash.ts'
import { ReplacedGlobals, type ReplayedValues } from './replaced-globals.ts'

/** A stored event or an envelope. Its position does not count, because an import or a regrouping changes that. */
export type ReplayedEvent = (Parameters<typeof eventIdOf>[0] | { readonly id: string }) &
  ({ readonly timeMs: number } | { readonly time: string })

/** The event of the running call, and how many random numbers that call has drawn. */
let current: ReplayedEvent | undefined
let drawn = 0
/** Returns the values of the workflow's run whose function is the caller, if there is one. */
let asyncReplay = (): ReplayedValues | undefined => undefined

export function setAsyncReplay(find: typeof asyncReplay): void {
  asyncReplay = find
}

/** The time of the event, or undefined outside of replayed code. */
export function replayedTimeMs(): number | undefined {
  replayedUses.calls += 1
  if (current === undefined) return asyncReplay()?.timeMs()
  replayedUses.reads += 1
  // biome-ignore lint/style/noRestrictedGlobals: parsing reads no clock.
  return 'timeMs' in current ? current.timeMs : Date.parse(current.time)
}

/** The next number from 0 to below 1, or undefined outside of replayed code. Rows depend on it, so it must never change. */
export function replayedRandom(): number | undefined {
  replayedUses.calls += 1
  if (current === undefined) return asyncReplay()?.random()
  replayedUses.reads += 1
  drawn += 1
  return randomOf(`${drawn}/${'aggregateId' in current ? eventIdOf(current) : current.id}`)
}

/** One hash has too few bits: among 100,000 seeds, two would probably get the same number. */
export const randomOf = (seed: string): number =>
  (hash32(`high/${seed}`) * 2 ** 21 + (hash32(`low/${seed}`) >>> 11)) / 2 ** 53

/** Throws in replayed code. A seeded value would be predictable, and a link or a token that is made from it would leak. */
export function refuseInReplay(name: string): void {
  replayedUses.calls += 1
  if (current === undefined) {
    asyncReplay()?.refuse(name)
    return
  }
  replayedUses.refusals += 1
  throw new Error(
    `${name} would give another random value in every replay. Make the value in the aggregate's handle, and store it in the event`,
  )
}

/**
 * `calls` counts the uses of the replaced globals by any code. The others count how often replayed code has read the
 * clock or a random number, and how often it was refused a secure one.
 */
export const replayedUses = { calls: 0, reads: 0, refusals: 0 }

export const replacedGlobals = new ReplacedGlobals({
  timeMs: replayedTimeMs,
  random: replayedRandom,
  refuse: refuseInReplay,
})

/** Calls synchronous code for an event. A loop over many events is cheaper inside `replacedGlobals.during`. */
export function replayed<Result>(event: ReplayedEvent, code: () => Result): Result {
  const outer = current
  const outerDrawn = drawn
  current = event
  drawn = 0
  try {
    return replacedGlobals.during(code)
  } finally {
    current = outer
    drawn = outerDrawn
  }
}

/** Runs code whose result is never stored with the real clock and real random values. */
export function outsideReplay<Result>(code: () => Result): Result {
  const outer = current
  current = undefined
  try {
    return code()
  } finally {
    current = outer
  }
}

/** Runs a second call that only checks the code, without changing the random numbers of later calls. */
export const repeating = <Result>(code: () => Result): Result =>
  current === undefined ? code() : replayed(current, code)

/** Call this after code was terminated, which skips its `finally` blocks. */
export function abandonReplay(): void {
  current = undefined
  replacedGlobals.restore()
}
