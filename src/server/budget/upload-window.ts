// Widens the flow-control window of an HTTP/2 connection while it uploads. The default window allows only 64 KiB per round
// trip. A client may fill a wide window at any time, so the listener's share must have room for it.
import type { ServerHttp2Session } from 'node:http2'
import type { FairPool } from './fair-pool.ts'
import { mib } from './listener-share.ts'

const defaultBytes = 65_535
/** More than the kernel allows a TCP connection by default, because a window is refilled only when it is half empty. */
const bytesMax = 16 * mib

export class UploadWindow {
  reservedBytes = 0
  readonly #session: ServerHttp2Session
  readonly #memory: FairPool
  readonly #onReserved: () => void
  readonly #uploads = new Set<object>()
  #streamBytes = defaultBytes

  constructor(session: ServerHttp2Session, memory: FairPool, onReserved: () => void) {
    this.#session = session
    this.#memory = memory
    this.#onReserved = onReserved
  }

  /** Call it for each chunk of a long body, so that the window follows the room in the share. */
  widen(upload: object): void {
    this.#uploads.add(upload)
    this.#adjust()
  }

  end(upload: object): void {
    if (this.#uploads.delete(upload)) this.#adjust()
  }

  /** Node can only set the window of all streams together, so the uploads divide it. */
  #adjust(): void {
    const session = this.#session
    if (session.destroyed || session.pendingSettingsAck) return
    const { size } = this.#uploads
    const free = this.#memory.limits.max - this.#memory.used + this.reservedBytes
    const each = size === 0 ? 0 : Math.min(bytesMax, free / 4) / size
    // Powers of two keep changes rare.
    const wanted = each < 2 * defaultBytes ? defaultBytes : 2 ** Math.floor(Math.log2(each))
    if (wanted !== this.#streamBytes) {
      this.#streamBytes = wanted
      session.settings({ initialWindowSize: wanted }, () => this.#adjust())
      // Node refills the window of the connection whether or not a body is read, so it bounds nothing.
      session.setLocalWindowSize(bytesMax)
    }
    const reserved = wanted === defaultBytes ? 0 : wanted * size
    if (reserved === this.reservedBytes) return
    this.reservedBytes = reserved
    this.#onReserved()
  }
}
