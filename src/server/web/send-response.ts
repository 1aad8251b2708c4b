// Sends the response of a route or a file at the pace of its client.
import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { NodeApi } from '../../api/node-api.ts'
import type { RouteResponse } from '../../api/routes-api.ts'
import { ClientStream } from '../client-stream.ts'
import { longResponseLength } from '../long-responses.ts'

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
  if (isWhole && body.length < longResponseLength) return void raw.end(body)
  const stream = new ClientStream(raw, 'response', node.unsentBytes?.())
  const cut = (): void => stream.destroy()
  expired?.addEventListener('abort', cut)
  let missing = Number(headers['content-length'])
  try {
    expired?.throwIfAborted()
    // The first chunk may take long, as in server-sent events.
    if (Number.isNaN(missing)) raw.flushHeaders()
    for await (const chunk of isWhole ? [body] : body) {
      missing -= chunk.length
      if (missing < 0) return cut()
      stream.write(chunk)
      await stream.flushed(signal)
    }
    if (missing > 0) cut()
    else stream.end()
  } catch {
    // Either the client has left, or the source of the body has logged its failure.
    cut()
  } finally {
    expired?.removeEventListener('abort', cut)
  }
}
