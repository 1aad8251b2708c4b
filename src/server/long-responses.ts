// Sends long ordinary responses like streams, so that those that nobody reads count towards the node's unsent bytes.
import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyInstance } from 'fastify'
import { ClientStream } from './client-stream.ts'
import type { ServerContext } from './server-context.ts'

/** A shorter response fits into the buffer of its socket. */
export const longResponseLength = 64 * 1024

export function countLongResponses(app: FastifyInstance, context: ServerContext): void {
  app.addHook('onSend', (request, reply, payload, done) => {
    const isBody = typeof payload === 'string' || payload instanceof Uint8Array
    if (!isBody || payload.length < longResponseLength || request.method === 'HEAD') return done()
    const bytes = typeof payload === 'string' ? Buffer.from(payload) : payload
    const unsent = context.attached()?.unsentBytes?.()
    const headers = { ...(reply.getHeaders() as OutgoingHttpHeaders), 'content-length': bytes.length }
    // Fastify writes nothing, because `done` is not called.
    reply.hijack()
    reply.raw.writeHead(reply.statusCode, headers)
    const kind = unsent?.isAdmitted(bytes) === true ? 'large-answer' : 'response'
    const stream = new ClientStream(reply.raw, kind, unsent)
    stream.write(bytes)
    stream.end()
  })
}
