// What members answer to clients of the mesh, and how they are asked. The body of a request and of an answer is JSON.
//
//   client.call    { method, args, options }: one method of `MemberApi`, whichever operation calls it
//   client.events  a page of events, see EventsCall
//
// Members of 0.1.0 have a request of its own for each of four methods. Every later release knows these, too, and they are still
// what is sent, so that a client may ask any member of a cluster that is being upgraded.
import type { MemberApi, NodeApi } from '../api/node-api.ts'
import { type Call, callNode, type MemberMethod } from '../api/operation.ts'
import { confirm, fromSent } from '../api/subscribe-options.ts'
import { InvariantError } from '../core/assert.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import type { EventBatch, EventEnvelope } from '../core/event.ts'
import { formatOpen, parsePlace } from '../core/event-cursor.ts'
import type { EventFilter } from '../core/event-filter.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import { type Log, silentLog } from '../core/log.ts'
import { formatToken, orderOf, parseToken } from '../core/token.ts'
import type { Rpc } from '../mesh/rpc.ts'

const callMethod = 'client.call'
const eventsMethod = 'client.events'

/** One call of a method of `MemberApi`. */
export interface MemberCall {
  readonly method: MemberMethod
  readonly args: readonly unknown[]
  readonly options: Readonly<Record<string, unknown>>
}

/** The requests of 0.1.0. */
const firstForms: Readonly<Partial<Record<MemberMethod, RequestForm>>> = {
  query: {
    name: 'client.query',
    jsonMethod: 'queryJson',
    toBody: ({ args: [name, question, parameters], options: { after = null, timeoutMs } }) => ({
      ...{ name, question, parameters, after, timeoutMs },
    }),
    toCall: ({ name, question, parameters, after, timeoutMs }) => ({
      args: [name, question, parameters],
      options: { timeoutMs, ...(after === null ? {} : { after }) },
    }),
  },
  publish: {
    name: 'client.publish',
    toBody: ({ args: [message] }) => message,
    toCall: message => ({ args: [message], options: {} }),
  },
  subscribers: {
    name: 'client.subscribers',
    toBody: ({ options: { timeoutMs } }) => ({ timeoutMs }),
    toCall: options => ({ args: [], options }),
  },
  status: { name: 'client.status', toBody: () => null, toCall: () => ({ args: [], options: {} }) },
}

interface RequestForm extends Pick<Call, 'jsonMethod'> {
  readonly name: string
  toBody(call: MemberCall): unknown
  toCall(body: Readonly<Record<string, unknown>>): Omit<MemberCall, 'method'>
}

/** Events of one page. */
const pageEventsMax = 500
/** Bytes of event data in one page, so that an answer fits a frame also with one more event of the largest size. */
const pageBytesMax = 1024 * 1024
/** After the first event of a page, others are waited for so long. */
const lingerMs = 20
/** The longest that a page without events is waited for, whatever a client asks for. */
const waitMsMax = 30_000

/** Beside these: all other options of a subscription by their names, of the filter, too. A member passes over what it does not know. */
export interface EventsCall {
  /** `start`, `now`, a token, or where the page before ended. */
  readonly from: string
  /** `now`, a token, or what the first page said; null: without an end. */
  readonly until: string | null
  readonly filter: EventFilter
  /** A page without events comes after this long. */
  readonly waitMs: number
}

/** Beside these: `true` by the name of each option that 0.1.0 does not know, and the member heeds. */
export interface EventsPage {
  readonly events: readonly EventEnvelope[]
  /** Where this page begins: what it was asked for, with `start` and `now` as a token. */
  readonly from: string
  /** Where the next page begins. */
  readonly next: string
  /** `now` as a token: what was committed when the first page was asked for; null: without an end. */
  readonly until: string | null
  /** All up to `until` has been told. */
  readonly isEnd: boolean
}

/** What serving needs of a node. */
export type ServedNode = MemberApi & Pick<NodeApi, 'subscribe' | 'queryJson'>

