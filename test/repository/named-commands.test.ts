// Every command and flag that a message, a help text, the dashboard or a deployment file names must exist.
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import t from 'tap'
import { commandGroups } from '../../src/cli/command-groups.ts'
import { runCli } from '../support/memory-io.ts'
import { stringsOf, unknownPart } from './strings-of.ts'

const root = join(import.meta.dirname, '../..')

/** Words that follow the program's name in a sentence. */
const prose =
  'by can cannot could deletes does for from itself keeps needs of reads runs sends stores takes'.split(' ')
/** Verbs that follow a command in a sentence, as in "glyn-node queries shows its speed". */
const verbs = ['hands', 'lists', 'names', 'says', 'shows']
/** Flags of Node.js, npm, systemd-notify, createdb and an example program, and CSS variables. */
const foreignFlags = new Set(
  '--test --save-dev --eval --experimental-vm-modules --no-warnings --expose-gc --no-expose-gc --semi-space-growth-factor --heap-growing-percent --disable-warning --ready --encoding --template --now --columns --lanes --left --width --top --height'.split(
    ' ',
  ),
)

/** These only state a default, so the help omits them. */
const hiddenFlags = ['--strict', '--fail-on-risk', '--pause-activities', '--on-late-entries']

interface CommandHelp {
  readonly path: string
  readonly text: string
  readonly flags: ReadonlySet<string>
  readonly takesArguments: boolean
  readonly commands: ReadonlyMap<string, CommandHelp>
}

async function readHelp(words: readonly string[]): Promise<CommandHelp> {
  const { out: text } = await runCli(root, [...words, '--help'])
  const commands = new Map<string, CommandHelp>()
  const headings = words.length === 0 ? Object.keys(commandGroups) : ['Commands:']
  const section = text
    .split('\n\n')
    .filter(part => headings.some(heading => part.startsWith(heading)))
    .join('\n')
  for (const [, name = ''] of section.matchAll(/^ {2}([a-z][a-z-]*)/gm))
    if (name !== 'help') commands.set(name, await readHelp([...words, name]))
  return {
    path: ['glyn-node', ...words].join(' '),
    text,
    flags: new Set(text.match(/(?<=^ {2}(?:-\w, )?)--[a-z][a-z-]*/gm)),
    takesArguments: /^Usage:.*[<[](?!options\]|command\])/.test(text),
    commands,
  }
}

const program = await readHelp([])
const withChildren = (help: CommandHelp): CommandHelp[] => [
  help,
  ...[...help.commands.values()].flatMap(withChildren),
]
const allFlags = new Set([...hiddenFlags, ...withChildren(program).flatMap(({ flags }) => [...flags])])

function mistakeIn(line: string): string | null {
  const words = line.split(' ')
  let command = program
  for (
    let child = command.commands.get(words[0] ?? '');
    child !== undefined;
    child = command.commands.get(words[0] ?? '')
  ) {
    command = child
    words.shift()
  }
  const [next = ''] = words
  if (command.commands.size > 0 && !command.takesArguments) {
    if ((command === program ? prose : verbs).includes(next)) return null
    // A variable could hold anything, so the test could not vouch for it.
    if (next.includes(unknownPart) && !next.startsWith('-'))
      return `a subcommand of ${command.path} is not spelled out`
    if (/^[a-z]/.test(next)) return `${command.path} has no command ${next}`
  }
  const flag = words
    .map(word => /^\[?(--[a-z][a-z-]*)(?:[=\]]|$)/.exec(word)?.[1])
    .find(flag => flag !== undefined && !(command === program ? allFlags : command.flags).has(flag))
  return flag === undefined ? null : `${command.path} has no flag ${flag}`
}

/** A command line ends at punctuation, at a shell operator, or at the gap before a comment. */
const commandLine = /(?<![\w./@-])glyn-node ((?:(?!\.(?:\s|$)|: | {2}| -- | glyn-node )[^\n`,;|&()"])*)/g

const mistakesIn = (text: string): string[] =>
  [...text.matchAll(commandLine)].flatMap(([whole, line = '']) => {
    const mistake = mistakeIn(line)
    return mistake === null ? [] : [`${mistake}: ${whole}`]
  })

const unknownFlagsIn = (text: string): string[] =>
  (text.match(/(?<![\w(-])--[a-z][a-z-]*[a-z](?![\w…-])/g) ?? []).filter(
    flag => !allFlags.has(flag) && !foreignFlags.has(flag),
  )

const filesIn = (folder: string, pattern: RegExp): string[] =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter(name => pattern.test(name))
    .map(name => join(root, folder, name))

t.test('the check finds planted mistakes', async t => {
  const found = (code: string) => stringsOf(code.replaceAll('#{', '${'), 'planted.ts').flatMap(mistakesIn)
  t.match(found('`see glyn-node #{kind}s parked #{name}`'), [/not spelled out/])
  t.match(found("`glyn-node #{is ? 'handlers' : 'processes'} parked`"), [/processes has no command parked/])
  t.match(found("'run glyn-node ' + 'processs parked'"), [/has no command processs/])
  t.match(found('`glyn-node members remove #{id} --forever`'), [/has no flag --forever/])
  t.strictSame(found('`glyn-node processes retry #{name} --all, because glyn-node needs it`'), [])
  t.strictSame(unknownFlagsIn('start it with --archive or --archives'), ['--archives'])
})

t.test('messages and the dashboard', async t => {
  const mistakes = filesIn('src', /\.tsx?$/).flatMap(file => {
    const source = readFileSync(file, 'utf8')
    if (!/glyn-node |--[a-z]/.test(source)) return []
    return stringsOf(source, file)
      .flatMap(text => [...mistakesIn(text), ...unknownFlagsIn(text)])
      .map(mistake => `${relative(root, file)}: ${mistake}`)
  })
  t.strictSame([...new Set(mistakes)], [])
})

t.test('help texts', async t => {
  t.ok(program.commands.get('processes')?.commands.has('refused'), 'the help lists subcommands')
  t.strictSame(
    withChildren(program).flatMap(({ text }) => mistakesIn(text.replace(/^Usage:.*/, ''))),
    [],
  )
})

t.test('alert rules and deployment files', async t => {
  const files = filesIn('deploy', /\.(yaml|json|service|timer|conf)$|Dockerfile/)
  t.strictSame(
    files.flatMap(file => mistakesIn(readFileSync(file, 'utf8'))),
    [],
  )
})
