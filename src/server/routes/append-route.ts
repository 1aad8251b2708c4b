// Appends many external events over one connection.
import type { FastifyInstance } from 'fastify'
import { toAppendBody } from '../../api/commands/append-body.ts'
import { inList } from '../../api/commands/append-list.ts'
import { checkAppend } from '../../api/commands/check-append.ts'
import { checkMetadata, parseJson } from '../../api/commands/command-request.ts'
import { refuseField } from '../../api/input/check-arguments.ts'
import type { GivenAppend, LoadedDefinitions } from '../../api/node-api.ts'
import { timeoutMsMax } from '../../api/operations/operation.ts'
import { everything } from '../../core/access/rights.ts'
import type { Metadata } from '../../core/aggregate/command.ts'
import { isOwnMetadata, removedEventType, userIdPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError, toErrorBody } from '../../core/errors.ts'
import type { RecordedEvent } from '../../core/events/record.ts'
import { fromJsonToWrite } from '../../core/json/json.ts'
import { checkEventTime } from '../../time/moment.ts'
import { type Caller, signed } from '../access/callers.ts'
import type { ServerContext } from '../server-context.ts'
import { addLineRoute, type LineCall, lineKeyOf } from './line-calls.ts'

/**
 * `POST /v1/append`: each line is the events of one append, see docs/connect/http.md. The answers, `{"key","result"}` or
 * `{"key","error"}`, come in the order of completion; appends of one aggregate are made in the order of their lines.
 */
export function addAppendRoute(app: FastifyInstance, context: ServerContext): void {
  addLineRoute(app, context, {
    path: '/v1/append',
    parse(line, lineNumber): LineCall {
      const where = `line ${lineNumber}`
      const value = parseJson(line, where, fromJsonToWrite)
      const { append, isNew, ...options } = parseAppendRequest(value, where)
      const key = lineKeyOf(value, lineNumber)
      return {
        key,
        about: append.aggregate,
        // Each line has its own lane. The node keeps the order within an aggregate, and batches the appends.
        lane: String(lineNumber),
        async run({ node, caller, signal, list }) {
          try {
            const checked = isNew ? checkSchemas(append, where, node.definitions()) : append
            const call = { ...options, signal, [inList]: list }
            const results = await node.append([signedAppend(checked, caller)], call)
            return { key, result: results.map(toAppendBody)[0] }
          } catch (error) {
            return { key, error: toErrorBody(error) }
          }
        },
      }
    },
  })
}

/**
 * Adds the caller's name to the metadata. An imported history keeps its reserved metadata, such as the original author,
 * if the caller has full permissions. Other callers get FORBIDDEN, because silently dropping that metadata would lose
 * it permanently.
 */
function signedAppend(append: GivenAppend, caller: Caller): GivenAppend {
  const metadata = JSON.parse(append.metadata) as Metadata
  const own = Object.keys(metadata).find(isOwnMetadata)
  if (caller.name === null) return append
  const refuse = (what: string): never => {
    throw new GlynError(
      'FORBIDDEN',
      `${what}, which requires the permission ${everything}. Use an access token with that permission`,
      { details: { token: caller.name, missing: everything } },
    )
  }
  // This event type would invalidate all earlier events.
  if (append.events.some(({ type }) => type === removedEventType) && !caller.mayDoEverything())
    refuse(`an event is ${removedEventType}`)
  if (append.commandId.startsWith(userIdPrefix) && !caller.mayDoEverything())
    refuse('the command id is that of a signed-in user')
  if (append.imported === true && !caller.mayDoEverything()) refuse('the append is marked as imported')
  if (own !== undefined)
    return caller.mayDoEverything() ? append : refuse(`metadata has ${JSON.stringify(own)}`)
  return { ...append, metadata: JSON.stringify(signed(metadata, caller)) }
}

// Parsing of a line of POST /v1/append.

