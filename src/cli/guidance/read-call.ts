// Sorts the words of a command line as Commander does, but continues after an unknown option.
import type { Command } from 'commander'
import { connectionHeading, type TargetFlags } from '../target.ts'

export interface UnknownOption {
  /** The name without dashes. */
  readonly name: string
  readonly value: string | undefined
}

export interface Call {
  readonly command: Command
  /** The names of the command and its parents, without the program's. */
  readonly path: readonly string[]
  readonly operands: readonly string[]
  /** The words of the options that the command has. */
  readonly options: readonly string[]
  readonly unknown: readonly UnknownOption[]
  /** The node that the options select. */
  readonly target: TargetFlags
}

/** A negative number is a value. */
export const isFlag = (word: string): boolean => /^-(?![\d.]|$)/.test(word)

export function readCall(program: Command, argv: readonly string[]): Call {
  const words = [...argv]
  const [path, operands, options]: [string[], string[], string[]] = [[], [], []]
  const unknown: UnknownOption[] = []
  const known = [...program.options]
  let command = program
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const child = operands.length === 0 ? command.commands.find(one => one.name() === word) : undefined
    const [flag = '', inline] = word.split(/=(.*)/s)
    const option = known.findLast(({ long }) => long === flag)
    if (child !== undefined) {
      command = child
      path.push(word)
      known.push(...child.options)
    } else if (word === '--') operands.push(...words.splice(0))
    else if (!isFlag(word)) operands.push(word)
    else if (option === undefined) {
      const value = inline ?? (isFlag(words[0] ?? '--') ? undefined : words.shift())
      unknown.push({ name: flag.replace(/^--/, ''), value })
    } else {
      const needsValue = option.required && inline === undefined
      if (needsValue && words.length === 0) break
      const own = [word, ...words.splice(0, needsValue ? 1 : 0)]
      options.push(...own)
      if (option.helpGroupHeading === connectionHeading) command.parseOptions(own)
    }
  }
  return { command, path, operands, options, unknown, target: command.opts() }
}

/** Returns the words that replace an option of `start` in this command, or null if it is no such option. */
export function replaceNodeOption(
  { command }: Call,
  { name, value }: UnknownOption,
): readonly string[] | null {
  if (name === 'topic') return []
  const has = (flag: string): boolean => command.options.some(({ long }) => long === flag)
  if (value === undefined) return null
  if (name === 'bootstrap' && has('--peer')) return ['--peer', value]
  if (name === 'http' && has('--url')) return ['--url', value.includes('://') ? value : `http://${value}`]
  return null
}
