// `doctor` checks an installation and suggests a fix for each problem.
import { resolve } from 'node:path'
import { Command } from 'commander'
import { controlSocketName } from '../../api/http/control-socket.ts'
import type { NodeStatus } from '../../api/node-api.ts'
import { createControlClient } from '../../client/control-client.ts'
import { hasCode } from '../../core/errors.ts'
import type { DoctorCheck, DoctorOptions, DoctorProgress } from '../../offline/doctor/doctor.ts'
import { notOk } from '../../offline/doctor/doctor-check.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { createTerminalBar } from '../output/progress-bar.ts'
import { formatTable } from '../output/table.ts'
import { checkSettings, configuredDatabase } from '../settings/check-settings.ts'
import { configuredWeb } from '../settings/configured-web.ts'

const examples = `
Examples:
  $ glyn-node doctor
  $ glyn-node doctor --data-dir /var/lib/glyn --config /etc/glyn
  $ glyn-node doctor --json | jq '.checks[] | select(.state == "failed")'

  # Also replay this node's aggregates, and verify the hash chains
  $ glyn-node doctor --deep

\`doctor\` changes nothing, and works whether or not the node is running. It
imports the files of the config directory, so their code runs.

--deep reads only this node's database. It also builds the read models in
scratch files and checks waiting timers, but calls no handler. To test new code
before a deployment, use \`glyn-node check\`.

Exit code: 1 if a check fails.`

interface DoctorFlags {
  readonly dataDir?: string
  readonly config?: string
  readonly deep?: boolean
  readonly json?: boolean
}

export function createDoctorCommand({ io, setExitCode }: CommandContext): Command {
  return new Command('doctor')
    .description('Checks an installation: its files, history, disk, keys and members.')
    .option('--data-dir <dir>', 'the data directory of the node (default: ./data)')
    .option('--config <dir>', 'the directory with glyn.yaml and your code (default: ./config)')
    .option('--web-static <folder>', 'the static folder to check, unless the settings name it')
    .option('--web-cert <file>', 'the certificate to check, unless the settings name it')
    .option('--web-key <file>', 'the private key of --web-cert')
    .option('--deep', 'replay local aggregates, compare snapshots, verify hash chains and the database file')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
    .action(async (flags: DoctorFlags) => {
      const { check, dataDirectory, configDirectory, sharesThreads } = checkSettings(io, flags)
      const { examine } = await import('../../offline/doctor/doctor.ts')
      const { database, check: settings } = await findDatabase(io, flags, check)
      const bar = createBar(io)
      try {
        const options = {
          dataDirectory,
          configDirectory,
          sharesThreads,
          database,
          web: configuredWeb(io, flags, { dataDirectory, configDirectory }),
          deep: flags.deep === true,
          onProgress: bar.show,
        }
        const checks = [settings, ...(await examine(options, await askNode(dataDirectory)))]
        bar.close()
        const failed = checks.filter(({ state }) => state === 'failed').length
        if (flags.json === true)
          await writeJson(io.stdout, { ok: failed === 0, dataDirectory, configDirectory, checks })
        else await write(io.stdout, formatChecks(io, checks, failed))
        if (failed > 0) setExitCode(1)
      } finally {
        bar.close()
      }
    })
}

/** A wrong URL fails the check of the settings, unless that has failed already. */
async function findDatabase(
  io: Io,
  flags: DoctorFlags,
  check: DoctorCheck,
): Promise<{ readonly database?: DoctorOptions['database']; readonly check: DoctorCheck }> {
  try {
    return { database: await configuredDatabase(io, flags), check }
  } catch (error) {
    if (!hasCode(error, 'INVALID_CONFIGURATION')) throw error
    const remedy = 'correct the store, or the node will not start'
    return { check: check.state === 'ok' ? notOk(check.name, error.message, { remedy }) : check }
  }
}

/** Returns undefined if no node is running, and the error if a running node fails to report its status. */
async function askNode(dataDirectory: string): Promise<NodeStatus | Error | undefined> {
  const client = createControlClient({ socketPath: resolve(dataDirectory, controlSocketName) })
  try {
    return await client.status()
  } catch (error) {
    if (hasCode(error, 'NODE_NOT_RUNNING')) return undefined
    if (error instanceof Error) return error
    throw error
  } finally {
    await client.close()
  }
}

const marks = {
  ok: ['green', '✓ ok'],
  warning: ['yellow', '! warning'],
  failed: ['red', '✗ failed'],
  skipped: ['dim', '- skipped'],
} as const

function formatChecks(io: Io, checks: readonly DoctorCheck[], failed: number): string {
  const paint = createPaint(io, io.stdout)
  const rows = checks.map(({ name, state, text, remedy }) => {
    const [style, mark] = marks[state]
    return [
      paint(style, mark),
      name,
      (remedy === null ? text : `${text}\n→ ${asCalled(io, remedy)}`).split('\n'),
    ]
  })
  const warnings = checks.filter(({ state }) => state === 'warning').length
  const end =
    failed > 0
      ? paint('red', `${failed} of ${checks.length} checks failed.`)
      : warnings > 0
        ? paint(
            'yellow',
            `No check failed, but ${warnings} ${warnings === 1 ? 'has a warning' : 'have warnings'}.`,
          )
        : paint('green', 'All checks passed.')
  return `${formatTable(io, ['', 'check', 'result'], rows)}\n${end}\n`
}

function createBar(io: Io): { show(progress: DoctorProgress): void; close(): void } {
  const paint = createPaint(io, io.stderr)
  const bar = createTerminalBar(io, `{what}  ${paint('cyan', '{bar}')}  {percentage}%  {value} of {total}`)
  if (bar === null) return { show() {}, close() {} }
  let shown = ''
  const close = (): void => {
    if (shown !== '') bar.stop()
    shown = ''
  }
  return {
    show({ what, done, total }) {
      if (shown !== what) {
        close()
        bar.start(total, done, { what })
      }
      shown = what
      bar.update(done, { what })
    },
    close,
  }
}
