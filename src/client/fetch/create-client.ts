// A client that needs only `fetch`, for browsers and edge functions. The retry, resume and reconnect rules are those of the
// Node.js client.

import type { TicketScope } from '../../api/access/ticket-api.ts'
import { createOwnWrites, writtenHeader } from '../../api/commands/own-writes.ts'
import type { LoadEventsOptions, QueryOptions, TypedCalls } from '../../api/glyn-node.ts'
import type { ExecuteOptions, LoadOptions, NodeApi, ReadOptions } from '../../api/node-api.ts'
import { callTimeoutMs, defaultEventsLimit, graceMs } from '../../api/timeouts.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { Command } from '../../core/aggregate/command.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { SubscriptionFilter } from '../../core/events/event-filter.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import { aggregatePath, requestEvents, sendCommand } from '../aggregate-calls.ts'
import { checkNames, nameOf, toParameter, toPath, typeOf } from '../call-arguments.ts'
import type { HttpCall, HttpTransport } from '../http-calls.ts'
import { retryCommands, retryRead } from '../retry-policy.ts'
import { createHttpSource } from '../server-sent-events.ts'
import { type SubscribeOptions, subscribeResuming } from '../subscribe-resuming.ts'
import { createTicketCalls, type TicketCalls } from '../ticket-calls.ts'
import { type Credential, createTicketCredentials, type GetTicket } from './credentials.ts'
import { createFetchNodes, type Fetch } from './fetch-transport.ts'
import { connectAlone, connectShared, createFetchWatch, type FetchWatchOptions } from './fetch-watch.ts'
import { type HookLink, linkField, senderOption } from './hook-link.ts'
import { createSharedWatches } from './shared-watches.ts'
import { createUserSession, type GetOptionalJwt } from './user-session.ts'
import { reconnectOnUserChange } from './user-stream.ts'
import { clock, createCommandId } from './web-platform.ts'

/** Options of {@link createClient}. */
export interface FetchClientOptions {
  /** The HTTP address of a node, or the addresses of several nodes of one cluster for failover. In a page, it may be a path such as `/glyn`. */
  readonly url: string | readonly string[]
  /** An access token, for servers and edge functions. Never put one in a page. */
  readonly token?: string | undefined
  /** For pages, instead of `token`. The client calls it again when a ticket has expired. */
  readonly ticket?: GetTicket
  /** For pages with signed-in users, instead of `token` or `ticket`. All watches of the client then share one request. */
  readonly jwt?: GetOptionalJwt
  /** How long a watch or subscription tries to reconnect before it throws. Defaults to 60,000, and may be `Infinity`. */
  readonly reconnectMsMax?: number
  /** Defaults to the global `fetch`. */
  readonly fetch?: Fetch
}

/** A client from {@link createClient}. Its calls work as those of a node, and throw GlynError with the same codes. */
export interface FetchClient extends TypedCalls<FetchWatchOptions>, TicketCalls {
  /**
   * Tells a client with `jwt` that a user has signed in or out. A user's watches and subscriptions end with UNAUTHORIZED, and the React
   * hooks discard their state. Without this call, the client notices the change only at its next request.
   */
  resetUser(): void
  /** Calls the listener after each change of user. Returns a function that removes the listener. */
  onUserChange(listener: () => void): () => void
}

/** A {@link FetchClient} that can also call the application's routes. */
export interface WebClient extends FetchClient {
  /**
   * Calls a route, as the global `fetch` does, with the current JWT if a user is signed in. It never sends `token` or a ticket.
   * A request is repeated only if the node has refused its JWT before the route ran.
   */
  fetch(path: string, init?: RequestInit): Promise<Response>
}

type Parameters = Readonly<Record<string, unknown>>
type Aggregate = AnyAggregate | string
type Query = AnyQuery | string

const invalid = (message: string): GlynError => new GlynError('INVALID_ARGUMENT', message)

