// The CLI's entry point finds the command, loads only that command's module, runs it and returns an exit code.
import type { Worker } from 'node:worker_threads'
import { type Command, CommanderError } from 'commander'
import { replacedGlobals } from '../core/code/replayed.ts'
import { GlynError, hasCode, isGlynError } from '../core/errors.ts'
import { isFileCall } from '../platform/file-calls.ts'
import { guardCryptoImports } from '../plugin/crypto-imports.ts'
import { realCodeDeadlines } from '../time/code-deadlines.ts'
import { realTimers, within } from '../time/waiting.ts'
import { createProgram } from './create-program.ts'
import { awaitFileCalls, exitProcess } from './exit/exit-process.ts'
import { type CommandContext, type Io, isGone, processIo, spellOn, writeData } from './io.ts'
import { asCalled } from './output/as-called.ts'
import { reportFailure } from './output/report-failure.ts'
import { findPath } from './settings/clean-value.ts'

/** Runs one command line (without the executable's own name). Never throws; returns the exit code. */
export async function run(args: readonly string[], io: Io): Promise<number> {
  // A shell expands ~ only at the start of a word.
  const argv = args.map(word => word.replace(/(?<=^--[a-z-]+=)~(?:[/\\].*)?$/s, path => findPath(path, io)))
  if (!wantsJson(argv)) spellAdvice(io, argv[0] ?? '')
  let exitCode = 0
  const context: CommandContext = {
    io,
    setExitCode(code) {
      exitCode = code
    },
  }
  // A later word may equal the name of another command, which the build of everyday commands does not contain.
  const names = /^(help$|-)/.test(argv[0] ?? '') ? argv : argv.slice(0, 1)
  const load = (isWhole = false) => createProgram(context, name => isWhole || names.includes(name))
  try {
    const program = await load()
    refuseLongDashes(argv, program)
    if (argv.length === 0 || (argv.includes('-h') && !argv.includes('--help')))
      (await import('./guidance/short-help.ts')).useShortHelp(program, io)
    await program.parseAsync(argv, { from: 'user' })
    // A command that writes to stdout without waiting does not notice that the output is incomplete.
    if (isGlynError(io.stdout.errored)) throw io.stdout.errored
    return exitCode
  } catch (thrown) {
    const isJson = wantsJson(argv)
    // Without a terminal, the stderr of a node is a log of JSON lines.
    const isRead = !isJson && (!runsNode(argv) || io.stderr.isTTY === true)
    const { error, text } =
      isRead && isMisuse(thrown)
        ? await (await import('./guidance/guide.ts')).guide(io, thrown, argv, load)
        : { error: thrown, text: '' }
    const code = await reportFailure(io, error, { isJson, command: argv[0] })
    if (text !== '') await writeData(io.stderr, text)
    return code
  }
}

const isMisuse = (error: unknown): boolean =>
  error instanceof CommanderError
    ? error.exitCode !== 0 && error.code !== 'commander.help'
    : hasCode(
        error,
        'INVALID_ARGUMENT',
        'UNKNOWN_AGGREGATE_TYPE',
        'UNKNOWN_COMMAND',
        'INVALID_COMMAND',
        'UNKNOWN_QUERY',
        'UNKNOWN_QUESTION',
      )

const runsNode = ([command]: readonly string[]): boolean => command === 'start' || command === 'dev'

/** These commands print none of the application's data. In the reports of the others, only the fields with advice are spelt. */
const withoutData = ['archive', 'left-behind', 'members', 'placement', 'settings', 'store', 'token']

/** Makes the command lines in errors, warnings and the output of those commands run when they are pasted. */
function spellAdvice(io: Io, command: string): void {
  for (const stream of withoutData.includes(command) ? [io.stderr, io.stdout] : [io.stderr])
    spellOn(stream, text => asCalled(io, text))
}

/**
 * Throws INVALID_ARGUMENT for an option whose `--` a word processor has turned into a long dash. It would otherwise be
 * parsed as a name.
 */
