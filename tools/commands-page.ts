// Generates docs/reference/cli-reference.md from the help of every command. `npm run settings` writes it.
import { readFileSync } from 'node:fs'
import type { Command, Option } from 'commander'
import { createProgram } from '../src/cli/create-program.ts'
import { processIo } from '../src/cli/io.ts'
import { connectionHeading } from '../src/cli/target.ts'

const helpColumns = 86

const introduction = `# Command reference

<!-- \`npm run settings\` writes this page from the output of --help -->

This page describes every command, and links to its guide. \`glyn-node <command> --help\` also summarises that guide, and has more examples. [Command line](cli.md) explains how to pass data, and lists the exit codes.
\`--json\` prints the result as JSON, and \`--yes\` skips a confirmation prompt. Subcommands also take the options of their command.`

/** The introduction explains these options, so only the usage line names them. */
const commonOption = /^(print the result as JSON|skip the confirmation prompt)$/
/** The usage line already says this about an argument. */
const obviousArgument =
  /\n {2}\w+ +the (name of the (query|consumer|process manager|access token)|aggregate (id|type(, such as \w+)?))$/gm
/** A paragraph of the help that ends like this summarises a guide, so the page links to the guide instead. */
const guideReference = /(?:See|Follow the steps in)\s+docs\/([\w/-]+\.md)(#[\w-]+)?\.$/
/** The guides of these commands also have what the other paragraphs of their help say. */
const fullyExplained = new Set(['token', 'archive delete-keys', 'restore', 'recover', 'keep-cluster'])
/** The page shows these paragraphs even if a guide repeats them. */
const essential = /^(WARNING|Exit code):/
/** The anchors that released manuals have for renamed groups. */
const formerAnchors: Readonly<Record<string, string>> = {
  'Reactions and consumers':
    '<a id="handlers-processes-and-consumers"></a>A reaction is a handler, an activity or a process manager.',
}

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
    'These options select the node. A command with `[connection]` in its usage takes the first six, and one with `[connection|peer]` takes all.',
    [
      '| option | description |',
      '| --- | --- |',
      ...[...connection].map(([flags, description]) => `| \`${flags}\` | ${description} |`),
    ].join('\n'),
    ...groups.flatMap(([heading, commands]) => [
      `## ${heading}`,
      formerAnchors[heading] ?? [],
      ...commands.flatMap(command => sectionsOf(command, [command.name()])),
    ]),
  ]
  return `${blocks.flat().join('\n\n')}\n`
}

const connectionOptionsOf = ({ options }: Command): readonly Option[] =>
  options.filter(({ helpGroupHeading }) => helpGroupHeading === connectionHeading)

const takesSettings = (command: Command): boolean => ['start', 'dev'].includes(command.name())

function sectionsOf(command: Command, path: readonly string[]): string[] {
  const { help, guides } = helpOf(command, fullyExplained.has(path.join(' ')))
  const sentences = [
    command.description(),
    ...(takesSettings(command) ? ['It takes all [settings](settings.md) as flags.'] : []),
    ...(guides.length > 0 ? [`See ${guides.join(' and ')}.`] : []),
  ]
  return [
    `${'#'.repeat(2 + path.length)} ${path.join(' ')}`,
    sentences.join(' '),
    `\`\`\`text\n${help}\n\`\`\``,
    ...command.commands.flatMap(child => sectionsOf(child, [...path, child.name()])),
  ]
}

/** A link to the guide that a paragraph refers to, with the title of its page. */
function guideOf(paragraph: string): string[] {
  const [, page, anchor = ''] = guideReference.exec(paragraph) ?? []
  if (page === undefined) return []
  const [, title] = /^# (.+)/.exec(readFileSync(new URL(`../docs/${page}`, import.meta.url), 'utf8')) ?? []
  return [`[${title}](../${page}${anchor})`]
}

/** The output of `--help`, with one example, and without what the manual says elsewhere. */
function helpOf(command: Command, isFullyExplained: boolean): { help: string; guides: string[] } {
  let text = ''
  command.configureOutput({
    writeOut(part) {
      text += part
    },
    getOutHelpWidth: () => helpColumns,
    getOutHasColors: () => false,
  })
  command.outputHelp()
  const [usage = '', _description, ...sections] = text.trimEnd().split('\n\n')
  const common = command.options.filter(({ description }) => commonOption.test(description))
  const connection = connectionOptionsOf(command)
  const named = [
    ...common.map(({ long }) => ` [${long}]`),
    connection.length === 0
      ? ''
      : connection.some(({ long }) => long === '--peer')
        ? ' [connection|peer]'
        : ' [connection]',
  ]
  const omitted = new RegExp(`\\n {2}(${['-h,', ...common.map(({ long }) => long)].join('|')}) .*`, 'g')
  const shortened = sections.flatMap(section => {
    if (/^(Global Options:|Commands:| {2}[#$] )/.test(section) || section.startsWith(connectionHeading))
      return []
    if (takesSettings(command) && /^[\w ]+ options:\n|docs\/reference\/settings\.md/.test(section)) return []
    if (section.startsWith('Examples:')) return /\$ .*glyn-node \S+ .*/.exec(section)?.[0] ?? []
    if (essential.test(section)) return section.replace(guideReference, '').trimEnd()
    if (!/^(Arguments|Options):\n/.test(section))
      return isFullyExplained || (guideReference.test(section) && !takesSettings(command)) ? [] : section
    const [, ...lines] = section.replace(omitted, '').replace(obviousArgument, '').split('\n')
    return lines.length === 0 ? [] : lines.join('\n')
  })
  return {
    help: [usage.replace('Usage: ', '') + named.join(''), ...shortened].join('\n\n'),
    guides: takesSettings(command) ? [] : [...new Set(sections.flatMap(guideOf))],
  }
}
