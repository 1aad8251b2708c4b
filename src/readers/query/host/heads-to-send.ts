// Sends changed partition heads to a runner. It sends only while the runner is idle, so at most one message is in
// flight at any commit rate.
//
// Each message costs one read model transaction per partition that advanced. If many queries did that for every commit,
// they would leave no CPU time for commands. Messages are therefore paced, and ranges that a query filters out are
// deferred until it has events to handle. The pace is relaxed further while nobody reads the query.
import type { Cancel, Clock } from '../../../core/clock.ts'
import type { EventSource } from '../query.ts'
import type { Head, ToRunner } from '../runner-messages.ts'
import { RelaxedPace } from './relaxed-pace.ts'

export interface HeadsToSendInit {
  readonly source: EventSource
  readonly mayReadLog: boolean
  /** Returns false if the query's filter excludes the whole range. */
  isWanted(partition: number, range: { readonly afterIndex: number; readonly throughIndex: number }): boolean
  /** The minimum interval between two messages. It is 0 while a request waits for the query to catch up. */
  paceMs(): number
  /** The longest interval between two messages while no question is asked. */
  readonly relaxedPaceMsMax: number
  /** The deadline of `catchUp`. */
  readonly catchUpMsMax: number
  /** Ranges that the query filters out are sent after this delay, unless another message is sent first. */
  readonly passOverMs: number
  readonly clock: Clock
  post(message: ToRunner): void
}

export interface HeadsToSend {
  /** Sends all heads, even an empty list, because the runner of a newly opened read model knows none. */
  open(): void
  /** Call this when the heads or the pace may have changed. */
  advance(): void
  /**
   * Call this before each question. If the relaxed pace has held back heads, this sends them, and returns a promise
   * that resolves when the runner has processed them, or at the deadline.
   */
  catchUp(): Promise<void> | undefined
  /** Records that the runner has processed all heads that it knows. Returns whether it stays idle. */
  becomeIdle(): boolean
  /** Whether the runner reported that it is idle and has received no heads since. */
  isIdle(): boolean
  /** Call this when the runner has exited. */
  close(): void
}

/** The wait of the questions that ended a relaxed pace. */
interface CatchUp extends PromiseWithResolvers<void> {
  readonly cancelDeadline: Cancel
  /** Whether the runner has received the heads that were held back. */
  isSent: boolean
}

export function createHeadsToSend(init: HeadsToSendInit): HeadsToSend {
  const { source, mayReadLog, clock, post } = init
  const sent = new Map<number, Head>()
  const relaxed = new RelaxedPace(clock, init.relaxedPaceMsMax)
  let catchingUp: CatchUp | undefined
  let isIdle = false
  let isDeferredDue = false
  let sentAtMs = Number.NEGATIVE_INFINITY
  let cancel: Cancel | undefined
  let cancelDeferred: Cancel | undefined

  /**
   * Returns the heads that changed since the last call, and their number of new entries. `isAll` includes ranges that
   * the query filters out.
   */
  const takeChanged = ({ isAll }: { readonly isAll: boolean }): { heads: Head[]; entries: number } => {
    const localLog = mayReadLog ? source.localLog : null
    const heads: Head[] = []
    let entries = 0
    for (const [partition, index] of source.heads()) {
      const readable = localLog?.readableThrough(partition) ?? 0
      const known = sent.get(partition)
      if (known?.index === index && known.readable === readable) continue
      if (!isAll && known !== undefined && index > known.index) {
        if (!init.isWanted(partition, { afterIndex: known.index, throughIndex: index })) {
          cancelDeferred ??= clock.after(init.passOverMs, sendDeferred)
          continue
        }
      }
      const head = { partition, index, readable }
      sent.set(partition, head)
      heads.push(head)
      entries += Math.max(0, index - (known?.index ?? 0))
    }
    return { heads, entries }
  }

  const endCatchUp = (): void => {
    catchingUp?.cancelDeadline()
    catchingUp?.resolve()
    catchingUp = undefined
  }

  const sendDeferred = (): void => {
    cancelDeferred = undefined
    isDeferredDue = true
    advance()
  }

  const send = ({ isForced }: { readonly isForced: boolean }): void => {
    const paceMs = catchingUp === undefined ? init.paceMs() : 0
    const elapsedMs = clock.now() - sentAtMs
    const waitMs = paceMs === 0 ? 0 : Math.max(paceMs, relaxed.intervalMs) - elapsedMs
    if (waitMs > 0 && !isForced) {
      // Round up: a timer that fires a fraction of a millisecond early would only set another timer.
      cancel ??= clock.after(Math.ceil(waitMs), () => {
        cancel = undefined
        advance()
      })
      return
    }
    cancel?.()
    cancel = undefined
    const { heads, entries } = takeChanged({ isAll: isForced || isDeferredDue || paceMs === 0 })
    isDeferredDue = false
    if (heads.length === 0 && !isForced) {
      endCatchUp()
      return
    }
    if (catchingUp !== undefined) catchingUp.isSent = true
    relaxed.sent(entries, elapsedMs, paceMs)
    isIdle = false
    sentAtMs = clock.now()
    post({ type: 'heads', heads })
  }

  function advance(): void {
    if (isIdle) send({ isForced: false })
  }

  return {
    open() {
      sent.clear()
      send({ isForced: true })
    },
    advance,
    catchUp() {
      if (relaxed.asked()) {
        endCatchUp()
        const cancelDeadline = clock.after(init.catchUpMsMax, endCatchUp)
        catchingUp = { ...Promise.withResolvers<void>(), cancelDeadline, isSent: false }
        advance()
      }
      return catchingUp?.promise
    },
    becomeIdle() {
      isIdle = true
      if (catchingUp?.isSent === true) endCatchUp()
      send({ isForced: false })
      return isIdle
    },
    isIdle: () => isIdle,
    close() {
      cancel?.()
      cancel = undefined
      cancelDeferred?.()
      cancelDeferred = undefined
      isIdle = false
      endCatchUp()
    },
  }
}
