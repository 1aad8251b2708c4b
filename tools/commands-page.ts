// Generates docs/reference/cli-reference.md from the help of every command. `npm run settings` writes it.
import { readFileSync } from 'node:fs'
import type { Command, Option } from 'commander'
import { createProgram } from '../src/cli/create-program.ts'
import { processIo } from '../src/cli/io.ts'
import { connectionHeading } from '../src/cli/target.ts'

const helpColumns = 86

const introduction = `# Command reference

<!-- \`npm run settings\` writes this page from the output of --help -->

This page lists every command with its options, and links to its guide. \`glyn-node <command> --help\` also explains the command and its output, and has examples. [Command line](cli.md) explains how to pass data, and lists the exit codes.
\`--json\` prints the result as JSON, and \`--yes\` skips a confirmation prompt. Subcommands also take the options of their command.`

/** The introduction explains these options, so only the usage line names them. */
const commonOption = /^(print the result as JSON|skip the confirmation prompt|do not ask for confirmation)$/
/** The usage line already says this about an argument. */
const obviousArgument =
  /\n {2}\w+ +the (name of the (query|question|consumer|process manager|access token|handler or (the )?activity)|id of the instance|aggregate (id|type(, such as \w+)?))$/gm
/** A paragraph of the help that ends like this summarises a guide, to which the page links. */
const guideReference = /(?:See|Follow the steps in)\s+docs\/([\w/-]+\.md)(#[\w-]+)?\.$/
/** The beginnings of further paragraphs whose facts are all in a guide, with that guide. */
const repeatedParagraphs: Readonly<Record<string, string>> = {
  '`dev` takes the same options': 'reference/cli.md#what-reloads',
  'Stop the node with Ctrl-C': 'operate/routine-operations.md#stop-a-node',
  'key=text passes a string': 'reference/cli.md#pass-data',
  'Each line of a batch': 'build/commands.md',
  'The events of one aggregate are printed': 'build/global-order.md',
  'The aggregate accepts no more commands': 'build/retention.md#delete-an-aggregate',
  'Queries, reactions and consumers that read': 'build/retention.md#delete-an-aggregate',
  'The current state includes every': 'build/commands.md#read-your-own-writes',
  'An entry holds the events of one command': 'runbooks/failed-events.md#queries',
  'The table covers all members': 'operate/monitoring.md#busy-time',
  'The columns "events/s" and "busy"': 'operate/monitoring.md#busy-time',
  'An instance is migrated with': 'build/process-migrations.md',
  'Repeating the same command': 'connect/consumers.md#on-the-command-line',
  'Create the consumer first': 'connect/consumers.md',
  '`doctor` changes nothing': 'runbooks/troubleshooting.md#check-an-installation-with-doctor',
  '--deep reads only': 'runbooks/troubleshooting.md#check-an-installation-with-doctor',
  "The node's replicas and leaderships move": 'runbooks/node-and-disk-faults.md#replace-a-node',
  'replicas is the maximum': 'operate/routine-operations.md',
  'When the database server changes': 'runbooks/database.md#after-a-failover',
  'Stop all nodes first. The history': 'runbooks/database.md#after-a-restore-of-the-database',
}
/** The page shows only these paragraphs, and leaves the others to the help. */
const essential = /^(WARNING|Exit code):/

/** Returns the whole page. */
export async function commandsPage(): Promise<string> {
  const program = await createProgram({ io: processIo(), setExitCode() {} }, () => true)
  const groups = [...Map.groupBy(program.commands, command => command.helpGroup().replace(/:$/, ''))]
  const index = groups.map(
    ([heading, commands]) =>
      `| ${heading} | ${commands.map(command => `[\`${command.name()}\`](#${command.name()})`).join(', ')} |`,
  )
  const firstUses = new Map<string, string>()
  const connection = new Map(
    program.commands.flatMap(connectionOptionsOf).map(({ flags, description }) => [flags, description]),
  )
  const blocks = [
    introduction,
    ['| purpose | commands |', '| --- | --- |', ...index].join('\n'),
    '## Connection options',
    'These options select the node. A command with `[connection]` in its usage takes the first six, and one with `[connection|peer]` takes all.',
    [
      '| option | description |',
      '| --- | --- |',
      ...[...connection].map(([flags, description]) => `| \`${flags}\` | ${description} |`),
    ].join('\n'),
    ...groups.flatMap(([heading, commands]) => [
      `## ${heading}`,
      ...commands.flatMap(command => sectionsOf(command, [command.name()], firstUses)),
    ]),
  ]
  return `${blocks.join('\n\n')}\n`
}

