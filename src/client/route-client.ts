// A client for a node in another process, through its control server. It loads no package, so that CLI commands start quickly.

import { createCommandId } from '../api/commands/command-id.ts'
import { pickSent } from '../api/commands/execute-options.ts'
import { readAnswerLines } from '../api/input/read-lines.ts'
import type { ExecuteOptions, LeaveProgress, NodeApi } from '../api/node-api.ts'
import type { CalledApi } from '../api/operations/operations.ts'
import type {
  InspectionApi,
  SnapshotRebuildProgress,
  SnapshotRebuildSummary,
} from '../api/status/inspection.ts'
import { callTimeoutMs } from '../api/timeouts.ts'
import { type ErrorBody, fromErrorBody, GlynError } from '../core/errors.ts'
import { systemClock } from '../platform/system-clock.ts'
import { withCause } from '../readers/reactions/cause.ts'
import { interruptible } from '../time/interruptible.ts'
import { linkSignal } from '../time/linked-signal.ts'
import { aggregatePath, requestEvents, sendCommand } from './aggregate-calls.ts'
import { sendAppends } from './append-call.ts'
import { type BatchConnection, openBatchConnection } from './batch-connection.ts'
import { createCalledApi } from './call-client.ts'
import { combineCommands, type SendCommand } from './combine-commands.ts'
import { createHttpCalls, type HttpCalls, type HttpRoute } from './http-calls.ts'
import { createHttpWatch } from './http-watch.ts'
import { createHttpSource } from './server-sent-events.ts'
import { subscribeResuming } from './subscribe-resuming.ts'

/** A leaving node reports progress several times a second, but only after the controller has accepted the request. */
const leaveSilenceMsMax = 15_000

export interface ControlClient
  extends CalledApi,
    Pick<
      NodeApi,
      'execute' | 'loadEvents' | 'watch' | 'subscribe' | 'append' | 'rebuildSnapshots' | 'backup' | 'leave'
    >,
    Pick<HttpCalls, 'name' | 'onSilence' | 'isClosed' | 'close'> {
  openBatch(): BatchConnection
  /** Makes one attempt at a route that has no method of a node. */
  readonly call: HttpCalls['call']
}

export interface ControlOptions {
  /** Combines concurrent commands into batches. */
  readonly batch?: boolean
}

/** Connects on first use. Throws INVALID_ARGUMENT for an invalid URL. */
export function createRouteClient(target: HttpRoute, { batch = false }: ControlOptions = {}): ControlClient {
  const calls = createHttpCalls(target)
  const send: SendCommand = batch
    ? combineCommands(calls, systemClock)
    : ({ type, id }, command, options) => sendCommand(calls, aggregatePath(type, id), command, options)
  const closed = new AbortController()
  return {
    ...createCalledApi(calls),
    watch: createHttpWatch(target, { currentUrl: () => calls.name, closed: closed.signal }),
    name: calls.name,
    async execute(type, id, command, options = {}) {
      const { commandId = createCommandId(), metadata, signal } = options
      const own = Object.assign(pickSent(options), { commandId, metadata: withCause(metadata, type), signal })
      return await send({ type, id }, command, own as ExecuteOptions)
    },
    loadEvents: (type, id, options = {}) =>
      requestEvents(systemClock, calls, aggregatePath(type, id), options),
    subscribe(options) {
      // With several addresses, the first one may not be the right one.
      const patience = target.cluster && { openMsMax: callTimeoutMs }
      const source = { ...createHttpSource(calls, options), ...patience }
      return subscribeResuming(systemClock, source, options, closed.signal)
    },
    onSilence: calls.onSilence,
    isClosed: calls.isClosed,
    async close() {
      closed.abort(new GlynError('SHUTTING_DOWN', 'this client is closed'))
      await calls.close()
    },
    append: (appends, { timeoutMs = callTimeoutMs, ...options } = {}) =>
      sendAppends(calls, appends, { ...options, timeoutMs }),
    rebuildSnapshots: (type, options) => rebuildSnapshots(calls, type, options),
    backup: ({ signal } = {}) =>
      interruptible(left => readBackupBytes(calls, linkSignal([signal, left]).signal)),
    async leave({ signal, onProgress } = {}) {
      await followProgress(calls, {
        path: '/v1/leave',
        silenceMsMax: leaveSilenceMsMax,
        signal,
        end: 'left',
        onProgress: ({ event: _, ...progress }: LeaveProgress & { readonly event: string }) =>
          onProgress?.(progress),
        cutOff: 'it had left the cluster; it continues to leave when it is restarted',
      })
    },
    openBatch: () => openBatchConnection(calls),
    call: calls.call,
  }
}

// The client side of GET /v1/backup.

/** A node reports an unreadable partition after half a minute, so this must be longer. */
const silenceMsMax = 60_000

/** Streams the backup. Throws the node's error, UNAVAILABLE for a lost connection, or the signal's reason. */
async function* readBackupBytes(calls: HttpCalls, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const call = { method: 'GET', path: '/v1/backup', headers: {}, silenceMsMax, signal } as const
  try {
    yield* await calls.stream(call)
  } catch (error) {
    signal.throwIfAborted()
    throw calls.explain(error)
  }
}

// Calls that report progress. See src/server/routes/progress-routes.ts.

type ProgressLine =
  | { readonly event: string; readonly error?: undefined }
  | { readonly event?: undefined; readonly error: ErrorBody }

/** Returns the final line. Throws the node's error, or UNAVAILABLE if the response ends early. */
async function followProgress<Progress>(
  calls: HttpCalls,
  call: {
    readonly path: string
    readonly body?: object
    readonly silenceMsMax: number
    readonly signal: AbortSignal | undefined
    /** The event of the last line. */
    readonly end: string
    readonly onProgress: (progress: Progress) => void
    /** Completes the error message "ended before …" with what is unfinished and what to do. */
    readonly cutOff: string
  },
): Promise<object> {
  const { path, body, silenceMsMax, signal } = call
  const answer = await calls.stream({
    method: 'POST',
    path,
    headers: body === undefined ? {} : { 'content-type': 'application/json' },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    silenceMsMax,
    signal: signal ?? new AbortController().signal,
  })
  try {
    for await (const group of readAnswerLines(answer)) {
      for (const text of group) {
        if (text === '') continue
        const line = JSON.parse(text) as ProgressLine
        if (line.event === undefined) throw fromErrorBody(line.error)
        if (line.event === call.end) return line
        call.onProgress(line as Progress)
      }
    }
  } catch (error) {
    signal?.throwIfAborted()
    throw calls.explain(error)
  }
  throw new GlynError('UNAVAILABLE', `${calls.name} closed the connection before ${call.cutOff}`)
}

/** A node reports progress about once a second while it replays an aggregate. */
const replaySilenceMsMax = 30_000

async function rebuildSnapshots(
  calls: HttpCalls,
  type: string,
  { id, signal, onProgress }: Parameters<InspectionApi['rebuildSnapshots']>[1] = {},
): Promise<SnapshotRebuildSummary> {
  const end = await followProgress(calls, {
    path: '/v1/snapshots/rebuild',
    body: { type, ...(id === undefined ? {} : { id }) },
    silenceMsMax: replaySilenceMsMax,
    signal,
    end: 'rebuilt',
    onProgress: ({ done, total, current }: SnapshotRebuildProgress) => onProgress?.({ done, total, current }),
    cutOff: 'all snapshots were rebuilt; run the rebuild again',
  })
  const { event: _, ...summary } = end as SnapshotRebuildSummary & { readonly event: string }
  return summary
}
