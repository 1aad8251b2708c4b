// Decides when a live tail reads its next batch. At most one read is scheduled or running at a time.
import type { Cancel, Clock } from '../core/clock.ts'

type State =
  | { readonly type: 'idle' }
  | { readonly type: 'scheduled'; readonly cancel: Cancel }
  | { readonly type: 'reading'; nextWaitMs: number | null }

export interface TailSchedule {
  /** Schedules a read in at least `waitMs`. A running read may miss the new commits, so another one follows it. */
  request(waitMs: number): void
  /** Cancels a scheduled read. A running read continues. */
  cancel(): void
}

export function createTailSchedule(init: {
  readonly clock: Clock
  /** The minimum time between the end of one read and the start of the next. */
  readonly gapMs: () => number
  /** Reads a batch, and calls `done` with the delay before the next read, or with null to wait for a request. */
  readonly read: (done: (waitMs: number | null) => void) => void
}): TailSchedule {
  const { clock } = init
  let state: State = { type: 'idle' }
  let lastReadAt = Number.NEGATIVE_INFINITY

  function request(waitMs: number): void {
    if (state.type === 'reading') state.nextWaitMs = waitMs
    if (state.type !== 'idle') return
    const delayMs = Math.max(waitMs, lastReadAt + init.gapMs() - clock.now())
    state = { type: 'scheduled', cancel: delayMs > 0 ? clock.after(delayMs, read) : clock.soon(read) }
  }

  function read(): void {
    state = { type: 'reading', nextWaitMs: null }
    init.read(ownWaitMs => {
      const waitMs = ownWaitMs ?? (state.type === 'reading' ? state.nextWaitMs : null)
      state = { type: 'idle' }
      lastReadAt = clock.now()
      if (waitMs !== null) request(waitMs)
    })
  }

  return {
    request,
    cancel() {
      if (state.type === 'reading') state.nextWaitMs = null
      if (state.type !== 'scheduled') return
      state.cancel()
      state = { type: 'idle' }
    },
  }
}