const connectionOptionsOf = ({ options }: Command): readonly Option[] =>
  options.filter(({ helpGroupHeading }) => helpGroupHeading === connectionHeading)

const takesSettings = (command: Command): boolean => ['start', 'dev'].includes(command.name())

function sectionsOf(command: Command, path: readonly string[], firstUses: Map<string, string>): string[] {
  const { help, guides } = helpOf(command)
  const sentences = [
    command.description(),
    ...(takesSettings(command) ? ['It takes all [settings](settings.md) as flags.'] : []),
    ...(guides.length > 0 ? [`See ${guides.join(' and ')}.`] : []),
  ]
  return [
    `${'#'.repeat(2 + path.length)} ${path.join(' ')}`,
    sentences.join(' '),
    `\`\`\`text\n${withoutRepeatedOptions(help, path.join(' '), firstUses)}\n\`\`\``,
    ...command.commands.flatMap(child => sectionsOf(child, [...path, child.name()], firstUses)),
  ]
}

/** Describes an option of more than one line only once. `firstUses` remembers under which command. */
function withoutRepeatedOptions(help: string, command: string, firstUses: Map<string, string>): string {
  return help.replace(/^( {2}--.+? {2,})\S.*(?:\n {4,}\S.*)+/gm, (option, flags: string) => {
    const text = option.replace(/\s+/g, ' ')
    const first = firstUses.get(text)
    if (first === undefined) firstUses.set(text, command)
    return first === undefined ? option : `${flags}as for \`${first}\``
  })
}

/** Adds the reference to its guide to a paragraph that only repeats one. */
function withGuide(paragraph: string): string {
  const [, guide] = Object.entries(repeatedParagraphs).find(([start]) => paragraph.startsWith(start)) ?? []
  return guide === undefined ? paragraph : `${paragraph} See docs/${guide}.`
}

/** A link to the guide that a paragraph refers to, with the title of its page. */
function guideOf(paragraph: string): string[] {
  const [, page, anchor = ''] = guideReference.exec(paragraph) ?? []
  if (page === undefined) return []
  const [, title] =
    /^# ([^:\n]+)/.exec(readFileSync(new URL(`../docs/${page}`, import.meta.url), 'utf8')) ?? []
  return [`[${title}](../${page}${anchor})`]
}

/** The output of `--help`, without its examples and explanations. */
function helpOf(command: Command): { help: string; guides: string[] } {
  let text = ''
  command.configureOutput({
    writeOut(part) {
      text += part
    },
    getOutHelpWidth: () => helpColumns,
    getOutHasColors: () => false,
  })
  command.outputHelp()
  const [usage = '', _description, ...sections] = text.trimEnd().split('\n\n').map(withGuide)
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
    if (essential.test(section)) return section.replace(guideReference, '').trimEnd()
    if (/^Options .+:\n/.test(section)) return section
    if (!/^(Arguments|Options):\n/.test(section)) return []
    const [, ...lines] = section.replace(omitted, '').replace(obviousArgument, '').split('\n')
    return lines.length === 0 ? [] : lines.join('\n')
  })
  return {
    help: [usage.replace('Usage: ', '').replace(' [options]', '') + named.join(''), ...shortened].join(
      '\n\n',
    ),
    guides: [...new Set(sections.flatMap(guideOf))].filter(link => !link.includes('reference/settings.md')),
  }
}