function refuseLongDashes(argv: readonly string[], program: Command): void {
  const optionsOf = ({ options, commands }: Command): readonly string[] => [
    ...options.flatMap(({ long }) => long ?? []),
    ...commands.flatMap(optionsOf),
  ]
  const known = new Set(['--help', ...optionsOf(program)])
  for (const word of argv) {
    const meant = word.replace(/^(?:\u2013-?|\u2014)/, '--')
    if (meant === word || !known.has(meant.split('=')[0] ?? '')) continue
    const text = `${JSON.stringify(word)} begins with a long dash, as word processors write it; allowed: ${meant}`
    throw new GlynError('INVALID_ARGUMENT', text)
  }
}

/** These commands continue when their stdout is closed, and report the result through the exit code. */
const actingCommands = [
  'start',
  'dev',
  'send-command',
  'import',
  'delete',
  'forget',
  'leave',
  'restore',
  'recover',
]

/** Runs the CLI and exits the process. */
export async function main(): Promise<void> {
  const io = processIo()
  const end = watchThreads()
  const argv = process.argv.slice(2)
  const isActing = actingCommands.includes(argv[0] ?? '') || argv.includes('--check')
  if (runsNode(argv)) boundStop(io)
  if (runsNode(argv) || argv[0] === 'check') {
    guardCryptoImports()
    // A subclass of `Date`, and a reference such as `const { now } = Date`, keep what they find as their file loads.
    replacedGlobals.keep()
  }
  // A read-only command exits silently when its reader is gone, as in `events | head`.
  process.stdout.on('error', error => {
    if (!isGone(error)) throw error
    if (!isActing) process.exit(0)
  })
  // A closed log or a full log disk must not stop a node. The error cannot be reported, and the next line is still
  // attempted.
  process.stderr.on('error', () => {})
  const code = await run(argv, io)
  await Promise.all([io.stdout, io.stderr].map(stream => new Promise(done => stream.write('', done))))
  await end(code, text => new Promise(done => io.stderr.write(text, done)))
}

function wantsJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--')
  return (end === -1 ? argv : argv.slice(0, end)).includes('--json')
}

/**
 * Docker kills a process ten seconds after SIGTERM without explaining what blocked it, so the node gives up earlier.
 */
const stopMsMax = 9000

/** Ensures that a node exits after a stop signal, even if its disk or a plugin hangs. A pause does not count. */
function boundStop(io: Io): void {
  const unsubscribe = io.onStopSignal(signal => {
    unsubscribe()
    const allowedMs = (io.stopDelayMs ?? 0) + stopMsMax
    const kill = (): void => {
      const text = `the node did not stop within ${allowedMs / 1000} s after ${signal}, and is killed; acknowledged commands are safe on disk\n`
      io.stderr.write(text, () => process.kill(process.pid, 'SIGKILL'))
    }
    realCodeDeadlines.after(allowedMs, kill)
  })
}

// The process exits with its exit code, or is killed if a thread would block the exit indefinitely.

/** The time to wait for threads. A thread that is running JavaScript terminates immediately. */
const endMsMax = 3000

/**
 * Starts tracking worker threads and returns a function that exits the process. `process.exit` waits for every thread,
 * and a thread inside an SQLite statement cannot be terminated. In that case the process is killed, which loses no data
 * at that point.
 */
function watchThreads(): (code: number, printError: (text: string) => Promise<unknown>) => Promise<never> {
  const threads = new Set<Worker>()
  process.on('worker', worker => {
    // Such a thread is awaited with the other file system calls.
    if (isFileCall(worker)) return
    threads.add(worker)
    worker.once('exit', () => threads.delete(worker))
  })
  return async (code, printError) => {
    const exits = [...threads].map(worker => new Promise(resolve => worker.once('exit', resolve)))
    for (const worker of threads) void worker.terminate()
    await within(realTimers, endMsMax, Promise.all(exits))
    if (threads.size > 0) {
      await printError('a thread is stuck in a SQL statement, so the process is killed\n')
      process.kill(process.pid, 'SIGKILL')
    }
    if (!(await awaitFileCalls()))
      await printError(
        'A file system call has not returned. Exiting without it; check the mounted folders.\n',
      )
    return exitProcess(code)
  }
}
