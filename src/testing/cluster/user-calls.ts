// Calls of the application's asynchronous code: handlers, and queries that are functions.
// Such a call may wait for real I/O, so it stops virtual time, except while it waits for the cluster itself.

import { AsyncLocalStorage } from 'node:async_hooks'
import type { Cancel } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { ActivityContext } from '../../readers/activity/define-activity.ts'
import { activeTime } from '../../time/active-time.ts'
import { codeDeadlines } from '../../time/code-deadlines.ts'
import { nativeTimeout } from '../../time/native-timers.ts'
import type { TimeDriver } from './time-driver.ts'

export interface UserCalls {
  /** Runs application code. `label` names it in errors. The call also counts as finished when `signal` aborts. */
  run<Result>(label: string, work: () => Result | Promise<Result>, options?: CallOptions): Promise<Result>
  /** True if the caller is application code that `run` started and that has not finished. */
  isInside(): boolean
  /** Waits for something that needs virtual time. In a test this runs the clock, and in application code it lets the clock run. */
  wait<Result>(promise: Promise<Result>): Promise<Result>
  /**
   * Like `wait`, for a request to a node. A mock behind a socket makes its requests outside the async context of the code that
   * waits for it. They are recognised because they arrive while the test is already waiting, and run the clock despite that code.
   */
  request<Result>(promise: Promise<Result>): Promise<Result>
  /**
   * Like `request`, for something that the nodes do not work on, such as a sleep. Time may be skipped meanwhile. A mock behind
   * a socket blocks only one call, so the clock still waits for the I/O of the others.
   */
  block<Result>(promise: Promise<Result>): Promise<Result>
}

interface CallOptions {
  readonly signal?: AbortSignal
  readonly onFinish?: () => void
  /** Called when the call starts or stops waiting only in `block`. */
  readonly onBlocked?: (isBlocked: boolean) => void
}

interface Call {
  readonly label: string
  isFinished: boolean
  /** The number of pending calls of `wait` and `block`, and of `block` alone. */
  waits: number
  blocks: number
  /** The number of pending requests of mocks that this call may be waiting for. */
  mockRequests: number
  /** Whether the call is taken to wait for a mock behind a socket that is in `block`. */
  hasBlockedMock: boolean
  /** The turn of the event loop in which the call began, or last returned from the cluster. */
  resumedInTurn: number
  isBlocked: boolean
  readonly onBlocked: CallOptions['onBlocked']
  release: Cancel | undefined
}

const deadlines = codeDeadlines({ after: nativeTimeout, activeTime })

export function createUserCalls(driver: TimeDriver, ioTimeoutMs: number): UserCalls {
  const current = new AsyncLocalStorage<Call>()
  const unfinished = new Set<Call>()
  /** For each blocked mock behind a socket, the calls that it may be serving, the likeliest first. */
  const blockedMocks = new Set<Set<Call>>()

  function update(call: Call): void {
    const isBlocked =
      !call.isFinished && (call.blocks > 0 || call.hasBlockedMock) && call.blocks === call.waits
    if (isBlocked !== call.isBlocked) call.onBlocked?.(isBlocked)
    call.isBlocked = isBlocked
    if (call.isFinished || call.waits > 0 || call.mockRequests > 0 || call.hasBlockedMock) {
      call.release?.()
      call.release = undefined
      return
    }
    call.release ??= driver.hold(() =>
      deadlines.after(ioTimeoutMs, () => driver.fail(stalledError(call.label, ioTimeoutMs))),
    )
  }

  async function wait<Result>(promise: Promise<Result>, blocks: 0 | 1): Promise<Result> {
    const call = current.getStore()
    if (call === undefined || call.isFinished) return await driver.drive(promise)
    call.waits += 1
    call.blocks += blocks
    // A call that turns to the cluster has probably had its answer, so the mocks that are still blocked serve others.
    for (const calls of blockedMocks) if (calls.delete(call)) calls.add(call)
    if (blockedMocks.size > 0) assignBlockedMocks()
    update(call)
    try {
      return await promise
    } finally {
      call.waits -= 1
      call.blocks -= blocks
      call.resumedInTurn = driver.turn()
      update(call)
    }
  }

  const isInside = (): boolean => current.getStore()?.isFinished === false

  const isFromMock = (): boolean => !isInside() && driver.hasEarlierCaller()
  const callsInIo = (): readonly Call[] =>
    [...unfinished].filter(call => call.waits === 0 && call.resumedInTurn < driver.turn())

  /** A socket does not reveal its caller. A wrong guess is corrected when the guessed call finishes or waits for the cluster. */
  function assignBlockedMocks(): void {
    const served = new Set<Call | undefined>()
    for (const calls of blockedMocks)
      served.add(calls.values().find(call => !call.isFinished && !served.has(call)))
    for (const call of unfinished) {
      call.hasBlockedMock = served.has(call)
      update(call)
    }
  }

  async function block<Result>(promise: Promise<Result>): Promise<Result> {
    if (!isFromMock()) return await wait(promise, 1)
    // A call may also wait for the mock and for a read at once.
    const candidates = new Set([
      ...callsInIo(),
      ...unfinished.values().filter(call => call.waits > call.blocks),
    ])
    blockedMocks.add(candidates)
    assignBlockedMocks()
    return await driver.drive(promise).finally(() => {
      blockedMocks.delete(candidates)
      assignBlockedMocks()
    })
  }

  async function request<Result>(promise: Promise<Result>): Promise<Result> {
    if (!isFromMock()) return await wait(promise, 0)
    const inIo = callsInIo()
    const count = (change: 1 | -1): void => {
      for (const call of inIo) {
        call.mockRequests += change
        update(call)
      }
    }
    count(1)
    return await driver.drive(promise).finally(() => count(-1))
  }

  return {
    async run(label, work, { signal, onFinish, onBlocked } = {}) {
      const call: Call = {
        label,
        isFinished: false,
        waits: 0,
        blocks: 0,
        mockRequests: 0,
        hasBlockedMock: false,
        resumedInTurn: driver.turn(),
        isBlocked: false,
        onBlocked,
        release: undefined,
      }
      const finish = (): void => {
        if (call.isFinished) return
        call.isFinished = true
        unfinished.delete(call)
        update(call)
        if (blockedMocks.size > 0) assignBlockedMocks()
        onFinish?.()
      }
      unfinished.add(call)
      signal?.addEventListener('abort', finish)
      update(call)
      try {
        return await current.run(call, work)
      } finally {
        signal?.removeEventListener('abort', finish)
        finish()
      }
    },
    isInside,
    request,
    wait: promise => wait(promise, 0),
    block,
  }
}

/** `load`, `query` and `forget` need virtual time, so the clock runs while a handler waits for them. */
export function withWaitingReads<Context extends object>(context: Context, calls: UserCalls): Context {
  const { load, query, forget } = context as ActivityContext
  const waiting: Partial<ActivityContext> = {
    ...(forget && { forget: subject => calls.wait(forget(subject)) }),
    load: (...input) => calls.wait(load(...input)),
    query: (...input) => calls.wait(query(...input)),
  }
  return { ...context, ...waiting }
}

const stalledError = (label: string, ioTimeoutMs: number): GlynError =>
  new GlynError(
    'TIMEOUT',
    `${label} has not returned after ${ioTimeoutMs} ms of real time, and the test cluster's clock is stopped until it does. ` +
      'For slow I/O, raise ioTimeoutMs. A mock that should be slow or blocked must wait with cluster.sleep() or cluster.waitFor(), ' +
      'not with setTimeout or a plain promise. A mock server behind a socket must use cluster.sleep().',
  )
