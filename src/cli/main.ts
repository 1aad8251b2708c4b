// The CLI's entry point finds the command, loads only that command's module, runs it and returns an exit code.
import type { Worker } from 'node:worker_threads'
import { Command, Help } from 'commander'
import { GlynError } from '../core/errors.ts'
import { packageVersion } from '../platform/version.ts'
import { endThread } from '../plugin/end-thread.ts'
import { realTimers, within } from '../time/waiting.ts'
import { asCalled } from './as-called.ts'
import { findPath } from './clean-value.ts'
import { awaitFileCalls, exitProcess } from './exit-process.ts'
import { type CommandContext, type Io, isGone, processIo, write } from './io.ts'
import { reportFailure } from './report-failure.ts'

type Load = (context: CommandContext) => Promise<Command>

/** The commands, in the order in which `--help` lists them. */
const commands: readonly { readonly name: string; readonly summary: string; readonly load: Load }[] = [
  {
    name: 'demo',
    summary: 'watch three nodes at work while one of them is killed',
    load: async context => (await import('./commands/demo.ts')).createDemoCommand(context),
  },
  {
    name: 'start',
    summary: 'run a node',
    load: async context => (await import('./commands/start.ts')).createStartCommand(context),
  },
  {
    name: 'dev',
    summary: 'run a node that takes changed code at once, to develop with',
    load: async context =>
      (await import('./commands/start.ts')).createStartCommand(context, undefined, 'dev'),
  },
  {
    name: 'send-command',
    summary: 'send a command to an aggregate, or a batch of them',
    load: async context => (await import('./commands/send-command.ts')).createSendCommandCommand(context),
  },
  {
    name: 'state',
    summary: 'show the state of an aggregate',
    load: async context => (await import('./commands/state.ts')).createStateCommand(context),
  },
  {
    name: 'events',
    summary: 'show the events of an aggregate or of all, and follow them',
    load: async context => (await import('./commands/events.ts')).createEventsCommand(context),
  },
  {
    name: 'stats',
    summary: 'show what a node, or one aggregate, amounts to',
    load: async context => (await import('./commands/stats.ts')).createStatsCommand(context),
  },
  {
    name: 'snapshot',
    summary: 'show the snapshot of an aggregate, or make snapshots again',
    load: async context => (await import('./commands/snapshot.ts')).createSnapshotCommand(context),
  },
  {
    name: 'claims',
    summary: 'reserve the unique values of aggregates that are older than the claims of their type',
    load: async context => (await import('./commands/claims.ts')).createClaimsCommand(context),
  },
  {
    name: 'query',
    summary: 'ask a query a question',
    load: async context => (await import('./commands/query.ts')).createQueryCommand(context),
  },
  {
    name: 'sql',
    summary: 'read a read model with SQL',
    load: async context => (await import('./commands/sql.ts')).createSqlCommand(context),
  },
  {
    name: 'queries',
    summary: 'list, watch, rebuild and pause queries, and what is parked in them',
    load: async context => (await import('./commands/queries.ts')).createQueriesCommand(context),
  },
  {
    name: 'handlers',
    summary: 'list, pause and resume handlers and activities; retry or drop parked events',
    load: async context => (await import('./commands/handlers.ts')).createHandlersCommand(context),
  },
  {
    name: 'processes',
    summary: 'list processes, and what was refused or failed: retry or drop it',
    load: async context => (await import('./commands/processes.ts')).createProcessesCommand(context),
  },
  {
    name: 'consumers',
    summary: 'list, create and remove named consumers: programs that share the events',
    load: async context => (await import('./commands/consumers.ts')).createConsumersCommand(context),
  },
  {
    name: 'consume',
    summary: 'run a program for each event of a consumer',
    load: async context => (await import('./commands/consume.ts')).createConsumeCommand(context),
  },
  {
    name: 'left-behind',
    summary: 'hand over or drop what handlers and processes have left whose files are gone',
    load: async context => (await import('./commands/left-behind.ts')).createLeftBehindCommand(context),
  },
  {
    name: 'resume-reactions',
    summary: 'let handlers and processes go on after a shared store has lost events',
    load: async context =>
      (await import('./commands/resume-reactions.ts')).createResumeReactionsCommand(context),
  },
  {
    name: 'keep-cluster',
    summary: 'take commands, although this cluster was begun beside an older one',
    load: async context => (await import('./commands/keep-cluster.ts')).createKeepClusterCommand(context),
  },
  {
    name: 'publish',
    summary: 'tell the queries of all nodes something that is not stored',
    load: async context => (await import('./commands/publish.ts')).createPublishCommand(context),
  },
  {
    name: 'subscribers',
    summary: 'show which nodes run which queries',
    load: async context => (await import('./commands/subscribers.ts')).createSubscribersCommand(context),
  },
  {
    name: 'status',
    summary: 'show the node, its cluster and what is wrong',
    load: async context => (await import('./commands/status.ts')).createStatusCommand(context),
  },
  {
    name: 'members',
    summary: 'list the members, or remove one for ever',
    load: async context => (await import('./commands/members.ts')).createMembersCommand(context),
  },
  {
    name: 'settings',
    summary: 'show or change what all members share: replicas, replace-after',
    load: async context => (await import('./commands/settings.ts')).createSettingsCommand(context),
  },
  {
    name: 'token',
    summary: 'create, list and revoke tokens of the HTTP API, each with its own rights',
    load: async context => (await import('./commands/token.ts')).createTokenCommand(context),
  },
  {
    name: 'leave',
    summary: 'take a node out of the cluster: what it holds moves to others first',
    load: async context => (await import('./commands/leave.ts')).createLeaveCommand(context),
  },
  {
    name: 'delete',
    summary: 'remove all events of an aggregate, for ever',
    load: async context => (await import('./commands/delete.ts')).createDeleteCommand(context),
  },
  {
    name: 'forget',
    summary: 'destroy the keys of a subject: nobody can read the data of its events any more',
    load: async context => (await import('./commands/forget.ts')).createForgetCommand(context),
  },
  {
    name: 'placement',
    summary: 'show which node holds which partition',
    load: async context => (await import('./commands/placement.ts')).createPlacementCommand(context),
  },
  {
    name: 'story',
    summary: 'tell what became of an order, say: what led to what, and what comes next',
    load: async context => (await import('./commands/story.ts')).createStoryCommand(context),
  },
  {
    name: 'explain',
    summary: 'show where an aggregate lives, why, and how far its replicas and queries are',
    load: async context => (await import('./commands/explain.ts')).createExplainCommand(context),
  },
  {
    name: 'check',
    summary: 'test new code against the real history before you deploy it',
    load: async context => (await import('./commands/check.ts')).createCheckCommand(context),
  },
  {
    name: 'doctor',
    summary: 'check an installation: files, history, disk, keys, members',
    load: async context => (await import('./commands/doctor.ts')).createDoctorCommand(context),
  },
  {
    name: 'recover',
    summary: 'go on with what is left after a majority of the nodes is lost for good',
    load: async context => (await import('./commands/recover.ts')).createRecoverCommand(context),
  },
  {
    name: 'export',
    summary: 'write the events of a store to a file',
    load: async context => (await import('./commands/export.ts')).createExportCommand(context),
  },
  {
    name: 'import',
    summary: 'read the events of an export into a running node',
    load: async context => (await import('./commands/import.ts')).createImportCommand(context),
  },
  {
    name: 'backup',
    summary: 'write the history of the whole cluster into one file, or verify such a file',
    load: async context => (await import('./commands/backup.ts')).createBackupCommand(context),
  },
  {
    name: 'archive',
    summary: 'wait for the archive, repair it, or delete the keys of a retired cluster',
    load: async context => (await import('./commands/archive.ts')).createArchiveCommand(context),
  },
  {
    name: 'restore',
    summary: 'make a new data directory from a backup',
    load: async context => (await import('./commands/restore.ts')).createRestoreCommand(context),
  },
  {
    name: 'lost-events',
    summary: 'list and release aggregates that a restore from a damaged archive has quarantined',
    load: async context => (await import('./commands/lost-events.ts')).createLostEventsCommand(context),
  },
  {
    name: 'init',
    summary: 'make a config folder to start from',
    load: async context => (await import('./commands/init.ts')).createInitCommand(context),
  },
  {
    name: 'keygen',
    summary: 'make the secret that the nodes of a cluster share',
    load: async context => (await import('./commands/keygen.ts')).createKeygenCommand(context),
  },
  {
    name: 'completion',
    summary: 'print a script that completes command lines, for bash, zsh or fish',
    load: async context =>
      (await import('./commands/completion.ts')).createCompletionCommand(context, () =>
        createProgram(context, () => true),
      ),
  },
]

