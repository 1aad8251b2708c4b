// Counts the bytes that a node holds for clients that have not read them yet, over all transports, and bounds their
// total. Backpressure limits what one stream holds, but not the number of streams.
import type { Cancel, Clock } from '../clock.ts'

export interface UnsentLimits {
  /** Above this total, stalled streams are closed. */
  readonly bytesMax: number
  /** A stream is stalled when its client has read nothing for this long. A burst to healthy clients passes sooner. */
  readonly stalledMs: number
  /** Above this total, streams are closed without waiting for `stalledMs`. */
  readonly burstBytesMax: number
}

/** docs/reference/limits.md states these for users. */
export const unsentLimits: UnsentLimits = {
  bytesMax: 64 * 1024 ** 2,
  stalledMs: 1000,
  burstBytesMax: 256 * 1024 ** 2,
}

/**
 * The names are labels of metrics. `mesh` is the send queue to a mesh client. A `large-answer` does not count against
 * the limits, because it has waited for room in a queue of its own, and may alone exceed them.
 */
export const streamKinds = [
  'watch',
  'subscription',
  'history',
  'backup',
  'batch',
  'response',
  'mesh',
  'large-answer',
] as const

export type StreamKind = (typeof streamKinds)[number]

/** A closed backup starts again from the beginning, and a closed batch leaves outcomes unknown. */
const isCostlyToClose = (kind: StreamKind): boolean => kind === 'backup' || kind === 'batch'

/** The unsent bytes of one stream. */
export interface UnsentAccount {
  /**
   * Counts the bytes until the result is called. Streams that hold the same object share its bytes, which count once.
   * This may close other streams, but never this one.
   */
  hold(shared: object, bytes: number): Cancel
  /** Records that the client has read something. */
  progress(): void
  /** Releases everything that the stream holds. */
  end(): void
}

export interface UnsentBytes {
  /** `close` must drop the stream in a way that makes its client retry. The account has ended by then. */
  open(kind: StreamKind, close: () => void): UnsentAccount
  /** Records that this answer has had its turn in the queue of large answers. */
  admit(answer: Uint8Array): void
  isAdmitted(answer: Uint8Array): boolean
  /** Closes the longest-stalled stream of this kind, if its client has read nothing for `stalledMs`. */
  closeStalled(kind: StreamKind, stalledMs: number): void
  bytesOf(kind: StreamKind): number
  /** The number of streams that were closed since the node started. */
  closedOf(kind: StreamKind): number
}

export interface ClosedStream {
  readonly kind: StreamKind
  readonly stalledMs: number
  /** The total over all kinds, before the stream was closed. */
  readonly unsentBytes: number
}

export interface UnsentBytesInit {
  readonly clock: Pick<Clock, 'now' | 'after'>
  readonly limits: UnsentLimits
  onClosed(stream: ClosedStream): void
}

interface Stream {
  readonly kind: StreamKind
  readonly close: () => void
  readonly releases: Set<Cancel>
  /** When the client last read something, or when the stream began to hold bytes. */
  progressMs: number
}

export function createUnsentBytes({ clock, limits, onClosed }: UnsentBytesInit): UnsentBytes {
  const held = new Map<object, { readonly kind: StreamKind; readonly bytes: number; holders: number }>()
  /** The streams that hold bytes, the longest-stalled first. */
  const waiting = new Set<Stream>()
  const admitted = new WeakSet<ArrayBufferLike>()
  const bytesByKind = new Map<StreamKind, number>()
  const closedByKind = new Map<StreamKind, number>()
  let totalBytes = 0
  /** Set while the total exceeds `bytesMax`, because streams become stalled as time passes. */
  let cancelCheck: Cancel | undefined

  const bytesOf = (kind: StreamKind): number => bytesByKind.get(kind) ?? 0
  const closedOf = (kind: StreamKind): number => closedByKind.get(kind) ?? 0
  const exceeds = (bytes: number): boolean => totalBytes - bytesOf('large-answer') > bytes

  function count(kind: StreamKind, bytes: number): void {
    totalBytes += bytes
    bytesByKind.set(kind, bytesOf(kind) + bytes)
  }

  function progress(stream: Stream): void {
    waiting.delete(stream)
    if (stream.releases.size === 0) return
    stream.progressMs = clock.now()
    waiting.add(stream)
  }

  function hold(stream: Stream, shared: object, bytes: number): Cancel {
    const entry = held.get(shared) ?? { kind: stream.kind, bytes, holders: 0 }
    if (entry.holders === 0) {
      held.set(shared, entry)
      count(entry.kind, entry.bytes)
    }
    entry.holders += 1
    const release = (): void => {
      if (!stream.releases.delete(release)) return
      if (stream.releases.size === 0) waiting.delete(stream)
      entry.holders -= 1
      if (entry.holders > 0) return
      held.delete(shared)
      count(entry.kind, -entry.bytes)
      if (exceeds(limits.bytesMax)) return
      cancelCheck?.()
      cancelCheck = undefined
    }
    stream.releases.add(release)
    if (stream.releases.size === 1) progress(stream)
    if (exceeds(limits.bytesMax)) enforceLimits(stream)
    return release
  }

  function end(stream: Stream): void {
    for (const release of stream.releases) release()
  }

  function close(stream: Stream): void {
    const { kind } = stream
    closedByKind.set(kind, closedOf(kind) + 1)
    onClosed({ kind, stalledMs: Math.round(clock.now() - stream.progressMs), unsentBytes: totalBytes })
    end(stream)
    stream.close()
  }

  function shrinkTo(bytes: number, stalledMs: number, spared: Stream | undefined): void {
    const sinceMs = clock.now() - stalledMs
    for (const isCostly of [false, true]) {
      for (const stream of waiting) {
        if (!exceeds(bytes)) return
        if (stream.progressMs > sinceMs) break
        const { kind } = stream
        if (stream !== spared && kind !== 'large-answer' && isCostlyToClose(kind) === isCostly) close(stream)
      }
    }
  }

  function enforceLimits(spared?: Stream): void {
    shrinkTo(limits.bytesMax, limits.stalledMs, spared)
    // Without a new write the total cannot grow, so a single message above the limit may finish.
    if (spared !== undefined) shrinkTo(limits.burstBytesMax, 0, spared)
    if (!exceeds(limits.bytesMax)) return
    cancelCheck ??= clock.after(limits.stalledMs / 4, () => {
      cancelCheck = undefined
      enforceLimits()
    })
  }

  return {
    open(kind, onClose) {
      const stream: Stream = { kind, close: onClose, releases: new Set(), progressMs: 0 }
      return {
        hold: (shared, bytes) => hold(stream, shared, bytes),
        progress: () => progress(stream),
        end: () => end(stream),
      }
    },
    admit: answer => void admitted.add(answer.buffer),
    isAdmitted: answer => admitted.has(answer.buffer),
    closeStalled(kind, stalledMs) {
      const stream = waiting.values().find(one => one.kind === kind)
      if (stream !== undefined && clock.now() - stream.progressMs >= stalledMs) close(stream)
    },
    bytesOf,
    closedOf,
  }
}
