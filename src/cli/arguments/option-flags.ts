// Maps API options to CLI flags. Each option declares its own flag; see `Option` in src/api/operations/option.ts.
import { type Command, Option as Flag } from 'commander'
import type { Option } from '../../api/operations/option.ts'
import { collect, parseJsonArgument } from './parse-arguments.ts'

type Options = Readonly<Record<string, Option>>

/** Returns the options that have a flag, each with its name and flag. */
export const flagsOf = (
  options: Options,
): readonly { readonly name: string; readonly option: Option; readonly flag: Flag }[] =>
  Object.entries(options).flatMap(([name, option]) => {
    if (option.flag === undefined) return []
    const flag = new Flag(...option.flag)
    if (option.schema['type'] === 'array') flag.argParser(collect)
    return [{ name, option, flag }]
  })

export function addFlags(command: Command, options: Options): void {
  for (const { flag } of flagsOf(options)) command.addOption(flag)
}

/** Returns the options that were passed. Throws INVALID_ARGUMENT naming the flag. */
export function readFlags(options: Options, flags: object): Readonly<Record<string, unknown>> {
  const found: Record<string, unknown> = {}
  for (const { name, option, flag } of flagsOf(options)) {
    const input = (flags as Readonly<Record<string, unknown>>)[flag.attributeName()]
    if (input === undefined) continue
    const long = flag.long ?? name
    found[name] = typeof input === 'string' ? toValue(option, input, long) : input
    option.check?.(found[name], long)
  }
  return found
}

/** An invalid number stays a string, so that the option's own check reports what is allowed. */
function toValue({ schema, fromText }: Option, text: string, flag: string): unknown {
  if (schema['type'] === 'integer') return /^\d{1,15}$/.test(text) ? Number(text) : text
  if (schema['type'] !== 'object') return text
  return fromText === undefined || text.startsWith('{') ? parseJsonArgument(text, flag) : fromText(text)
}
