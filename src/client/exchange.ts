// A request whose response is read as a whole. A call needs neither a stream nor a signal, which would cost more than the
// rest of a command.
import type { Dispatcher } from 'undici'
import type { ResponseHead } from './own-answers.ts'

export interface PoolRequest {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly signal: AbortSignal
  readonly body?: string | undefined
  readonly headersTimeout?: number
  readonly bodyTimeout?: number
}

type PoolBody = AsyncIterable<Uint8Array> & Pick<Dispatcher.ResponseData['body'], 'text' | 'bytes' | 'dump'>

export type RequestInPool = (
  request: PoolRequest,
) => Promise<{ statusCode: number; headers: NodeJS.Dict<unknown>; body: PoolBody }>

export type WholeRequest = Pick<PoolRequest, 'method' | 'path' | 'headers' | 'body'>

export interface WholeResponse {
  readonly head: ResponseHead
  readonly bytes: Buffer
}

export interface Exchange {
  /** After `abort`, it may settle late or never. */
  readonly response: Promise<WholeResponse>
  abort(reason: unknown): void
}

/** `admit` runs before the body is read. If it throws, the exchange fails with that error. */
export type BeginExchange = (request: WholeRequest, admit: (head: ResponseHead) => void) => Exchange

export const toHead = (status: number, headers: NodeJS.Dict<unknown>): ResponseHead => ({
  status,
  header: name => headers[name],
})

/** Sends the request, and resolves when `admit` has accepted the head of its response. */
export async function requestAdmitted(
  request: RequestInPool,
  options: PoolRequest,
  admit: (head: ResponseHead) => void,
) {
  const { statusCode, headers, body } = await request(options)
  const head = toHead(statusCode, headers)
  try {
    admit(head)
  } catch (error) {
    // This frees the connection, and never rejects.
    void body.dump({ limit: 1 })
    throw error
  }
  return { head, body }
}

/** Builds exchanges on a pool's streamed responses. */
export const exchangeThrough =
  (request: RequestInPool): BeginExchange =>
  (options, admit) => {
    const ending = new AbortController()
    async function read(): Promise<WholeResponse> {
      const { head, body } = await requestAdmitted(request, { ...options, signal: ending.signal }, admit)
      const { buffer, byteOffset, length } = await body.bytes()
      return { head, bytes: Buffer.from(buffer, byteOffset, length) }
    }
    return { response: read(), abort: reason => ending.abort(reason) }
  }
