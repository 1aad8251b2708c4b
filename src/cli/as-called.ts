// Adapts printed command lines to how the CLI was invoked. After a local installation, a bare `glyn-node` is not on the
// PATH.
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import type { Io } from './io.ts'
import { quoted } from './quoted.ts'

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
  `(?<!npx |[\\w./-])glyn-node (?=(?!(?:${prose.join('|')})\\b)[a-z]|--help|--version|<command>)`,
  'g',
)

type Caller = Pick<Io, 'env'> & Partial<Pick<Io, 'cwd' | 'executable'>>

/** Spells each command line in the text so that it runs when pasted. `folder` is where it runs, if the advice changes directory. */
export const asCalled = (io: Caller, text: string, folder?: string): string =>
  text.replace(commandLine, () => `${programFor(io, folder)} `)

function programFor({ env, cwd, executable }: Caller, folder: string | undefined): string {
  // npm, pnpm and yarn put the project's executables on the PATH only while they run.
  const isManaged = env['npm_command'] !== undefined
  if (executable === undefined || cwd === undefined || (isManaged && folder === undefined))
    return isManaged ? 'npx glyn-node' : 'glyn-node'
  const paths = (env['PATH'] ?? '').split(delimiter)
  const lasting = isManaged ? paths.filter(path => !path.endsWith(binFolder)) : paths
  if (lasting.some(path => path !== '' && existsSync(join(path, 'glyn-node')))) return 'glyn-node'
  // Outside a project that has the package, npx would download whatever the registry has under this name.
  return isFoundByNpx(folder ?? cwd, executable) ? 'npx glyn-node' : quoted(executable)
}

const binFolder = join('node_modules', '.bin')

function isFoundByNpx(folder: string, executable: string): boolean {
  if (existsSync(join(folder, binFolder, 'glyn-node'))) return true
  const ofCheckout = join(folder, 'bin', 'glyn-node.js')
  if (
    existsSync(ofCheckout) &&
    existsSync(executable) &&
    realpathSync(ofCheckout) === realpathSync(executable)
  )
    return true
  return dirname(folder) !== folder && isFoundByNpx(dirname(folder), executable)
}
