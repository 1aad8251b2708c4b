// Validates what the code of an activity has returned, and converts it to plain data.

import { toJsonCommand } from '../../core/aggregate/command.ts'
import { isPromise } from '../../core/code/check-definition.ts'
import { refuseUnknownFields } from '../../core/code/unknown-fields.ts'
import { messageOf } from '../../core/errors.ts'
import { checkEncodable } from '../../core/json/json-size.ts'
import { limits } from '../../core/limits.ts'
import { showValue } from '../../core/text/format.ts'
import { listOf, type Send, send, sendFields } from '../process/actions.ts'
import { withAdvice } from '../reactions/lane/call-errors.ts'
import type { ActivityPage } from './define-activity.ts'

export type StoredSend = Pick<Send, 'aggregate' | 'command'>

/** The result of one call. */
export interface CallResult {
  readonly sends: readonly StoredSend[]
  /** Set if another page follows. */
  readonly cursor?: string
}

/** Another call would return the same, so the event is parked instead of being retried. */
export const invalidResult = (text: string): Error => withAdvice(new Error(text), { never: 'invalid-result' })

/** `source` is the function that returned the value. Only `handle` may return a page. Throws {@link invalidResult}. */
export function toResult(value: unknown, source: 'handle' | 'onGiveUp' | 'rejected'): CallResult {
  const refuse = (found: unknown): never => {
    const page = source === 'handle' ? ', a page { commands, cursor }' : ''
    const shown = isPromise(found) ? 'a promise' : showValue(found, 200)
    throw invalidResult(`${source} returned ${shown}; allowed: send(…), a list of those${page}, or nothing`)
  }
  const toSend = (one: Send): StoredSend => {
    if (one?.type !== 'send') refuse(one)
    try {
      refuseUnknownFields('a field of send(…)', one, sendFields)
      const { aggregate, command } = send(one.aggregate?.type, one.aggregate?.id, one.command)
      return { aggregate, command: toJsonCommand(command) }
    } catch (error) {
      throw invalidResult(`${source} returned an invalid command: ${messageOf(error)}`)
    }
  }
  if (!value) return { sends: [] }
  try {
    checkEncodable(`${source} returned`, value, limits.dataBytesMax)
  } catch (error) {
    throw invalidResult(`${messageOf(error)}. Return the commands in pages, as { commands, cursor }`)
  }
  if (Array.isArray(value)) return { sends: listOf<Send>(value).map(toSend) }
  if (source !== 'handle' || typeof value !== 'object' || !('commands' in value))
    return { sends: [toSend(value as Send)] }
  const { commands, cursor, ...rest } = value as ActivityPage
  // A page whose commands are missing by mistake must not be skipped in silence.
  if (commands === undefined || Object.keys(rest).length > 0) refuse(value)
  const sends = listOf(commands).map(toSend)
  if (cursor === undefined || cursor === null) return { sends }
  if (typeof cursor === 'string') return { sends, cursor }
  throw invalidResult(
    `handle returned the cursor ${showValue(cursor, 200)}; allowed: a string, or none for the last page`,
  )
}
