// Long-running calls. JSON lines report progress, and the last line has the result.
import type { FastifyInstance, FastifyReply } from 'fastify'
import { ndjson, streamHeaders } from '../../api/http/media-types.ts'
import { GlynError, toErrorBody } from '../../core/errors.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import type { ClientStream } from '../streams/client-stream.ts'

/** Updates that arrive together wait for each other. Beyond this number, the reader is slow. */
const queuedLinesMax = 100

export function addProgressRoutes(app: FastifyInstance, context: ServerContext): void {
  /** The node continues to leave if the caller disconnects. */
  app.post('/v1/leave', async (_request, reply) => {
    const node = context.node()
    await answerWithProgress(reply, context, {
      event: 'leaving',
      async run(options) {
        await node.leave(options)
        return { event: 'left', peerId: node.peerId }
      },
    })
  })

  /** If the caller disconnects, the rebuild stops after the current aggregate. */
  app.post('/v1/snapshots/rebuild', async (request, reply) => {
    const { type, id } = parseRebuild(request.body)
    const node = context.node()
    await answerWithProgress(reply, context, {
      event: 'rebuilding',
      run: async options => ({
        event: 'rebuilt',
        ...(await node.rebuildSnapshots(type, { ...options, ...(id === undefined ? {} : { id }) })),
      }),
    })
  })
}

/**
 * Streams `{"event",…progress}` lines, then the result of `run` or `{"error"}`. A failure before the first line gets an
 * HTTP error status.
 */
async function answerWithProgress(
  reply: FastifyReply,
  { closing, node }: ServerContext,
  call: {
    readonly event: string
    run(options: {
      readonly signal: AbortSignal
      readonly onProgress: (progress: object) => void
    }): Promise<object>
  },
): Promise<void> {
  let response: ClientStream | undefined
  const write = (line: object): void => {
    response ??= beginStream(reply, streamHeaders(ndjson), 'response', node())
    response.write(`${JSON.stringify(line)}\n`)
  }
  try {
    const end = await call.run({
      signal: AbortSignal.any([createCallSignal(reply), closing]),
      onProgress(progress) {
        // Skip updates for a slow reader. They would be stale when read.
        if ((response?.queuedMessages ?? 0) < queuedLinesMax) write({ event: call.event, ...progress })
      },
    })
    write(end)
  } catch (error) {
    if (!reply.sent) throw error
    write({ error: toErrorBody(error) })
  }
  response?.end()
}

function parseRebuild(body: unknown): { readonly type: string; readonly id: string | undefined } {
  const { type, id, ...rest } = (typeof body === 'object' && body !== null ? body : {}) as Record<
    string,
    unknown
  >
  const unknown = Object.keys(rest)[0]
  if (unknown !== undefined)
    throw new GlynError('INVALID_ARGUMENT', `the body has ${JSON.stringify(unknown)}; allowed: type, id`)
  if (typeof type !== 'string')
    throw new GlynError(
      'INVALID_ARGUMENT',
      'type is missing in the body; allowed: {"type":"bank_account","id"?:"acc-1"}',
    )
  if (id !== undefined && typeof id !== 'string')
    throw new GlynError('INVALID_ARGUMENT', `id is ${JSON.stringify(id)}; allowed: the id of an aggregate`)
  return { type, id }
}
