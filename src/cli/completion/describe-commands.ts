// Derives the data for shell completion from the command definitions.
import type { Argument, Command, Option } from 'commander'
import { choicesOf } from '../settings.ts'

/** What an argument or option accepts: a file, a folder, any text, or one of the listed words. */
export type Place = 'file' | 'folder' | 'text' | readonly string[]

export interface CommandWords {
  /** The subcommand path without the program's name, such as `['queries', 'pause']`. */
  readonly path: readonly string[]
  readonly summary: string
  readonly options: readonly OptionWords[]
  readonly places: readonly PlaceWords[]
  readonly commands: readonly CommandWords[]
}

export interface OptionWords {
  /** The long name and, if there is one, the short name: `--help`, `-h`. */
  readonly names: readonly string[]
  readonly text: string
  /** Null for an option without a value. */
  readonly value: Place | null
  readonly isRepeatable: boolean
}

export interface PlaceWords {
  readonly name: string
  readonly place: Place
  /** True for a variadic last argument, which takes all remaining words. */
  readonly isRepeatable: boolean
}

export function describeCommands(command: Command, path: readonly string[] = []): CommandWords {
  const help = command.createHelp()
  return {
    path,
    summary: command.summary() || command.description(),
    options: help.visibleOptions(command).map(describeOption),
    places: command.registeredArguments.map(describeArgument),
    commands: help.visibleCommands(command).map(child => describeCommands(child, [...path, child.name()])),
  }
}

/** Returns the command and all of its descendants. */
export const withAllBelow = (description: CommandWords): readonly CommandWords[] => [
  description,
  ...description.commands.flatMap(withAllBelow),
]

function describeOption(option: Option): OptionWords {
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

const describeArgument = (argument: Argument): PlaceWords => ({
  name: argument.name(),
  place: argument.argChoices ?? valueKindOf(argument.name()),
  isRepeatable: argument.variadic,
})

/** Infers the kind from the placeholder that `--help` shows: `<file>` or `<dir>`. */
function valueKindOf(name: string | undefined): Place {
  if (name === 'file') return 'file'
  return name === 'dir' ? 'folder' : 'text'
}
