// Starts a response that its route writes directly, without Fastify.
import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyReply } from 'fastify'
import type { NodeApi } from '../../api/node-api.ts'
import type { StreamKind } from '../../core/meters/unsent-bytes.ts'
import { ClientStream } from './client-stream.ts'

/** Writes the status 200 and the headers, including those that hooks have set, and returns the stream for the body. */
export function beginStream(
  reply: FastifyReply,
  headers: OutgoingHttpHeaders,
  kind: StreamKind,
  node: Pick<NodeApi, 'unsentBytes'>,
): ClientStream {
  reply.hijack()
  reply.raw.writeHead(200, { ...(reply.getHeaders() as OutgoingHttpHeaders), ...headers })
  return new ClientStream(reply.raw, kind, node.unsentBytes?.())
}
