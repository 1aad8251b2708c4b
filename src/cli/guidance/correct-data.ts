// Turns the ways in which people guess to pass data into the pairs that the CLI takes.
import { findNearest } from '../../api/input/suggest.ts'
import { fromJson } from '../../core/json/json.ts'
import type { Field } from './catalog.ts'
import { type Call, replaceNodeOption, type UnknownOption } from './read-call.ts'

/**
 * Returns the call with `words` as its data. Unknown options become pairs, unless they are mistyped options. Returns null if
 * a word cannot be understood.
 */
export function correctData(call: Call, words: readonly string[], known?: readonly Field[]): Call | null {
  const fields = known ?? []
  const flags = call.command.options.flatMap(({ long }) => long?.slice(2) ?? [])
  const options = [...call.options]
  const pairs: string[] = []
  const pending = [...words]
  for (const option of call.unknown) {
    const replaced = replaceNodeOption(call, option)
    const mayBeData =
      known === undefined && !option.name.startsWith('-') && findNearest(option.name, flags) === null
    if (findField(fields, option.name) !== undefined) pairs.push(pairOf(option, fields))
    else if (replaced !== null) options.push(...replaced)
    else if (option.name === 'data') pending.push(option.value ?? '')
    else if (mayBeData) pairs.push(pairOf(option, fields))
    else return null
  }
  const required = fields.filter(({ isRequired }) => isRequired)
  const [only, ...others] = required.length > 0 ? required : fields
  for (const word of pending) {
    const object = objectIn(word)
    const [, name, sign, value] = /^([^={]+?)(:?=)(.*)$/s.exec(word) ?? []
    if (object !== null && flags.includes('data') && !options.includes('--data')) options.push('--data', word)
    else if (object !== null) pairs.push(...Object.entries(object).map(entry => pairOfJson(...entry)))
    else if (name !== undefined)
      pairs.push(findField(fields, name) === undefined ? word : pairOf({ name, value }, fields, sign))
    else if (only !== undefined && others.length === 0 && pending.length === 1 && pairs.length === 0)
      pairs.push(pairOf({ name: only.name, value: word }, fields))
    else return null
  }
  return { ...call, operands: [...call.operands, ...pairs], options, unknown: [] }
}

/** `--account-id` finds `accountId`. */
const findField = (fields: readonly Field[], name: string): Field | undefined =>
  fields.find(field => field.name === name) ?? fields.find(field => plain(field.name) === plain(name))

export const plain = (name: string): string => name.toLowerCase().replace(/[-_]/g, '')

function pairOf({ name, value = 'true' }: UnknownOption, fields: readonly Field[], typed?: string): string {
  const field = findField(fields, name)
  const needsJson = field?.isText !== true && jsonIn(value) !== undefined
  const isRight = typed === ':=' || (typed === '=' && /^(json|value)$/.test(field?.kind ?? ''))
  return `${field?.name ?? name}${isRight ? typed : needsJson ? ':=' : '='}${value}`
}

const pairOfJson = (name: string, value: unknown): string =>
  typeof value === 'string' ? `${name}=${value}` : `${name}:=${JSON.stringify(value)}`

function objectIn(word: string): object | null {
  const json = jsonIn(word)
  return typeof json === 'object' && !Array.isArray(json) ? json : null
}

/** Returns undefined for text that is not JSON, or has a number that JavaScript would round. */
function jsonIn(text: string): unknown {
  try {
    return fromJson(text, 'the value')
  } catch {
    return undefined
  }
}