const examples = `
Begin:
  $ glyn-node demo                                                   half a minute to watch; needs nothing
  $ glyn-node init                                                   a config folder with a bank in it
  $ glyn-node start --topic bank_events                              a node; leave it running
  $ glyn-node send-command bank_account acc-1 OpenAccount
  $ glyn-node send-command bank_account acc-1 DepositMoney amount:=100
  $ glyn-node state bank_account acc-1
  $ glyn-node query balance get id=acc-1

\`glyn-node <command> --help\` shows the options of a command, and examples.
Settings: flags, then GLYN_* in the environment, then config/glyn.yaml.
Exit codes: 0 done, 1 unexpected, 2 usage, 3 rejected by the domain, 4 unavailable (send it again with its --id and --retry),
5 not found, 6 the store failed; and of start, when a restart does not help: 7 removed from the cluster, 8 the data directory does not fit.`

/** Runs one command line (without the executable's own name). Never throws; returns the exit code. */
export async function run(args: readonly string[], io: Io): Promise<number> {
  // A shell expands ~ only at the start of a word.
  const argv = args.map(word => word.replace(/(?<=^--[a-z-]+=)~(?:[/\\].*)?$/s, path => findPath(path, io)))
  let exitCode = 0
  const context: CommandContext = {
    io,
    setExitCode(code) {
      exitCode = code
    },
  }
  try {
    const program = await createProgram(context, name => argv.includes(name))
    refuseLongDashes(argv, program)
    await program.parseAsync(argv, { from: 'user' })
    return exitCode
  } catch (error) {
    return await reportFailure(io, error, {
      isJson: wantsJson(argv),
      command: argv[0],
    })
  }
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
  const isActing = actingCommands.includes(argv[0] ?? '')
  if (argv[0] === 'start' || argv[0] === 'dev') boundStop(io)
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

/** Loads only the wanted commands. The others are placeholders with a name and a summary. */
async function createProgram(context: CommandContext, isWanted: (name: string) => boolean): Promise<Command> {
  const program = new Command('glyn-node')
    .description('Event-sourced aggregates on several machines, without a broker or a database to operate.')
    .version(packageVersion, '--version')
    .addHelpText('after', examples)
    .showSuggestionAfterError()
  for (const { name, summary, load } of commands) {
    const command = isWanted(name) ? await load(context) : new Command(name)
    program.addCommand(command.summary(summary))
  }
  configureCommand(program, context.io)
  return program
}

/** Configures Commander so that it neither exits nor writes to the process's streams directly. */
function configureCommand(command: Command, io: Io): void {
  command
    .exitOverride()
    .showSuggestionAfterError()
    .configureHelp({
      showGlobalOptions: true,
      optionDescription: option =>
        option.mandatory && option.defaultValue === undefined
          ? `required; ${option.description}`
          : new Help().optionDescription(option),
      visibleGlobalOptions: ({ parent }) =>
        parent?.parent ? parent.options.filter(({ hidden }) => !hidden) : [],
    })
    .configureOutput({
      writeOut: text => void write(io.stdout, asCalled(io, text)),
      writeErr: text => void write(io.stderr, text),
      // The error is thrown as well, and reported in one place.
      outputError: () => {},
      getOutHelpWidth: () => io.stdout.columns ?? 100,
      getOutHasColors: () => io.stdout.isTTY === true && (io.env['NO_COLOR'] ?? '') === '',
    })
  for (const child of command.commands) configureCommand(child, io)
}

function wantsJson(argv: readonly string[]): boolean {
  const end = argv.indexOf('--')
  return (end === -1 ? argv : argv.slice(0, end)).includes('--json')
}

/**
 * Docker kills a process ten seconds after SIGTERM without explaining what blocked it, so the node gives up earlier.
 */
const stopMsMax = 9000

/** Ensures that a node exits after a stop signal, even if its disk or a plugin hangs. */
function boundStop(io: Io): void {
  const unsubscribe = io.onStopSignal(signal => {
    unsubscribe()
    const kill = (): void => {
      const text = `the node did not end within ${stopMsMax / 1000} s after ${signal}, and is killed; what was acknowledged is on disk\n`
      io.stderr.write(text, () => process.kill(process.pid, 'SIGKILL'))
    }
    setTimeout(kill, stopMsMax).unref()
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
    threads.add(worker)
    worker.once('exit', () => threads.delete(worker))
  })
  return async (code, printError) => {
    const exits = [...threads].map(worker => new Promise(resolve => worker.once('exit', resolve)))
    for (const worker of threads) endThread(worker)
    await within(realTimers, endMsMax, Promise.all(exits))
    if (threads.size > 0) {
      await printError('a thread is inside of a SQL statement and does not end: the process is killed\n')
      process.kill(process.pid, 'SIGKILL')
    }
    if (!(await awaitFileCalls()))
      await printError(
        'A file system call has not returned. Exiting without it; check the mounted folders.\n',
      )
    return exitProcess(code)
  }
}
