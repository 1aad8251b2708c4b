// Derives the data for shell completion from the command definitions.
import type { Argument, Command, Option } from 'commander'
import { choicesOf } from '../settings/settings.ts'

/** What an argument or option accepts: a file, a folder, any text, or one of the listed words. */
export type ValueKind = 'file' | 'folder' | 'text' | readonly string[]

export interface CommandDescription {
  /** The subcommand path without the program's name, such as `['queries', 'pause']`. */
  readonly path: readonly string[]
  readonly summary: string
  readonly options: readonly OptionDescription[]
  readonly positionals: readonly ArgumentDescription[]
  readonly commands: readonly CommandDescription[]
}

export interface OptionDescription {
  /** The long name and, if there is one, the short name: `--help`, `-h`. */
  readonly names: readonly string[]
  readonly text: string
  /** Null for an option without a value. */
  readonly value: ValueKind | null
  readonly isRepeatable: boolean
}

export interface ArgumentDescription {
  readonly name: string
  readonly kind: ValueKind
  /** True for a variadic last argument, which takes all remaining words. */
  readonly isRepeatable: boolean
}

export function describeCommands(command: Command, path: readonly string[] = []): CommandDescription {
  const help = command.createHelp()
  return {
    path,
    summary: command.summary() || command.description(),
    options: help.visibleOptions(command).map(describeOption),
    positionals: command.registeredArguments.map(describeArgument),
    commands: help.visibleCommands(command).map(child => describeCommands(child, [...path, child.name()])),
  }
}

/** Returns the command and all of its descendants. */
export const withSubcommands = (description: CommandDescription): readonly CommandDescription[] => [
  description,
  ...description.commands.flatMap(withSubcommands),
]

function describeOption(option: Option): OptionDescription {
  const { long, short, flags, description, argChoices, parseArg } = option
  const takesValue = option.required || option.optional
  // Options that are also settings declare their choices in the settings schema.
  const choices = argChoices ?? choicesOf(option.name())
  return {
    names: [long, short].filter(name => typeof name === 'string'),
    text: description,
    value: takesValue ? (choices ?? valueKindOf(/[<[](.+?)[\]>]/.exec(flags)?.[1])) : null,
    // Only list options have a custom parser.
    isRepeatable: takesValue && parseArg !== undefined && argChoices === undefined,
  }
}

const describeArgument = (argument: Argument): ArgumentDescription => ({
  name: argument.name(),
  kind: argument.argChoices ?? valueKindOf(argument.name()),
  isRepeatable: argument.variadic,
})

/** Infers the kind from the placeholder that `--help` shows: `<file>` or `<dir>`. */
function valueKindOf(name: string | undefined): ValueKind {
  if (name === 'file') return 'file'
  return name === 'dir' ? 'folder' : 'text'
}
