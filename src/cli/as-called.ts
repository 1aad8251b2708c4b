// Command lines in what we print, as they work where the user stands: after a local installation, `glyn-node` alone is not found.
import type { Io } from './io.ts'

/** What follows the name in a sentence. Anything else is a command. */
export const prose = [
  'by',
  'can',
  'could',
  'deletes',
  'does',
  'for',
  'from',
  'itself',
  'keeps',
  'needs',
  'reads',
  'runs',
  'sends',
  'stores',
  'takes',
]

const commandLine = new RegExp(
  `(?<!npx |[\\w./-])glyn-node (?=(?!(?:${prose.join('|')})\\b)[a-z]|--help|<command>)`,
  'g',
)

/** npm, pnpm and yarn set the variable for what they run, with the executables of the project in front of the others. */
export const asCalled = ({ env }: Pick<Io, 'env'>, text: string): string =>
  env['npm_command'] === undefined ? text : text.replace(commandLine, 'npx glyn-node ')
