// The clock of the machine, and its protection against the fake timers of test runners.

import { performance } from 'node:perf_hooks'
import timersModule from 'node:timers'
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { readThreadTimes } from '../machine/thread-times.ts'
import { activeTime, noteActive } from '../time/active-time.ts'
import { shareBeats } from '../time/beats.ts'
import { nativeTimeout } from '../time/native-timers.ts'
import { startTimer } from '../time/waiting.ts'

type TimerFunctions = Pick<
  typeof globalThis,
  'setTimeout' | 'clearTimeout' | 'setImmediate' | 'clearImmediate'
>

/** Replaced timers that have not fired after this much real time are considered stopped. */
const probeMs = 1000

let timers: TimerFunctions = globalThis
/** True if a client needs real time, but the timers were faked before they could be kept. */
let needsStandIns = false

/** The shortest time over which the utilization is measured. */
const sampleMs = 20
let sample = { atMs: 0, totals: performance.eventLoopUtilization(), share: 0 }

function utilization(): number {
  const atMs = performance.now()
  if (atMs - sample.atMs >= sampleMs) {
    const totals = performance.eventLoopUtilization()
    sample = { atMs, totals, share: performance.eventLoopUtilization(totals, sample.totals).utilization }
  }
  return sample.share
}

const now = (): number => performance.now()
const startAny: Clock['after'] = (delayMs, action) =>
  needsStandIns ? nativeTimeout(Math.max(1, delayMs), action) : startTimer(delayMs, action, timers)
const after = shareBeats({ now, after: startAny }, noteActive)

/** A timer keeps the process alive until it has fired or is cancelled. */
export const systemClock: Clock = {
  now,
  wallTime: () => Date.now(),
  activeTime,
  utilization,
  threadTimes: readThreadTimes,
  // A beat on a fake timer would stop the polls of the whole process.
  after: (delayMs, action, cadence) => after(delayMs, action, timers === globalThis ? undefined : cadence),
  soon(action) {
    if (needsStandIns) return startAny(0, action)
    const { setImmediate, clearImmediate } = timers
    const immediate = setImmediate(action)
    return () => clearImmediate(immediate)
  },
}

/** Makes `systemClock` run in real time, whether a test has faked the timers already or does so later. */
export function keepRealTime(): void {
  pinNativeTimers()
  needsStandIns = timers === globalThis
}

function pinNativeTimers(): void {
  if (!areNative(timersModule)) return
  const { setTimeout, clearTimeout, setImmediate, clearImmediate } = timersModule
  timers = { setTimeout, clearTimeout, setImmediate, clearImmediate }
  needsStandIns = false
}

/**
 * Makes `systemClock` keep the real timers, so that a running node is not affected if a test fakes them later. Throws INVALID_CONFIGURATION
 * if they are already faked and stopped: libp2p uses the global timers, so a node could not start.
 */
export async function pinRealTimers(): Promise<void> {
  if (!areNative(globalThis) && !(await areRunning(globalThis)))
    throw new GlynError(
      'INVALID_CONFIGURATION',
      'createNode needs real timers, but they are faked, for example by vi.useFakeTimers(), jest.useFakeTimers() or mock.timers.enable(). ' +
        'Use createTestCluster from glyn-node/testing, which has its own clock, or start the node before you fake the timers.',
    )
  pinNativeTimers()
}

let lastCheck: (Partial<TimerFunctions> & { readonly areFaked: boolean }) | undefined

/** Whether a test has replaced the global timers. It is cheap enough for every request. */
export function areTimersFaked(): boolean {
  if (lastCheck?.setTimeout !== setTimeout || lastCheck.setImmediate !== setImmediate)
    lastCheck = { setTimeout, setImmediate, areFaked: !areNative(globalThis) }
  return lastCheck.areFaked
}

/** Ends the message of a client's timeout. No socket works while `process.nextTick` is faked. */
export const fakeTimersHint = (): string =>
  areTimersFaked() ? '. The timers of this process are faked: a client needs the real process.nextTick' : ''

/**
 * Runs `close`. A fake `clearTimeout` ignores real timers, so those of libp2p would keep the process alive after the node has closed.
 * If the timers are faked, the fakes therefore pass real timers on while `close` runs.
 */
export async function clearingRealTimers(close: () => Promise<void>): Promise<void> {
  if (timers === globalThis || areNative(globalThis)) return await close()
  const restorers = (['clearTimeout', 'clearInterval'] as const).map(name => {
    const fake = globalThis[name]
    const clear: typeof fake = handle =>
      isNativeTimeout(handle) ? timers.clearTimeout(handle) : fake(handle)
    Reflect.set(globalThis, name, clear)
    return () => globalThis[name] === clear && Reflect.set(globalThis, name, fake)
  })
  try {
    await close()
  } finally {
    for (const restore of restorers) restore()
  }
}

const isNativeTimeout = (handle: unknown): boolean => '_idleTimeout' in Object(handle)

/** Recognises the handles of Node.js. A wrapper that passes its calls on, such as a spy, counts as native. */
function areNative({ setTimeout, clearTimeout, setImmediate, clearImmediate }: TimerFunctions): boolean {
  const timeout = setTimeout(() => {}, probeMs)
  clearTimeout(timeout)
  const immediate = setImmediate(() => {})
  clearImmediate(immediate)
  return isNativeTimeout(timeout) && '_onImmediate' in Object(immediate)
}

/** Some fake timers advance with real time, and a node works with those. */
function areRunning({ setTimeout, setImmediate }: TimerFunctions): Promise<boolean> {
  return new Promise(resolve => {
    const cancel = nativeTimeout(probeMs, () => resolve(false))
    setTimeout(() => {
      setImmediate(() => {
        cancel()
        resolve(true)
      })
    }, 0)
  })
}
