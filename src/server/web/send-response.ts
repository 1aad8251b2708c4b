// Sends the response of a route or a file at the pace of its client.
import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { RouteResponse } from '../../api/http/routes-api.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { Cancel } from '../../core/clock.ts'
import { heldOf } from '../budget/held-request.ts'
import { ClientStream } from '../streams/client-stream.ts'
import { longResponseLength } from '../streams/long-responses.ts'

/** What the thread of a route sends ahead of a client that does not read. */
const readAheadBytes = 320 * 1024
/** A write that takes longer is blocked, and the source of the body runs ahead meanwhile. */
const blockedMs = 50

/** A body that fails, or differs from its `content-length`, is cut so that it does not look complete. */
export async function sendResponse(
  reply: FastifyReply,
  response: Omit<RouteResponse, 'headers'> & { readonly headers: OutgoingHttpHeaders },
  { node, signal }: { readonly node: NodeApi; readonly signal: AbortSignal },
): Promise<void> {
  const { status, headers, body, expired } = response
  const { raw } = reply
  const isWhole = body instanceof Uint8Array
  if (isWhole && status !== 204 && status !== 304) headers['content-length'] = body.length
  raw.writeHead(status, headers)
  reply.hijack()
  if (body === null || (isWhole && reply.request.method === 'HEAD')) return void raw.end()
  const held = heldOf(reply.request.raw)
  if (isWhole && body.length < longResponseLength) {
    held?.hold(body.length)
    return void raw.end(body)
  }
  const stream = new ClientStream(raw, 'response', node.unsentBytes?.())
  const cut = (): void => stream.destroy()
  expired?.addEventListener('abort', cut)
  let missing = Number(headers['content-length'])
  let releaseAhead: Cancel | undefined
  const blocked = setTimeout(() => {
    if (stream.isFlushed || missing === 0 || held?.isFile !== false) return
    releaseAhead = held.hold(Math.min(missing || readAheadBytes, readAheadBytes))
  }, blockedMs)
  try {
    expired?.throwIfAborted()
    // The first chunk may take long, as in server-sent events.
    if (Number.isNaN(missing)) raw.flushHeaders()
    for await (const chunk of isWhole ? [body] : body) {
      missing -= chunk.length
      if (missing < 0) return cut()
      stream.write(chunk)
      blocked.refresh()
      await stream.flushed(signal)
      releaseAhead?.()
    }
    if (missing > 0) cut()
    else stream.end()
  } catch {
    // Either the client has left, or the source of the body has logged its failure.
    cut()
  } finally {
    clearTimeout(blocked)
    expired?.removeEventListener('abort', cut)
  }
}
