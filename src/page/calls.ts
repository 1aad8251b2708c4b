// Calls to the node that serves this page. They carry the access token and a deadline, and polling pauses while the tab
// is hidden.
import { useCallback, useEffect, useRef, useState } from 'preact/hooks'
import { escapeDotSegments } from '../api/http/dot-segments.ts'
import { callTimeoutMs } from '../api/timeouts.ts'
import { explainProbe, isAmbiguousPath, probePath } from '../client/decoding-proxy.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { messageOf } from '../core/errors.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { findNodePath, nodePath } from './node-path.ts'

/** Longer than the node's own timeout, whose error names the cause. */
const answerMsMax = callTimeoutMs + 5000
/** Several clusters may share an origin, and with it the storage. */
const tokenName = (): string => `glyn-token${nodePath().slice(0, -1)}`

/** The access token, stored for this tab only. */
export const token = {
  get: (): string | null => sessionStorage.getItem(tokenName()),
  set: (value: string): void => sessionStorage.setItem(tokenName(), value),
  forget: (): void => sessionStorage.removeItem(tokenName()),
}

/** `code` is from docs/reference/errors.md, or null if the node did not respond. */
export class CallError extends Error {
  readonly code: string | null
  readonly details: unknown
  constructor(code: string | null, message: string, options?: ErrorOptions & { readonly details?: unknown }) {
    super(message, options)
    this.code = code
    this.details = options?.details
  }
}

export const toCallError = (failure: unknown): CallError =>
  failure instanceof CallError ? failure : new CallError(null, messageOf(failure))

export interface CallOptions {
  readonly method?: 'GET' | 'POST' | 'DELETE'
  /** The body. */
  readonly json?: string
  readonly signal?: AbortSignal
  readonly timeoutMs?: number
  /** Error statuses that count as a valid response. */
  readonly alsoFine?: readonly number[]
}

/** Throws CallError. UNAUTHORIZED also opens the token form. See {@link onLocked}. */
export async function send(path: string, options: CallOptions = {}): Promise<Response> {
  const { method = 'GET', json, signal, timeoutMs, alsoFine = [] } = options
  if (isAmbiguousPath(`/${path}`) && `/${path}` !== probePath) await refuseDecodingProxy(signal)
  const noResponse = (cause: unknown): never => {
    signal?.throwIfAborted()
    throw new CallError(null, 'the node did not respond', { cause })
  }
  await findNodePath().catch(noResponse)
  // The node refuses the placeholder, whereas `fetch` would throw for a character that no header can carry.
  const known = token.get()?.replace(/[^ -\xff]/g, '?') ?? null
  const signals = [signal, timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs)]
  const response = await fetch(location.origin + nodePath() + escapeDotSegments(path), {
    method,
    headers: {
      ...(known === null ? {} : { authorization: `Bearer ${known}` }),
      ...(json === undefined ? {} : { 'content-type': 'application/json' }),
    },
    ...(json === undefined ? {} : { body: json }),
    signal: AbortSignal.any(signals.filter(each => each !== undefined)),
    cache: 'no-store',
    // A redirect within the origin would take the token along.
    redirect: 'manual',
  }).catch(noResponse)
  if (response.ok || alsoFine.includes(response.status)) return response
  const { error } = (await response.json().catch(() => ({}))) as {
    readonly error?: { readonly code: string; readonly message: string; readonly details?: unknown }
  }
  if (error === undefined) throw errorOfProxy(response)
  if (error.code === 'UNAUTHORIZED') dispatchEvent(new Event('locked'))
  throw new CallError(error.code, error.message, { details: error.details })
}

function errorOfProxy({ type, status, headers }: Response): CallError {
  if (type === 'opaqueredirect')
    return new CallError('UNAVAILABLE', 'a proxy responded with a redirect. Reload the page')
  if (/^Basic\b/i.test(headers.get('www-authenticate') ?? ''))
    return new CallError(
      'INVALID_CONFIGURATION',
      'a proxy asks for a Basic password, which needs the same header as the access token. Turn the password off for /v1',
    )
  return new CallError(null, `a proxy responded with HTTP ${status}`)
}

