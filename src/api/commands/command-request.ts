// Parses the JSON form of a command: the body of POST …/commands, or a line of a batch.

import type { AggregateKey, Metadata } from '../../core/aggregate/command.ts'
import { checkAggregateKey, checkName } from '../../core/aggregate/names.ts'
import { withoutOwnMetadata } from '../../core/aggregate/system-types.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { hasFields } from '../../core/events/personal-fields.ts'
import { fromJson, NotJson } from '../../core/json/json.ts'
import { checkDepth, requestLevels } from '../../core/json/json-depth.ts'
import { showValue } from '../../core/text/format.ts'
import {
  checkAt,
  checkMetadata as checkGivenMetadata,
  checkRetry,
  refuseField,
} from '../input/check-arguments.ts'
import type { ExecuteOptions } from '../node-api.ts'
import { executeOptions, readSent } from './execute-options.ts'

export interface CommandRequest extends Omit<ExecuteOptions, 'signal'> {
  /** The name of the command. */
  readonly command: string
  /** Defaults to `{}`. */
  readonly data: unknown
}

export interface BatchRequest extends CommandRequest {
  readonly type: string
  readonly id: string
}

const commandFields = ['command', 'data', ...Object.keys(executeOptions)]

/** Throws INVALID_ARGUMENT that begins with `where` and names the field, its value and what is allowed. */
export function parseCommandRequest(value: unknown, where: string): CommandRequest {
  return parseFields(checkObject(value, where, commandFields), where)
}

/** As {@link parseCommandRequest}, with the aggregate's `type` and `id`. */
export function parseBatchRequest(
  value: unknown,
  where: string,
  moreFields: readonly string[] = [],
): BatchRequest {
  const fields = checkObject(value, where, ['type', 'id', ...commandFields, ...moreFields])
  const { type, id } = fields
  checkAt(where, () => {
    checkName('type', type)
    checkName('id', id)
    checkAggregateKey({ type: type as string, id: id as string })
  })
  return { type: type as string, id: id as string, ...parseFields(fields, where) }
}

/** The maximum number of commands in one `POST /v1/commands`. */
export const commandListMax = 1000

/** A command whose other fields have not been validated yet. */
type ListedCommand = AggregateKey & Readonly<Record<string, unknown>>

/** Parses the body of `POST /v1/commands` only as far as needed to authorise each command. Throws INVALID_ARGUMENT. */
export function parseCommandList(body: unknown): readonly ListedCommand[] {
  if (!hasFields(body) || Object.keys(body).some(field => field !== 'commands'))
    return refuseField('the body', 'the value', body, 'an object with the one field commands')
  const { commands } = body
  if (!Array.isArray(commands) || commands.length === 0 || commands.length > commandListMax)
    return refuseField('the body', 'commands', commands, `a list of 1 to ${commandListMax} commands`)
  for (const [index, command] of commands.entries()) {
    if (!hasFields(command) || typeof command['type'] !== 'string' || typeof command['id'] !== 'string')
      refuseField('the body', `commands[${index}]`, command, 'an object whose type and id are strings')
  }
  return commands
}

/**
 * Throws INVALID_ARGUMENT that shows the start of the text and the syntax error, or names a number that JavaScript
 * would round. Text that is nested too deeply for any request is refused unparsed.
 */
export function parseJson(text: string, where: string, parse = fromJson): unknown {
  checkDepth(text, where, requestLevels)
  try {
    return parse(text, where)
  } catch (cause) {
    if (cause instanceof NotJson) throw new GlynError('INVALID_ARGUMENT', cause.message, { cause })
    const reason = messageOf(cause)
    const shown = `${where}: ${showValue(text)} is not JSON (${reason})${hintOfLostQuotes(text)}`
    throw new GlynError('INVALID_ARGUMENT', shown, { cause })
  }
}

/** Returns a hint if the text looks like JSON whose quotes a shell has removed, and otherwise an empty string. */
export function hintOfLostQuotes(text: string): string {
  const beginning = text.slice(0, 200)
  const isLost = /^\s*'?[[{]/.test(beginning) && !beginning.includes('"') && /[\p{L}_]/u.test(beginning)
  return isLost
    ? '. The shell may have removed your quotes: in PowerShell 5 and cmd.exe, write each quote within an argument as \\", or use --data @file.json'
    : ''
}

/** Throws INVALID_ARGUMENT unless `value` is a flat map of strings. */
export const checkMetadata = (value: unknown, where: string): Metadata =>
  checkAt(where, () => checkGivenMetadata(value))

function parseFields(fields: Readonly<Record<string, unknown>>, where: string): CommandRequest {
  const { command, data = {} } = fields
  const options = checkAt(where, () => {
    checkName('command', command)
    const sent = readSent(fields)
    checkRetry(sent)
    return sent
  })
  const { metadata } = options
  return {
    command: command as string,
    data,
    ...options,
    ...(metadata === undefined ? {} : { metadata: withoutOwnMetadata(metadata) }),
  }
}

function checkObject(value: unknown, where: string, allowed: readonly string[]): Record<string, unknown> {
  if (!hasFields(value))
    return refuseField(where, 'the command', value, `an object with ${allowed.join(', ')}`)
  for (const field of Object.keys(value)) {
    if (allowed.includes(field)) continue
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${where}: ${showValue(field)} is not a field of a command; allowed: ${allowed.join(', ')}`,
      { details: { found: field, allowed } },
    )
  }
  return value
}