/** Creates a client. It makes no request yet, and needs no closing: a watch or subscription ends with its loop or signal. */
export function createClient(options: FetchClientOptions): WebClient {
  checkNames('createClient', options, 'url, token, ticket, jwt, reconnectMsMax, fetch')
  const { url, token, ticket, jwt, reconnectMsMax = 60_000, fetch: send = fetch } = options
  if (ticket !== undefined && (token !== undefined || typeof ticket !== 'function'))
    throw invalid('ticket must be a function that gets a ticket, and cannot be combined with token')
  if (jwt !== undefined && ((token ?? ticket) !== undefined || typeof jwt !== 'function'))
    throw invalid('jwt must be a function that gets a JWT, and cannot be combined with token or ticket')
  if (!(reconnectMsMax >= 0)) throw invalid('reconnectMsMax must be a number of milliseconds, or Infinity')
  const urls = [url].flat()
  const nodes = createFetchNodes(urls.length === 0 ? [''] : urls, send)
  const hooks = { onSilence: nodes.failOver }
  const ticketFor = ticket && createTicketCredentials(ticket)

  const session = jwt && createUserSession(jwt)
  const shared = session && createSharedWatches(nodes, session)
  const link: HookLink = { session }
  const writes = createOwnWrites()
  const watch = createFetchWatch(nodes, reconnectMsMax, writes)

  /** Returns the credential for one call. Calls without a scope are those that no ticket allows. */
  function credentialFor(scope?: TicketScope): Credential {
    if (session) return session.credential(scope?.type === 'answer')
    if (ticketFor === undefined) return { get: () => token }
    if (scope !== undefined) return ticketFor(scope)
    throw new GlynError(
      'FORBIDDEN',
      'a ticket opens only one answer or the events of one aggregate. Make this call through your own server',
    )
  }

  const transport = (scope?: TicketScope): HttpTransport => nodes.with(credentialFor(scope))

  /** Sends a read with retries. The options that are set become its query string. */
  const read = (
    calls: HttpTransport,
    request: Omit<HttpCall, 'timeoutMs'>,
    readOptions: ReadOptions,
  ): Promise<unknown> =>
    retryRead(
      clock,
      readOptions,
      ({ signal, ...sent }) => {
        const entries = Object.entries(sent).filter(([, value]) => value !== undefined)
        const parameters = entries.map(([name, value]): [string, string] => [name, toParameter(value)])
        const path = `${request.path}?${new URLSearchParams(parameters)}`
        return calls.call({ ...request, path, timeoutMs: (sent.timeoutMs ?? 0) + graceMs, signal })
      },
      hooks,
    )

  async function execute(
    aggregate: Aggregate,
    id: string,
    command: Command,
    { [senderOption]: sender, ...own }: ExecuteOptions & { readonly [senderOption]?: Credential } = {},
  ) {
    checkNames('a command', command, 'type, data')
    checkNames(
      'execute',
      own,
      'commandId, retry, expectedSequence, unless, after, metadata, timeoutMs, signal',
    )
    // All attempts have one credential, and therefore one user.
    const calls = nodes.with(sender ?? credentialFor())
    link.onExecute?.(typeOf(aggregate), id, own.commandId)
    let last: ExecuteOptions = {}
    const attempt: NodeApi['execute'] = (type, _id, _command, sent = {}) => {
      last = sent
      return sendCommand(calls, aggregatePath(type, id), command, sent)
    }
    try {
      const outcome = await retryCommands({ clock, createCommandId }, attempt, hooks)(
        typeOf(aggregate),
        id,
        command,
        own,
      )
      if (outcome.type !== 'accepted') return outcome
      writes.add(outcome.aggregate.type, outcome.position, outcome.token)
      shared?.include(outcome.token)
      return outcome
    } catch (cause) {
      // These errors refuse only the last attempt, and say nothing about an earlier one.
      const isRefused = hasCode(cause, 'UNAUTHORIZED', 'FORBIDDEN', 'PLUGIN_FAILED')
      if (!session || last.retry !== true || !isRefused) throw cause
      const text = `the command may have taken effect, and cannot be retried as its sender: ${cause.message}`
      throw new GlynError('OUTCOME_UNKNOWN', text, { cause, details: { commandId: last.commandId } })
    }
  }

  const client: Record<keyof WebClient | typeof linkField, unknown> = {
    [linkField]: link,
    execute,
    fetch: (path: string, init: RequestInit = {}) => nodes.route(path, init, session?.credential()),

    loadAggregate: async (aggregate: Aggregate, id: string, own: LoadOptions = {}) => {
      checkNames('loadAggregate', own, 'at, timeoutMs, signal')
      return await read(transport(), { method: 'GET', path: aggregatePath(typeOf(aggregate), id) }, own)
    },

    async loadEvents(aggregate: Aggregate, aggregateId: string, own: LoadEventsOptions = {}) {
      checkNames('loadEvents', own, 'fromSequence, limit, timeoutMs, signal')
      const aggregateType = typeOf(aggregate)
      const calls = transport({ type: 'events', aggregateType, aggregateId })
      const path = aggregatePath(aggregateType, aggregateId)
      const all = { limit: defaultEventsLimit, ...own }
      return await retryRead(clock, all, attempt => requestEvents(clock, calls, path, attempt), hooks)
    },

    async query(definition: Query, question: string, parameters: Parameters, own: QueryOptions = {}) {
      checkNames('query', own, 'after, partial, stale, timeoutMs, signal')
      const query = nameOf(definition)
      const { partial = false, written, ...others } = writes.applyTo(own)
      const headers = { 'glyn-failover': 'true', 'glyn-partial': String(partial), ...writtenHeader(written) }
      const path = `/v1/queries/${toPath({ query, question })}`
      const calls = transport({ type: 'answer', query, question, parameters })
      return await read(calls, { method: 'POST', path, headers, body: parameters }, others)
    },

    watch(definition: Query, question: string, parameters: Parameters, own: FetchWatchOptions = {}) {
      const scope = { type: 'answer', query: nameOf(definition), question, parameters } as const
      return watch(
        shared ? connectShared(shared, session, scope) : connectAlone(nodes, credentialFor(scope), scope),
        own,
      )
    },

    resetUser() {
      if (!session) throw invalid('resetUser needs a client with the option jwt. Create a new client instead')
      session.reset()
    },

    onUserChange: (listener: () => void) => session?.onChange(listener) ?? (() => {}),

    subscribe(
      supplied: SubscribeOptions & { readonly filter?: { readonly aggregates?: readonly Aggregate[] } },
    ) {
      checkNames('subscribe', supplied, 'from, history, until, order, upcast, filter, signal')
      const { aggregates, ...named } = supplied.filter ?? {}
      const filter: SubscriptionFilter = {
        ...named,
        ...(aggregates && { aggregateTypes: aggregates.map(typeOf) }),
      }
      // Definitions give the events the types of their current versions.
      const upcast = supplied.upcast ?? aggregates?.some(one => typeof one === 'object')
      const own = { ...supplied, ...(upcast && { upcast }), filter }
      const { aggregateTypes: [aggregateType] = [], aggregateId } = filter
      const isOne = aggregateType !== undefined && aggregateId !== undefined
      const calls = transport(isOne ? { type: 'events', aggregateType, aggregateId } : undefined)
      // A stream whose JWT has expired continues as after a lost connection, and the next request renews the JWT.
      const explain = (error: unknown): unknown =>
        session && hasCode(error, 'UNAUTHORIZED') ? new GlynError('UNAVAILABLE', error.message) : error
      const http = createHttpSource(Object.assign(calls, { explain }), own)
      const source = {
        ...http,
        ...(session && { open: reconnectOnUserChange(http, session) }),
        openMsMax: callTimeoutMs,
        reconnectMsMax,
      }
      return subscribeResuming(clock, source, own)
    },

    ...createTicketCalls(
      async (path, body, own) => await read(transport(), { method: 'POST', path, body }, own),
    ),
  }
  // The cast is needed because a definition's types exist only at compile time.
  return client as WebClient
}

/**
 * Stands in for an aggregate definition whose type was imported with `import type`, so that calls are typed and the bundle
 * contains none of the definition's code: `aggregateNamed<typeof order>('order')`. It is only for the calls of a client.
 */
export const aggregateNamed = <Definition extends AnyAggregate>(type: Definition['type']): Definition =>
  ({ type }) as Definition

/** Like {@link aggregateNamed}, for a query: `queryNamed<typeof seats>('seats')`. */
export const queryNamed = <Definition extends AnyQuery>(name: Definition['name']): Definition =>
  ({ name }) as Definition
