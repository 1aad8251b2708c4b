// Streams a backup over HTTP as it is read from the logs of all partitions.
import type { FastifyInstance } from 'fastify'
import { octets, streamHeaders } from '../../api/http/media-types.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import { createCallSignal } from '../streams/call-signal.ts'

/** `GET /v1/backup`. A failure becomes the last frame, so that the response is not a valid backup. */
export function addBackupRoute(app: FastifyInstance, context: ServerContext): void {
  app.get('/v1/backup', async (request, reply) => {
    if (request.method === 'HEAD') return reply.headers(streamHeaders(octets)).send()
    const gone = createCallSignal(reply)
    const signal = AbortSignal.any([context.closing, gone])
    const node = context.node()
    const bytes = node.backup({ signal })[Symbol.asyncIterator]()
    // The first bytes determine the HTTP status.
    let next = await bytes.next()
    const response = beginStream(reply, streamHeaders(octets), 'backup', node)
    try {
      for (; next.done !== true; next = await bytes.next()) {
        response.write(next.value)
        // A stopping server still sends the frame that reports the failure.
        await response.flushed(gone)
      }
    } catch (error) {
      if (!signal.aborted) context.log.warn({ err: error }, 'a backup ended early')
    } finally {
      await bytes.return?.()
      response.end()
    }
  })
}