interface AppendRequest {
  readonly append: GivenAppend
  /** True for newly created events, and false for imported ones. */
  readonly isNew: boolean
  readonly timeoutMs?: number
}

const fields = [
  'key',
  'type',
  'id',
  'expectedSequence',
  'commandId',
  'time',
  'metadata',
  'events',
  'imported',
  'timeoutMs',
]
const eventFields = ['type', 'version', 'data', 'dataText']

/** Throws INVALID_ARGUMENT or MESSAGE_TOO_LARGE that begins with `where` and names the field, its value and what is allowed. */
function parseAppendRequest(value: unknown, where: string): AppendRequest {
  const { type, id, expectedSequence, commandId, time, metadata, events, imported, timeoutMs } = checkObject(
    value,
    where,
    fields,
  )
  if (
    timeoutMs !== undefined &&
    !(typeof timeoutMs === 'number' && timeoutMs >= 1 && timeoutMs <= timeoutMsMax)
  )
    refuseField(where, 'timeoutMs', timeoutMs, `a number of milliseconds from 1 to ${timeoutMsMax}`)
  if (imported !== undefined && imported !== true) refuseField(where, 'imported', imported, 'true')
  const timeMs = checkEventTime(`${where}: time`, time, 'a time such as 2026-11-26T04:00:00.000Z')
  if (!Array.isArray(events)) refuseField(where, 'events', events, 'a list of events')
  const input = {
    aggregate: { type, id },
    expectedSequence,
    commandId,
    timeMs,
    metadata: metadata === undefined ? '{}' : JSON.stringify(checkMetadata(metadata, where)),
    events: (events as readonly unknown[]).map((event, index) =>
      parseEvent(event, `${where}: event ${index + 1}`),
    ),
  }
  const append: GivenAppend = { ...checkAppend(input as GivenAppend, where), ...(imported && { imported }) }
  // An imported history arrives verbatim as `dataText`. It may break the limits of today's schemas, so only the leader checks it, for misfits.
  const isNew = (events as readonly object[]).every(event => !('dataText' in event))
  return { append, isNew, ...(timeoutMs === undefined ? {} : { timeoutMs: timeoutMs as number }) }
}

/** Adds the defaults of the events' schemas. Throws INVALID_ARGUMENT for data that their schema refuses. */
function checkSchemas(
  append: GivenAppend,
  where: string,
  { eventIssues, dataWithDefaults }: Partial<LoadedDefinitions> = {},
): GivenAppend {
  const aggregateType = append.aggregate.type
  const events = append.events.map((event, index) => {
    const { type, version, data } = event
    const issues = eventIssues?.(aggregateType, { type, version, data: JSON.parse(data) })
    if (typeof issues === 'string')
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${where}: event ${index + 1}: the data of ${type} does not match its schema in ${aggregateType}: ${issues}`,
      )
    return { ...event, data: dataWithDefaults?.(aggregateType, event) ?? data }
  })
  return { ...append, events }
}

/** `dataText` is serialised JSON, which is stored verbatim. */
function parseEvent(value: unknown, where: string): RecordedEvent {
  const event = checkObject(value, where, eventFields)
  const { type, version = 1, dataText } = event
  if (dataText !== undefined && 'data' in event)
    refuseField(where, 'data', event['data'], 'data or dataText, not both')
  const data = dataText ?? JSON.stringify(event['data'] ?? {})
  return { type, version, data } as RecordedEvent
}

function checkObject(value: unknown, where: string, allowed: readonly string[]): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return refuseField(where, 'the value', value, `an object with ${allowed.join(', ')}`)
  const unknownField = Object.keys(value).find(field => !allowed.includes(field))
  if (unknownField === undefined) return value as Record<string, unknown>
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${where}: ${JSON.stringify(unknownField)} is not a known field; allowed: ${allowed.join(', ')}`,
    { details: { found: unknownField, allowed } },
  )
}
