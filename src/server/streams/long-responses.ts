// Counts ordinary responses until they have been read. Long ones are sent like streams, so that their progress shows.
import type { OutgoingHttpHeaders } from 'node:http'
import type { FastifyInstance } from 'fastify'
import { heldOf } from '../budget/held-request.ts'
import type { ServerContext } from '../server-context.ts'
import { ClientStream } from './client-stream.ts'

/** A shorter response is written in one piece. */
export const longResponseLength = 64 * 1024

export function countLongResponses(app: FastifyInstance, context: ServerContext): void {
  app.addHook('onSend', (request, reply, payload, done) => {
    const isBody = typeof payload === 'string' || payload instanceof Uint8Array
    if (!isBody || request.method === 'HEAD') return done()
    if (payload.length < longResponseLength) {
      heldOf(request.raw)?.hold(payload.length)
      return done()
    }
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
