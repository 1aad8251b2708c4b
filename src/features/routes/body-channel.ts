// Streams a body between threads. The sender stays at most one window ahead of what the receiver's reader has taken.
import { releaseChunks } from '../../plugin/release-memory.ts'
import type { BodyMessage, FromRoute } from './route-messages.ts'

const windowBytes = 256 * 1024
const chunkBytesMax = 64 * 1024
const isLarge = (bytes: Uint8Array | undefined): boolean => (bytes?.length ?? 0) >= chunkBytesMax / 4
/** A message costs memory too, and an endless stream of empty chunks must fill the window. */
const costOf = (bytes: Uint8Array): number => bytes.length + 256

type Post = (message: BodyMessage) => void

export class BodySender {
  readonly #id: number
  readonly #post: Post
  #credit = windowBytes
  #isStopped = false
  #wake: (() => void) | undefined

  constructor(id: number, post: Post) {
    this.#id = id
    this.#post = post
  }

  /** Waits until the window has room. Returns false once the sender is stopped. */
  async write(chunk: Uint8Array): Promise<boolean> {
    let start = 0
    do {
      while (this.#credit <= 0 && !this.#isStopped)
        await new Promise<void>(resolve => {
          this.#wake = resolve
        })
      if (this.#isStopped) return false
      // Posting a view would post its whole buffer, which may hold the bytes of other requests.
      const bytes = new Uint8Array(chunk.subarray(start, start + chunkBytesMax))
      this.#credit -= costOf(bytes)
      this.#post({ type: 'chunk', id: this.#id, bytes })
      releaseChunks(bytes.length)
      start += chunkBytesMax
    } while (start < chunk.length)
    return true
  }

  credit(amount: number): void {
    this.#credit += amount
    this.#wake?.()
  }

  stop(): void {
    this.#isStopped = true
    this.#wake?.()
  }
}

/** The buffers to transfer with a batch. Posting would copy them twice, and a busy route sends many megabytes in one batch. */
export const largeBuffersOf = (batch: readonly FromRoute[]): ArrayBuffer[] =>
  batch.flatMap(one => (one.type === 'chunk' && isLarge(one.bytes) ? (one.bytes.buffer as ArrayBuffer) : []))

export class BodyReceiver {
  readonly #id: number
  readonly #post: Post
  #chunks: Uint8Array[] = []
  #state: 'open' | 'ended' | Error = 'open'
  #wake: (() => void) | undefined

  constructor(id: number, post: Post) {
    this.#id = id
    this.#post = post
  }

  push(bytes: Uint8Array): void {
    releaseChunks(bytes.length)
    this.#chunks.push(bytes)
    this.#wake?.()
  }

  /** With an error, the reader gets that error in place of the rest. Only the first call counts. */
  end(error?: Error): void {
    if (this.#state === 'open') this.#state = error ?? 'ended'
    this.#wake?.()
  }

  /** Returns the body if all of it has arrived. A small body does, and then needs no stream. */
  whole(): Uint8Array | undefined {
    return this.#state === 'ended' ? join(this.#chunks) : undefined
  }

  /** `onCancel` is called if the reader stops early. A generator would not notice that while it waits. */
  stream(onCancel: () => void = () => {}): AsyncIterable<Uint8Array> {
    const iterator: AsyncIterator<Uint8Array> = {
      next: () => this.#next(),
      async return() {
        onCancel()
        return { done: true, value: undefined }
      },
    }
    return { [Symbol.asyncIterator]: () => iterator }
  }

  async #next(): Promise<IteratorResult<Uint8Array>> {
    while (this.#state === 'open' && this.#chunks.length === 0)
      await new Promise<void>(resolve => {
        this.#wake = resolve
      })
    if (this.#state instanceof Error) throw this.#state
    if (this.#chunks.length === 0) return { done: true, value: undefined }
    // Small chunks are joined, so that each line of a CSV file does not cost a write.
    const chunks = this.#chunks.splice(0, isLarge(this.#chunks[0]) ? 1 : this.#chunks.length)
    const amount = chunks.reduce((sum, bytes) => sum + costOf(bytes), 0)
    if (this.#state === 'open') this.#post({ type: 'credit', id: this.#id, amount })
    return { done: false, value: join(chunks) }
  }
}

const join = (chunks: readonly Uint8Array[]): Uint8Array =>
  (chunks.length === 1 ? chunks[0] : undefined) ?? new Uint8Array(Buffer.concat(chunks))
