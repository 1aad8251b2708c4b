// Runs a Windows program in the test bed. As a script, it runs its arguments, with the current folder as C:\work.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdtempSync, openSync, readSync, rmSync, statSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Bed, BedError, prepareBed, wineCommand } from './bed.ts'

const copyIntervalMs = 100

export interface WineOptions {
  /** Maps names below C:\ to folders of this machine. The program starts in `work`. */
  readonly folders: Readonly<Record<string, string>> & { readonly work: string }
  /** Each has the form `NAME=value`. No other variable of this process reaches the program. */
  readonly variables: readonly string[]
}

/** Copies the program's output to stdout, and returns its exit code. The program can reach only its own loopback. */
export async function runUnderWine(
  bed: Bed,
  command: readonly string[],
  { folders, variables }: WineOptions,
): Promise<number> {
  const [program = '', ...args] = wineCommand(bed, 'copy', { nodejs: bed.node, ...folders }, [
    ...['env', '--chdir=/wine/drive_c/work', String.raw`WINEPATH=C:\nodejs`, 'NO_COLOR=1', ...variables],
    ...['wine', ...command],
  ])
  const output = openOutput()
  const child = spawn(program, args, { stdio: ['ignore', output.writer, output.writer] })
  const copying = setInterval(output.copy, copyIntervalMs)
  // `unshare` ignores the gentler signals.
  const stop = () => child.kill('SIGKILL')
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP']
  for (const signal of signals) process.on(signal, stop)
  try {
    const [code, signal] = await once(child, 'exit')
    return code ?? 128 + constants.signals[signal]
  } finally {
    for (const signal of signals) process.off(signal, stop)
    clearInterval(copying)
    output.copy()
    output.close()
  }
}

/** node.exe cannot write to a pipe of Linux, so its output passes through a file without a name. */
function openOutput() {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-wine-'))
  const writer = openSync(join(folder, 'output'), 'a')
  const reader = openSync(join(folder, 'output'), 'r')
  rmSync(folder, { recursive: true })
  const copy = (): void => {
    for (;;) {
      const buffer = Buffer.allocUnsafe(65_536)
      const length = readSync(reader, buffer)
      if (length === 0) return
      process.stdout.write(buffer.subarray(0, length))
    }
  }
  return { writer, copy, close: () => [writer, reader].map(file => closeSync(file)) }
}

/** Runs the body of a script, and reports a mistake of its user without a stack trace. */
export async function runScript(main: () => Promise<number>): Promise<void> {
  try {
    process.exitCode = await main()
  } catch (error) {
    if (!(error instanceof BedError) && !error.code?.startsWith?.('ERR_PARSE_ARGS')) throw error
    process.stderr.write(`error: ${error.message}\n`)
    process.exitCode = 2
  }
}

const usage =
  'Usage: node test/windows/wine.ts [--node <release>] [--folder <name>=<path>]... [--env <name>=<value>]... -- <program> [<argument>]...'

function parseFolder(option: string): [name: string, path: string] {
  const [, name, path] = /^([\w -]+)=(.+)$/.exec(option) ?? []
  if (name === undefined || !statSync(path, { throwIfNoEntry: false })?.isDirectory())
    throw new BedError(`--folder ${option} does not name a folder.\n${usage}`)
  return [name, resolve(path)]
}

if (import.meta.main) {
  await runScript(async () => {
    const list = { type: 'string', multiple: true, default: [] } as const
    const { values, positionals } = parseArgs({
      options: { node: { type: 'string' }, folder: list, env: list },
      allowPositionals: true,
    })
    if (positionals.length === 0 || values.env.some(variable => !/^\w+=/.test(variable)))
      throw new BedError(usage)
    const folders = { work: process.cwd(), ...Object.fromEntries(values.folder.map(parseFolder)) }
    return await runUnderWine(prepareBed(values.node), positionals, { folders, variables: values.env })
  })
}
