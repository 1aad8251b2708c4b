// Measures elapsed time minus pauses, for the whole OS process. It is paused while its main thread does not run, as after
// a stop signal or in a migrating VM, and while a debugger holds any of its threads, for which the others may be waiting.
import { performance } from 'node:perf_hooks'
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import { watchBreakpoints } from './breakpoints.ts'

const beatMs = 100
/** A longer gap between two beats is a pause. */
const gapMsMax = 300
/** While `noteActive` supplies the beats, this module only checks at this interval that they continue. It must be below `gapMsMax`. */
const standbyMs = 250

/** The main thread writes two numbers, and each thread that it starts can read them. */
const sharedKey = 'glyn-node/active-time'
const pausedAt = 0
/** The active time stops at this value, unless a beat raises it first. */
const ceilingAt = 1

let shared = getEnvironmentData(sharedKey) as BigInt64Array | undefined
let onActive: (() => void) | undefined

/** Lets a timer that fires ten times a second anyway supply the beats, which saves waking two threads for each. */
export const noteActive = (): void => onActive?.()

/** Returns monotonic milliseconds. Call it once before starting a thread, so that the thread shares this time. */
export function activeTime(): number {
  shared ??= startBeats()
  // In this order, a pause or a beat between the reads cannot make the result jump.
  const ceilingMs = Number(Atomics.load(shared, ceilingAt))
  const pausedMs = Number(Atomics.load(shared, pausedAt))
  return Math.min(ceilingMs, Math.floor(performance.now()) - pausedMs)
}

function startBeats(): BigInt64Array {
  const cells = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT))
  const isAtBreakpoint = watchBreakpoints()
  const beat = (activeMs: number): void => {
    Atomics.store(cells, pausedAt, BigInt(Math.floor(performance.now()) - activeMs))
    Atomics.store(cells, ceilingAt, BigInt(activeMs + (isAtBreakpoint() ? 0 : gapMsMax)))
  }
  let isSupplied = false
  onActive = () => {
    isSupplied = true
    beat(activeTime())
  }
  const beatAndWait = (activeMs: number): void => {
    beat(activeMs)
    const waitMs = isSupplied ? standbyMs : beatMs
    isSupplied = false
    // Fake timers cannot stop this wait, and it does not keep the process alive.
    const { value } = Atomics.waitAsync(cells, pausedAt, Atomics.load(cells, pausedAt), waitMs)
    void Promise.resolve(value).then(() => beatAndWait(activeTime()))
  }
  beatAndWait(0)
  setEnvironmentData(sharedKey, cells)
  return cells
}
