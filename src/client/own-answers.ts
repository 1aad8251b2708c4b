// Refuses a response that does not answer the client's own request: a redirect, the answer to a changed method, or a
// proxy's own JSON. This file also runs in browsers.
import { methodHeader } from '../api/http/media-types.ts'
import { GlynError } from '../core/errors.ts'
import { type Timers, withHardDeadline } from '../time/waiting.ts'
import { parseAnswer } from './http-protocol.ts'

export interface ResponseHead {
  readonly status: number
  header(name: string): unknown
}

export interface JsonResponse extends ResponseHead {
  /** The parsed body, or its bytes. */
  readonly answer: unknown
}

/** Every release refuses this request without an effect. Pages may send it too, even with a ticket. */
export const refusedPath = '/v1/aggregates/probe/probe/events?probe'
/** A probe that takes longer proves nothing, and the response that waits for it is accepted. */
const probeMsMax = 1000

/**
 * Throws INVALID_CONFIGURATION if the node has received another method, as after `fetch` has followed a 301, 302 or 303.
 * Throws UNAVAILABLE for a redirect that was not followed, because it may be temporary.
 */
export function checkHead(name: string, method: string, { status, header }: ResponseHead): void {
  const received = header(methodHeader)
  if (received && received !== method)
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `a redirect at ${name} has turned ${method} into ${received}. Use the node's final address, or redirect with HTTP 307 or 308`,
    )
  const location = status >= 300 && status < 400 && header('location')
  if (location)
    throw new GlynError(
      'UNAVAILABLE',
      `${name} redirects to ${JSON.stringify(String(location).slice(0, 200))} (HTTP ${status}). Use the node's final address`,
    )
}

/** Every node sends this header. */
const hasRequestId = ({ header }: ResponseHead): boolean => Boolean(header('x-request-id'))

/** A proxy's objects may differ in their values, such as a time or the path. */
function shapeOf(name: string, { answer, status }: JsonResponse): string {
  const value: unknown =
    answer instanceof Uint8Array ? parseAnswer(new TextDecoder().decode(answer), status, name) : answer
  return Array.isArray(value) || typeof value !== 'object'
    ? JSON.stringify(value)
    : `{${Object.keys(value ?? {})}}`
}

/**
 * A missing mark proves nothing, because proxies may remove it. There are two proofs:
 * - The address gives the same kind of result for a request that every node refuses.
 * - The address passes on a node's headers, and the response has none of them.
 */
const isForeign = (name: string, response: JsonResponse, probed: JsonResponse): boolean =>
  probed.header(methodHeader)
    ? hasRequestId(probed) && !hasRequestId(response)
    : probed.status < 300 && shapeOf(name, probed) === shapeOf(name, response)

/** Rejects with UNAVAILABLE if a successful response is provably not a node's. `probe` requests {@link refusedPath}. */
export type ResultCheck = (
  name: string,
  response: JsonResponse,
  probe: (signal: AbortSignal) => Promise<JsonResponse>,
) => Promise<void> | undefined

/** An address is probed only when a result has no mark, and only once while its results are accepted. */
export function createResultCheck(timers: Timers): ResultCheck {
  const probes = new Map<string, Promise<JsonResponse | undefined>>()
  const late = (): GlynError => new GlynError('TIMEOUT', 'the probe got no answer')
  return (name, response, probe) => {
    if (response.header(methodHeader)) return void probes.delete(name)
    // A failed probe is no evidence. A gateway may allow only some paths.
    const probing =
      probes.get(name) ?? withHardDeadline(timers, probeMsMax, probe, { late }).catch(() => undefined)
    probes.set(name, probing)
    return probing.then(probed => {
      if (probed === undefined || !isForeign(name, response, probed)) return
      probes.delete(name)
      throw new GlynError(
        'UNAVAILABLE',
        `a proxy at ${name} has answered in place of the node (HTTP ${response.status}); check that it is a glyn-node`,
      )
    })
  }
}