/** Answers clients, with UNAVAILABLE as long as no node is attached. Whoever can connect may ask: the secret of the mesh is what keeps others out. */
export function serveClients(
  rpc: Rpc,
  clock: Clock,
  log: Log = silentLog,
): { attach(node: ServedNode): void } {
  let attached: ServedNode | undefined
  const ready = (): ServedNode => {
    if (attached !== undefined) return attached
    throw new GlynError('UNAVAILABLE', 'this node is not ready yet')
  }
  rpc.serve(callMethod, async (from, body) => {
    const { method, args, options } = decodeJson<MemberCall>(body)
    const node = ready()
    // The operations bring schemas along: they are loaded with the first call.
    const { memberCalls } = await import('../api/operations.ts')
    const known = memberCalls.get(method)
    if (known === undefined) throw unknownMethod(method, [...memberCalls.keys()])
    if (!Array.isArray(args) || args.length !== known.count) {
      const shown = JSON.stringify(args)?.slice(0, 200) ?? 'missing'
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${method}: args are ${shown}; allowed: a list of ${known.count}`,
      )
    }
    const { id, audited } = known.operation
    // As the HTTP API does it. All of these name in the first argument what they change.
    if (audited !== undefined)
      log.warn({ audit: id, caller: from, name: args[0] }, `audit: the client ${from} calls ${id}`)
    return await answer(node, known.call, { args, options: { ...options } })
  })
  for (const [method, { name, toCall, ...form }] of Object.entries(firstForms))
    rpc.serve(name, async (_from, body) =>
      answer(ready(), { ...form, method: method as MemberMethod }, toCall(decodeJson(body))),
    )
  rpc.serve(eventsMethod, async (_from, body) => encodeJson(await readPage(ready(), decodeJson(body), clock)))
  return {
    attach(node) {
      attached = node
    },
  }
}

async function answer(
  node: ServedNode,
  call: Pick<Call, 'method' | 'jsonMethod' | 'needsEvents'>,
  given: Omit<MemberCall, 'method'>,
): Promise<Uint8Array> {
  if (call.jsonMethod === undefined) return encodeJson((await callNode(node, call, given)) ?? null)
  return (await callNode(node, { method: call.jsonMethod }, given)) as Uint8Array
}

/** Begins as the refusal of an older release, which does not know `client.call` at all: see {@link isUnknownThere}. */
const unknownMethod = (method: unknown, allowed: readonly string[]): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `rpc method is ${JSON.stringify(`${callMethod} ${String(method)}`)}; served here: ${allowed.join(', ')}`,
  )

/** True when the member that was asked runs a release without this method. */
export const isUnknownThere = (error: unknown): error is GlynError =>
  hasCode(error, 'INVALID_ARGUMENT') && error.message.startsWith(`rpc method is "${callMethod}`)

/** How a client asks. */
export interface ClientCalls {
  call(peerId: string, call: MemberCall, options: AskOptions): Promise<unknown>
  events(peerId: string, call: EventsCall, options: AskOptions): Promise<EventsPage>
}

export interface AskOptions {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

export function createClientCalls(rpc: Rpc): ClientCalls {
  const ask = async <Answer>(
    peerId: string,
    method: string,
    request: { readonly body: unknown; readonly options: AskOptions },
  ): Promise<Answer> => {
    const { timeoutMs, signal } = request.options
    const options = signal === undefined ? { timeoutMs } : { timeoutMs, signal }
    return decodeJson<Answer>(await rpc.request(peerId, method, encodeJson(request.body), options))
  }
  return {
    call(peerId, call, options) {
      const form = firstForms[call.method]
      if (form === undefined) return ask(peerId, callMethod, { body: call, options })
      return ask(peerId, form.name, { body: form.toBody(call), options })
    },
    events: (peerId, body, options) => ask(peerId, eventsMethod, { body, options }),
  }
}

/** As many events as come at once, or none after `waitMs`. */
async function readPage(
  node: Pick<NodeApi, 'subscribe'>,
  call: EventsCall,
  clock: Clock,
): Promise<EventsPage> {
  const { from, filter, waitMs, ...others } = call
  const until = call.until === 'now' ? node.subscribe({ from: 'now' }).token() : call.until
  const leaving = new AbortController()
  const leave = (): void => leaving.abort()
  const options = fromSent({ ...others, from, until: until ?? undefined })
  const subscription = node.subscribe({
    ...options,
    filter: { ...filter, ...options.filter },
    signal: leaving.signal,
  })
  const batches = subscription.batches?.()
  if (batches === undefined) throw new InvariantError('only a node serves clients, and it has batches')
  const isPlace = from !== 'start' && from !== 'now'
  const begin = isPlace ? from : subscription.token()
  const events: EventEnvelope[] = []
  let next = begin
  let bytes = 0
  let isFull = false
  let cancel = clock.after(Math.min(Math.max(1, waitMs), waitMsMax), leave)
  try {
    for await (const batch of batches) {
      for (const [place, event] of batch.events.entries()) {
        events.push(event)
        bytes += JSON.stringify(event).length
        isFull = (events.length >= pageEventsMax || bytes >= pageBytesMax) && !isCutAfter(batch, place)
        if (!isFull) continue
        next = behind(event, batch.places[place] ?? batch.end)
        break
      }
      if (isFull) break
      next = batch.end
      if (events.length === 0) continue
      // Others come right behind the first.
      cancel()
      cancel = clock.after(lingerMs, leave)
    }
  } finally {
    cancel()
  }
  return {
    events,
    from: begin,
    next: next === '' ? 'start' : toListed(next),
    until,
    isEnd: !isFull && !leaving.signal.aborted,
    ...confirm(options),
  }
}

/** The next event is another part of the same one. */
function isCutAfter({ events }: EventBatch, place: number): boolean {
  const [last, next] = events.slice(place, place + 2)
  const { partition, index } = last?.position ?? {}
  return (
    next !== undefined &&
    next.sequence === last?.sequence &&
    next.position.index === index &&
    next.position.partition === partition
  )
}

/** Parts of the event that are left are those that the filter keeps out. Clients of 0.3.0 read no places between parts. */
function behind({ position: { partition } }: EventEnvelope, place: string): string {
  const { token, open } = parsePlace(place)
  const entry = open.get(partition)
  if (entry === undefined || entry.parts === 0) return place
  const whole = { ...entry, seen: entry.seen + 1, parts: 0 }
  return `${token}${formatOpen(new Map([...open, [partition, whole]]))}`
}

/** Clients of 0.1.0 read no packed tokens. */
function toListed(place: string): string {
  const { token } = parsePlace(place)
  return `${formatToken(parseToken(token))}${orderOf(token)}${place.slice(token.length)}`
}
