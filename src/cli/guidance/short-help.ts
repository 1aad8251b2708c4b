// The help of `-h` and of the bare command, which fits a screen of 80 by 24. `--help` stays complete.
import type { Command, Help, Option } from 'commander'
import { continuation } from '../../machine/shell-syntax.ts'
import { createPaint, type Io, write } from '../io.ts'
import { helpAsCalled } from '../output/as-called.ts'

/** One line of the screen is left for the prompt. */
const linesMax = 23
const columnsMax = 80

const firstCommands = ['init', 'dev', 'start', 'send-command', 'state', 'events', 'query', 'status', 'demo']

const firstExamples = [
  '$ glyn-node init',
  '$ glyn-node dev',
  '$ glyn-node send-command bank_account acc-1 OpenAccount',
  '$ glyn-node query balance get id=acc-1',
]

/** The full descriptions of these settings explain more than a first start needs. */
const firstSettings = [
  ['--topic <name>', 'the channel on which the nodes announce their events'],
  ['--config <dir>', 'the folder with your code (default: ./config)'],
  ['--data-dir <dir>', 'where the node stores its data (default: ./data)'],
  ['--listen <address>', 'where other nodes reach this one'],
  ['--bootstrap <address>', 'join the cluster of the node at this address'],
  ['--http <host:port>', 'serve the HTTP API and the dashboard'],
] as const

/** Makes the command and all its subcommands print the short help. */
export function useShortHelp(command: Command, io: Io): void {
  const outputFull = command.outputHelp.bind(command)
  command.outputHelp = (context?: unknown) => {
    const stream = Object(context).error === true ? io.stderr : io.stdout
    let full = ''
    command.configureOutput({ writeOut: text => (full += text) })
    outputFull()
    const paint = createPaint(io, stream)
    const lines = shortHelpOf(command, full, text => helpAsCalled(io, text), stream === io.stderr ? 1 : 0)
    void write(
      stream,
      `${lines.map(line => line.replace(/^[A-Z]\w+:/, title => paint('bold', title))).join('\n')}\n`,
    )
  }
  for (const child of command.commands) useShortHelp(child, io)
}

function shortHelpOf(
  command: Command,
  full: string,
  spell: (text: string) => string,
  taken: number,
): string[] {
  const help = command.createHelp()
  help.prepareContext({ helpWidth: columnsMax })
  const isProgram = command.parent === null
  const path = (one: Command): string[] => [...(one.parent === null ? [] : path(one.parent)), one.name()]
  const head = [
    ...help
      .boxWrap(
        spell(`Usage: ${path(command).join(' ')} ${isProgram ? '<command> [options]' : command.usage()}`),
        columnsMax,
      )
      .split('\n'),
    '',
    ...help.boxWrap(command.description(), columnsMax).split('\n'),
  ]
  const foot = isProgram
    ? ['', 'Add -h to a command for its help. See all commands: glyn-node --help']
    : ['', `See all options and examples: ${path(command).join(' ')} --help`]
  const examples = (isProgram ? [firstExamples] : examplesIn(full))
    .map(lines => lines.flatMap(line => `  ${spell(line)}`.split('\n').flatMap(continued)))
    .filter(lines => lines.every(line => line.length <= columnsMax))
  const children = help
    .visibleCommands(command)
    .filter(child => (isProgram ? firstCommands.includes(child.name()) : child.name() !== 'help'))
    .map(child => [child.name(), child.summary() || child.description()] as const)
  let room = linesMax - taken - head.length - foot.length
  /** Takes whole items while they fit, and leaves `spared` lines for later sections. */
  function section(heading: string, items: readonly (readonly string[])[], spared: number): string[] {
    const lines = ['', heading]
    for (const item of items) if (lines.length + item.length <= room - spared) lines.push(...item)
    if (lines.length === 2) return []
    room -= lines.length
    return lines
  }
  const forExamples = examples.length === 0 ? 0 : 2 + Math.min(isProgram ? 4 : 7, examples.flat().length)
  const described = itemsOf(help, children)
  const names = [`  ${children.map(([name]) => name).join(', ')}`]
  return [
    ...head,
    ...section('Commands:', described.flat().length + 2 <= room - forExamples ? described : [names], 0),
    ...section('Options:', itemsOf(help, firstOptionsOf(command, help)), forExamples),
    ...section('Examples:', examples, 0),
    ...foot.map(spell),
  ]
}

function firstOptionsOf(command: Command, help: Help): readonly (readonly [string, string])[] {
  if (['start', 'dev'].includes(command.name())) return firstSettings
  const isOwn = ({ helpGroupHeading, hidden }: Option): boolean => helpGroupHeading === undefined && !hidden
  const options = command.parent === null ? [] : command.options.filter(isOwn)
  return options.map(option => [option.flags, help.optionDescription(option)])
}

function itemsOf(help: Help, rows: readonly (readonly [string, string])[]): readonly string[][] {
  const width = Math.max(0, ...rows.map(([term]) => term.length))
  return rows.map(([term, text]) => help.formatItem(term, width, text, help).split('\n'))
}

/** Returns each example of the full help, with its comment. */
const examplesIn = (full: string): readonly string[][] =>
  [...full.matchAll(/(?:^ {2}#.*\n)*^ {2}\$ (?:.*\\\n)*.*/gm)].map(([example]) =>
    example.split('\n').map(line => line.slice(2)),
  )

/** Continues a long command on a second line, before one of its options. */
function continued(line: string): readonly string[] {
  const end = line.lastIndexOf(' --', columnsMax - 2)
  if (line.length <= columnsMax || end === -1 || !line.startsWith('  $')) return [line]
  return [`${line.slice(0, end)} ${continuation()}`, `     ${line.slice(end)}`]
}
