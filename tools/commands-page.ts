// Generates docs/reference/cli-reference.md from the help of every command. `npm run settings` writes it.
import type { Command, Option } from 'commander'
import { createProgram } from '../src/cli/create-program.ts'
import { processIo } from '../src/cli/io.ts'
import { connectionHeading } from '../src/cli/target.ts'

const helpColumns = 100

const introduction = `# Command reference

<!-- \`npm run settings\` writes this page from the output of --help -->

This page has the help of every command. [Command line](cli.md) explains how to pass data, and lists the exit codes.`

/** Returns the whole page. */
export async function commandsPage(): Promise<string> {
  const program = await createProgram({ io: processIo(), setExitCode() {} }, () => true)
  const groups = [...Map.groupBy(program.commands, command => command.helpGroup().replace(/:$/, ''))]
  const index = groups.flatMap(([heading, commands]) => [
    `| **${heading}** | |`,
    ...commands.map(command => `| [\`${command.name()}\`](#${command.name()}) | ${command.summary()} |`),
  ])
  const connection = new Map(
    program.commands.flatMap(connectionOptionsOf).map(({ flags, description }) => [flags, description]),
  )
  const blocks = [
    introduction,
    ['| command | purpose |', '| --- | --- |', ...index].join('\n'),
    '## Connection options',
    'These options select the node that a command connects to. Each command below names those that it accepts, and its subcommands accept them too.',
    [
      '| option | description |',
      '| --- | --- |',
      ...[...connection].map(([flags, description]) => `| \`${flags}\` | ${description} |`),
    ].join('\n'),
    ...groups.flatMap(([heading, commands]) => [
      `## ${heading}`,
      ...commands.flatMap(command => sectionsOf(command, [command.name()])),
    ]),
  ]
  return `${blocks.join('\n\n')}\n`
}

const connectionOptionsOf = ({ options }: Command): readonly Option[] =>
  options.filter(({ helpGroupHeading }) => helpGroupHeading === connectionHeading)

function sectionsOf(command: Command, path: readonly string[]): string[] {
  return [
    `${'#'.repeat(2 + path.length)} ${path.join(' ')}`,
    `\`\`\`text\n${helpOf(command)}\n\`\`\``,
    ...command.commands.flatMap(child => sectionsOf(child, [...path, child.name()])),
  ]
}

/** The output of `--help`, without the options that the page describes elsewhere. */
function helpOf(command: Command): string {
  let text = ''
  command.configureOutput({
    writeOut(part) {
      text += part
    },
    getOutHelpWidth: () => helpColumns,
    getOutHasColors: () => false,
  })
  command.outputHelp()
  const sections = text.trimEnd().split('\n\n')
  const shortened = sections.flatMap(section => {
    if (section.startsWith('Global Options:') || /^Options:\n {2}-h, --help.*$/.test(section)) return []
    if (section.startsWith(connectionHeading))
      return `${connectionHeading}\n  ${connectionOptionsOf(command)
        .map(({ long }) => long)
        .join(' ')}`
    if (command.name() === 'dev' && /^[\w ]+ options:\n/.test(section)) return []
    return section.replace(/\n {2}-h, --help.*/, '')
  })
  return shortened.join('\n\n')
}
