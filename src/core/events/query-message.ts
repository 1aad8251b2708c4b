// Transient messages to queries. They resemble events, but are broadcast to every node and never stored.

import type { AggregateKey } from '../aggregate/command.ts'
import { checkAggregateKey, checkName } from '../aggregate/names.ts'
import { GlynError } from '../errors.ts'
import { NotJson, toJson } from '../json/json.ts'
import { checkDepth } from '../json/json-depth.ts'
import { checkEncodable } from '../json/json-size.ts'
import { checkBytes, limits } from '../limits.ts'
import { showValue } from '../text/format.ts'

/** A message to publish. `data` is any JSON value and defaults to `{}`. */
export interface NewQueryMessage<Type extends string = string, Data = unknown> {
  readonly type: Type
  readonly data?: Data
  /** The aggregate that the message concerns, if any. It need not exist. */
  readonly aggregate?: AggregateKey
}

/** The message that a query's `onMessage` receives. */
export interface QueryMessage<Type extends string = string, Data = unknown> {
  /** A unique UUIDv7. */
  readonly id: string
  readonly type: Type
  readonly data: Data
  readonly aggregate: AggregateKey | null
  /** The time of publication on the publisher's clock, as ISO 8601 in UTC. */
  readonly time: string
  /** The peer id of the publishing node. */
  readonly publisher: string
}

/** A validated message, with `data` serialized as JSON. */
export interface CheckedMessage {
  readonly type: string
  readonly data: string
  readonly aggregate: AggregateKey | null
}

/** Throws INVALID_ARGUMENT that names the field, and MESSAGE_TOO_LARGE. */
export function checkMessage(message: unknown): CheckedMessage {
  if (typeof message !== 'object' || message === null || Array.isArray(message)) {
    throw invalid('the message', message, 'an object with type, data, aggregate')
  }
  const unknown = Object.keys(message).find(field => !['type', 'data', 'aggregate'].includes(field))
  if (unknown !== undefined) throw invalid('a field of the message', unknown, 'type, data, aggregate')
  const { type, data, aggregate } = message as Record<string, unknown>
  checkName('message type', type)
  if (aggregate !== undefined) {
    if (typeof aggregate !== 'object' || aggregate === null)
      throw invalid('aggregate', aggregate, '{ type, id }')
    checkAggregateKey(aggregate as AggregateKey)
  }
  checkEncodable(`message ${type} has`, data, limits.messageBytesMax)
  const text = textOf(data)
  checkBytes(`message ${type}`, text, limits.messageBytesMax)
  checkDepth(text, `message ${type}: data`)
  return { type, data: text, aggregate: aggregate === undefined ? null : pick(aggregate as AggregateKey) }
}

const pick = ({ type, id }: AggregateKey): AggregateKey => ({ type, id })

function textOf(data: unknown): string {
  if (data === undefined) return '{}'
  try {
    const text = JSON.stringify(toJson(data, 'data')) as string | undefined
    if (text !== undefined) return text
  } catch (cause) {
    if (!(cause instanceof NotJson)) throw cause
    throw new GlynError('INVALID_ARGUMENT', cause.message, { cause })
  }
  throw invalid('data', typeof data, 'a JSON value')
}

const invalid = (field: string, found: unknown, allowed: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `${field} is ${showValue(found, 80)}; allowed: ${allowed}`)
