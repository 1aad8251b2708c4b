// The routes of the page. Each view, aggregate, event, filter and failure has a shareable URL.
import type { AggregateKey } from '../core/aggregate/command.ts'
import { parseEventId } from '../core/events/record.ts'

/** A parsed URL fragment, such as `/aggregates/order/o-300` or `/events?eventType=OrderPlaced`. */
export interface Route {
  readonly view: string
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

export function parseRoute(hash: string): Route {
  const [path = '', query = ''] = hash.replace(/^#\/?/, '').split('?', 2)
  const [view = '', ...rest] = path.split('/').map(decodePart)
  return { view, path: rest.filter(part => part !== ''), query: new URLSearchParams(query) }
}

/** Tolerates invalid escapes, because a user may have typed the URL. */
export function decodePart(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}

/** Builds a link. Empty values of `query` are omitted. */
export function hrefOf(path: readonly string[], query: Readonly<Record<string, string>> = {}): string {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== ''))
  return `#/${path.map(encodeURIComponent).join('/')}${search.size === 0 ? '' : `?${search}`}`
}

/** `event` selects the state after the event with that sequence. */
export const hrefOfAggregate = ({ type, id }: AggregateKey, event?: number): string =>
  hrefOf(['aggregates', type, id], event === undefined ? {} : { event: String(event) })

/** Returns the event sequence in the route, or null. */
export function eventOfRoute({ query }: Route): number | null {
  const text = query.get('event') ?? ''
  return /^[1-9]\d{0,14}$/.test(text) ? Number(text) : null
}

export function hrefOfEvent(id: string): string {
  const event = parseEventId(id)
  if (event === null) return hrefOf(['find', id])
  return hrefOf(['events', event.aggregate.type, event.aggregate.id, String(event.sequence)])
}

/** `of` is an aggregate such as `order/o-300`, or an event, command or correlation id. */
export const hrefOfStory = (of: string): string => hrefOf(['story', of])

export const hrefOfRun = (
  workflow: string,
  id: string,
  query: Readonly<Record<string, string>> = {},
): string => hrefOf(['workflows', workflow, id], query)
