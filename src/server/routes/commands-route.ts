// Many independent commands in one request. This is how `connect` sends commands that are issued concurrently.
import type { FastifyInstance, FastifyReply } from 'fastify'
import { parseCommandList, parseCommandRequest } from '../../api/commands/command-request.ts'
import { ndjson, streamHeaders, streamHeartbeatMs } from '../../api/http/media-types.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { callTimeoutMs, timeoutMsMax } from '../../api/timeouts.ts'
import { nativeImmediate } from '../../time/native-timers.ts'
import { createItemCheck } from '../access/access.ts'
import { callerOf } from '../access/callers.ts'
import { fieldsOf } from '../call-log.ts'
import type { ServerContext } from '../server-context.ts'
import { beginStream } from '../streams/begin-stream.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import type { ClientStream } from '../streams/client-stream.ts'
import { executeCommand } from './aggregate-routes.ts'

/** These responses are short and frequent, so their connection stays open. */
const { connection: _, ...headers } = streamHeaders(ndjson)

/**
 * `POST /v1/commands`: each command is authorised, validated and executed as if it had a request of its own. Responses
 * are `{"index","outcome"}` or `{"index","error"}`, in order of completion. Any status but 200 means that no command was
 * executed.
 */
export function addCommandsRoute(app: FastifyInstance, context: ServerContext): void {
  app.server.on('connection', context.intake.noteConnection)
  app.post('/v1/commands', (request, reply) => {
    const commands = parseCommandList(request.body)
    const answer = createAnswerWriter(reply, { count: commands.length, node: context.node() })
    const checkItem = createItemCheck(request, context.callers)
    // The header `traceparent` is ignored, because the commands belong to different traces.
    const origin = { caller: callerOf(request), traceparent: undefined, signal: createCallSignal(reply) }
    const timeoutMs = Math.min(...commands.map(timeoutOf))
    const start = (waitedMs: number, refusal?: Error, onAnswer?: () => void): void => {
      const refusalBody = refusal && context.errorBodyFor(request, refusal)
      commands.forEach(async ({ type, id, ...fields }, index) => {
        try {
          // Only the leader knows whether an earlier attempt took effect, so a retry is never refused here.
          if (refusal !== undefined && fields['retry'] !== true && timeoutOf(fields) <= 2 * timeoutMs) {
            context.metrics.countCommand('failed', refusal)
            if (!origin.signal.aborted) context.intake.refusals.add()
            return answer({ index, error: refusalBody })
          }
          const name = fields['command']
          await checkItem(typeof name === 'string' ? { type, id, command: name } : { type, id })
          const command = { type, id, ...parseCommandRequest(fields, 'the body') }
          answer({ index, outcome: await executeCommand(context, command, { waitedMs, ...origin }) })
        } catch (cause) {
          const error = context.errorBodyFor(request, cause)
          context.audit.refused(request, cause)
          if (error.code === 'INTERNAL')
            context.log.error({ ...fieldsOf(request), err: cause }, 'an HTTP call failed')
          answer({ index, error })
        } finally {
          onAnswer?.()
        }
      })
    }
    try {
      context.stallWatch.refuseLate(timeoutMs)
    } catch {
      // Each late command reports this error itself. After a wait, the stall would be forgotten.
      return start(0)
    }
    // Users have limits of their own, and commands that wait for those must not block other callers.
    if (origin.caller.session !== undefined) start(0)
    else context.intake.enter({ count: commands.length, timeoutMs, signal: origin.signal, start })
  })
}

const timeoutOf = ({ timeoutMs }: Readonly<Record<string, unknown>>): number =>
  typeof timeoutMs === 'number' && timeoutMs >= 1 ? Math.min(timeoutMs, timeoutMsMax) : callTimeoutMs

/**
 * Returns a function that sends one of `count` answers. The answers of one turn of the event loop share a write. If
 * that is all of them, the response is an ordinary one, which costs less than a stream.
 */
function createAnswerWriter(
  reply: FastifyReply,
  { count, node }: { readonly count: number; readonly node: NodeApi },
): (answer: object) => void {
  let missing = count
  let lines = ''
  let stream: ClientStream | undefined
  let heartbeat: NodeJS.Timeout | undefined

  function begin(): ClientStream {
    const begun = beginStream(reply, headers, 'batch', node)
    // An empty line is a heartbeat.
    heartbeat = setInterval(() => begun.isFlushed && begun.write('\n'), streamHeartbeatMs).unref()
    return begun
  }

  function flush(): void {
    const text = lines
    lines = ''
    if (text === '' || reply.request.raw.socket.destroyed) return
    if (stream === undefined && missing === 0) {
      void reply.headers(headers).send(text)
      return
    }
    stream ??= begin()
    stream.write(text)
    if (missing === 0) stream.end()
  }

  return answer => {
    const isFirst = lines === ''
    lines += `${JSON.stringify(answer)}\n`
    missing -= 1
    if (missing === 0) {
      clearInterval(heartbeat)
      flush()
    } else if (isFirst) nativeImmediate(flush)
  }
}