async function refuseDecodingProxy(signal: AbortSignal | undefined): Promise<void> {
  await send(probePath.slice(1), { timeoutMs: answerMsMax, ...(signal && { signal }) }).catch(
    (error: unknown) => {
      const text = explainProbe(error, location.origin)
      if (text !== undefined) throw new CallError('INVALID_CONFIGURATION', text)
      if (!(error instanceof CallError && error.code === 'INVALID_ARGUMENT')) throw error
    },
  )
}

/** The JSON answer. Throws CallError. */
export async function call<Answer>(path: string, options: CallOptions = {}): Promise<Answer> {
  const response = await send(path, { timeoutMs: answerMsMax, ...options })
  return (await response.json()) as Answer
}

export const pathOfAggregate = ({ type, id }: AggregateKey): string =>
  `${encodeURIComponent(type)}/${encodeURIComponent(id)}`

/** Reads the events of an aggregate, starting at the sequence `from`. Throws CallError. */
export async function readEvents(
  aggregate: AggregateKey,
  from: number,
  limit: number,
): Promise<readonly EventEnvelope[]> {
  const path = `v1/aggregates/${pathOfAggregate(aggregate)}/events?from=${from}&limit=${limit}`
  const lines = (await (await send(path, { timeoutMs: answerMsMax })).text()).split('\n')
  return lines.filter(line => line !== '').map(line => JSON.parse(line) as EventEnvelope)
}

/** Calls the listener when the node requires a token, or a different one. Returns a function that unsubscribes. */
export function onLocked(listener: () => void): () => void {
  addEventListener('locked', listener)
  return () => removeEventListener('locked', listener)
}

/** Resolves when this tab is visible. */
async function isVisible(signal: AbortSignal): Promise<void> {
  while (document.hidden && !signal.aborted)
    await new Promise(resolve => {
      document.addEventListener('visibilitychange', resolve, { once: true, signal })
      signal.addEventListener('abort', resolve, { once: true })
    })
}

export const pause = (ms: number, signal: AbortSignal): Promise<void> =>
  new Promise(resolve => {
    const end = (): void => {
      clearTimeout(timer)
      // Remove the listener, because the signal may live for days and this runs every few seconds.
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    signal.addEventListener('abort', end, { once: true })
  })

export interface Polled<Answer> {
  /** The last successful response. It is kept while later calls fail. */
  readonly answer: Answer | null
  readonly answeredAtMs: number
  /** The error of the last call. */
  readonly error: CallError | null
  /** Polls immediately. */
  readonly refresh: () => void
}

/**
 * Polls while the tab is visible. `name` identifies the request: a new name resets the result, and null disables
 * polling.
 */
export function usePolled<Answer>(
  name: string | null,
  everyMs: number,
  ask: (signal: AbortSignal) => Promise<Answer> = signal => call<Answer>(name ?? '', { signal }),
): Polled<Answer> {
  const empty = { name, answer: null, answeredAtMs: 0, error: null }
  const [seen, setSeen] = useState<Omit<Polled<Answer>, 'refresh'> & { readonly name: string | null }>(empty)
  const [round, setRound] = useState(0)
  const latest = useRef(ask)
  latest.current = ask
  useEffect(() => {
    if (name === null) return setSeen(empty)
    const stop = new AbortController()
    const { signal } = stop
    const poll = async (): Promise<void> => {
      while (!signal.aborted) {
        await isVisible(signal)
        try {
          const answer = await latest.current(signal)
          if (!signal.aborted) setSeen({ name, answer, answeredAtMs: Date.now(), error: null })
        } catch (error) {
          if (signal.aborted) return
          setSeen(before => ({ ...(before.name === name ? before : empty), error: toCallError(error) }))
        }
        await pause(everyMs, signal)
      }
    }
    void poll()
    return () => stop.abort()
  }, [name, everyMs, round])
  const refresh = useCallback(() => setRound(before => before + 1), [])
  return { ...(seen.name === name ? seen : empty), refresh }
}
