// The client side of POST /v1/append. It sends the appends of one call and returns their results in order.

import { inList, type ListOption } from '../api/commands/append-list.ts'
import { inOrder, ndjson } from '../api/http/media-types.ts'
import { readAnswerLines } from '../api/input/read-lines.ts'
import type { GivenAppend, GivenAppendResult } from '../api/node-api.ts'
import { type ErrorBody, fromErrorBody, GlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { fromJsonToWrite } from '../core/json/json.ts'
import { checkEncodable } from '../core/json/json-size.ts'
import { limits } from '../core/limits.ts'
import { toStoredEvent } from '../store/event-envelope.ts'
import { type HttpCalls, inBodies } from './http-calls.ts'

/** A node responds within the append's deadline. This allows extra time for the network. */
const graceMs = 1000

type Answer = { readonly key: number | null } & (
  | { readonly result: ResultBody }
  | { readonly error: ErrorBody }
)
type ResultBody =
  | { readonly type: 'appended'; readonly position: { readonly partition: number; readonly index: number } }
  | { readonly type: 'conflict'; readonly sequence: number }
  | { readonly type: 'duplicate'; readonly events: readonly EventEnvelope[] }

/** As `NodeApi.append`. Also throws NODE_NOT_RUNNING, UNAUTHORIZED, and UNAVAILABLE for a lost connection. */
export async function sendAppends(
  calls: HttpCalls,
  appends: readonly GivenAppend[],
  {
    timeoutMs,
    signal,
    [inList]: list,
  }: ListOption & { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
): Promise<readonly GivenAppendResult[]> {
  const results: (GivenAppendResult | undefined)[] = appends.map(() => undefined)
  const errors: GlynError[] = []
  for (const [index, { events }] of appends.entries())
    checkEncodable(`append ${index + 1} has`, events, limits.entryBytesMax)
  const lines = appends.map((append, key) => ({
    line: `${JSON.stringify({ key, ...toLine(append), timeoutMs })}\n`,
  }))
  try {
    // Requests are sequential, so that the appends of an aggregate keep their order.
    for (const part of inBodies(lines)) {
      const answers = await calls.stream({
        method: 'POST',
        path: '/v1/append',
        headers: { 'content-type': ndjson, ...(list !== undefined && { prefer: inOrder }) },
        body: part.map(({ line }) => line).join(''),
        silenceMsMax: timeoutMs + graceMs,
        signal: signal ?? new AbortController().signal,
      })
      for await (const group of readAnswerLines(answers)) {
        for (const line of group) {
          if (line === '') continue
          const answer = fromJsonToWrite(line) as Answer
          if ('error' in answer) errors.push(fromErrorBody(answer.error))
          else if (answer.key !== null) results[answer.key] = toResult(answer.result)
        }
      }
      if (errors.length > 0) break
    }
  } catch (error) {
    signal?.throwIfAborted()
    throw calls.explain(error)
  }
  // A permanent error is more informative than a retryable one.
  const error = errors.find(({ retryable }) => !retryable) ?? errors[0]
  if (error !== undefined) throw error
  return results.map(result => {
    if (result !== undefined) return result
    throw new GlynError('UNAVAILABLE', `${calls.name} ended the response before every append had a result`)
  })
}

function toLine(append: GivenAppend): object {
  const { aggregate, expectedSequence, commandId, timeMs, metadata, events, imported } = append
  return {
    type: aggregate.type,
    id: aggregate.id,
    expectedSequence,
    commandId,
    time: new Date(timeMs).toISOString(),
    metadata: JSON.parse(metadata) as unknown,
    events: events.map(({ type, version, data }) => ({ type, version, dataText: data })),
    imported,
  }
}

function toResult(body: ResultBody): GivenAppendResult {
  switch (body.type) {
    case 'appended':
      return { type: 'appended', ...body.position }
    case 'conflict':
      return body
    case 'duplicate':
      return {
        type: 'duplicate',
        events: body.events.map(toStoredEvent),
      }
  }
}
