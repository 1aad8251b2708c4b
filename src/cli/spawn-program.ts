// Starts a program that the user has named. On Windows, `npx` and the tools of npm packages are batch files, which only cmd.exe runs.
import {
  type ChildProcessWithoutNullStreams,
  type SpawnOptionsWithoutStdio,
  spawn,
  spawnSync,
} from 'node:child_process'
import { existsSync } from 'node:fs'
import { basename, delimiter, resolve } from 'node:path'
import { GlynError } from '../core/errors.ts'
import { quotedForBatch } from '../machine/shell-syntax.ts'

type Options = SpawnOptionsWithoutStdio & { readonly cwd: string; readonly signal: AbortSignal }

const killMsMax = 10_000

export function spawnProgram(
  program: string,
  args: readonly string[],
  options: Options,
): ChildProcessWithoutNullStreams {
  const file = process.platform === 'win32' ? findOnWindows(program, options) : undefined
  if (file === undefined || !/\.(?:cmd|bat)$/i.test(file)) return spawn(program, args, options)
  if (args.some(word => /[\r\n]/.test(word)))
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${file} is a batch file, and cmd.exe would cut its arguments at the line break. Write them on one line`,
    )
  // Killing only cmd.exe would leave the program running. This listener must come first, while cmd.exe still exists.
  const killTree = (): void =>
    void spawnSync('taskkill', ['/f', '/t', '/pid', `${child.pid}`], { timeout: killMsMax })
  options.signal.addEventListener('abort', killTree)
  const child = spawn([file, ...args].map(quotedForBatch).join(' '), { ...options, shell: true })
  child.once('exit', () => options.signal.removeEventListener('abort', killTree))
  return child
}

/** Searches as cmd.exe does: in the working directory, and then on the PATH. */
function findOnWindows(program: string, { cwd, env = {} }: Options): string | undefined {
  const [, path = ''] = Object.entries(env).find(([name]) => name.toUpperCase() === 'PATH') ?? []
  const folders = basename(program) === program ? ['', ...path.replaceAll('"', '').split(delimiter)] : ['']
  const endings = /\.(?:com|exe|bat|cmd)$/i.test(program) ? [''] : ['.com', '.exe', '.bat', '.cmd']
  return folders
    .flatMap(folder => endings.map(ending => resolve(cwd, folder, program + ending)))
    .find(file => existsSync(file))
}
