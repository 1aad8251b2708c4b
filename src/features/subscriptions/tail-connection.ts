// Tracks whether a subscription takes its batches from the store or from the live tail, and what wakes it up.
import type { Positions } from '../../core/history/position.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { FollowedAggregate } from '../../pubsub/feed-batch.ts'
import type { LiveTail, TailCursor } from '../../pubsub/live-tail.ts'

type TailEnd = ReturnType<TailCursor['end']>
type TailBatch = NonNullable<ReturnType<TailCursor['batch']>>

type State =
  /** The subscription reads the store, and wakes up on every commit. */
  | { readonly kind: 'detached'; readonly stopListening: () => void }
  /** It follows the tail, and reads the store until its positions equal the end of the tail. */
  | { readonly kind: 'joining'; readonly stopListening: () => void; readonly cursor: TailCursor }
  /** It takes the tail's batches from number `next` on. Only the tail wakes it up. */
  | { readonly kind: 'live'; readonly cursor: TailCursor; next: number }

export class TailConnection {
  readonly #sources: readonly Pick<Feed, 'onAdvance'>[]
  readonly #wake: () => void
  #state: State

  constructor(sources: readonly Pick<Feed, 'onAdvance'>[], wake: () => void) {
    this.#sources = sources
    this.#wake = wake
    this.#state = this.#detached()
  }

  get kind(): State['kind'] {
    return this.#state.kind
  }

  /** Changes from `detached` to `joining`. */
  join(tail: LiveTail, followed: FollowedAggregate | undefined, positions: Positions): void {
    if (this.#state.kind !== 'detached') return
    this.#state = { ...this.#state, kind: 'joining', cursor: tail.follow(this.#wake, followed, positions) }
  }

  /** Returns the end of the tail while joining, which is where reading the store must stop. */
  meetingPoint(): TailEnd | undefined {
    return this.#state.kind === 'joining' ? this.#state.cursor.end() : undefined
  }

  /** Changes from `joining` to `live`, once the subscription has reached this meeting point. */
  goLive({ next }: TailEnd): void {
    if (this.#state.kind !== 'joining') return
    this.#state.stopListening()
    this.#state = { kind: 'live', cursor: this.#state.cursor, next }
  }

  /**
   * Returns the next batch of the tail without consuming it, or undefined if there is none. If the tail has already
   * evicted that batch, the connection changes from `live` to `detached`.
   */
  peek(): TailBatch | undefined {
    const state = this.#state
    if (state.kind !== 'live') return undefined
    const found = state.cursor.batch(state.next)
    if (found !== null) return found
    state.cursor.leave()
    this.#state = this.#detached()
    return undefined
  }

  /** Moves past the batch that `peek` returned. */
  consume({ number }: TailBatch): void {
    if (this.#state.kind === 'live') this.#state.next = number + 1
  }

  close(): void {
    if (this.#state.kind !== 'detached') this.#state.cursor.leave()
    if (this.#state.kind !== 'live') this.#state.stopListening()
  }

  #detached(): State {
    const stops = this.#sources.map(source => source.onAdvance(this.#wake))
    const stopListening = (): void => {
      for (const stop of stops) stop()
    }
    return { kind: 'detached', stopListening }
  }
}
