// Streams a backup over HTTP as it is read from the logs of all partitions.
import { once } from 'node:events'
import type { FastifyInstance } from 'fastify'
import { octets, streamHeaders } from '../api/media-types.ts'
import { beginStream } from './begin-stream.ts'
import { createCallSignal } from './call-signal.ts'
import type { ServerContext } from './server-context.ts'

/** `GET /v1/backup`. A failure becomes the last frame, so that the response is not a valid backup. */
export function addBackupRoute(app: FastifyInstance, context: ServerContext): void {
  app.get('/v1/backup', async (request, reply) => {
    if (request.method === 'HEAD') return reply.headers(streamHeaders(octets)).send()
    const signal = AbortSignal.any([context.closing, createCallSignal(reply)])
    const bytes = context.node().backup({ signal })[Symbol.asyncIterator]()
    // The first bytes determine the HTTP status.
    let next = await bytes.next()
    const raw = beginStream(reply, streamHeaders(octets))
    try {
      for (; next.done !== true; next = await bytes.next())
        if (!raw.write(next.value)) await once(raw, 'drain', { signal })
    } catch (error) {
      if (!signal.aborted) context.log.warn({ err: error }, 'a backup ended early')
    } finally {
      await bytes.return?.()
      raw.end()
    }
  })
}
