// Adapts printed command lines to how the CLI was invoked. After a local installation, a bare `glyn-node` is not on the
// PATH.
import type { Io } from './io.ts'

/** Words that follow the program's name in a sentence. Any other word is taken for a subcommand. */
export const prose = [
  'by',
  'can',
  'cannot',
  'could',
  'deletes',
  'does',
  'for',
  'from',
  'itself',
  'keeps',
  'needs',
  'of',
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

/** Adds `npx` under npm, pnpm and yarn, which set `npm_command` and put the project's executables first on the PATH. */
export const asCalled = ({ env }: Pick<Io, 'env'>, text: string): string =>
  env['npm_command'] === undefined ? text : text.replace(commandLine, 'npx glyn-node ')
