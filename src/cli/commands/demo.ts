// `demo` runs three nodes under load for half a minute, kills one, and shows that nothing is lost.
import { mkdtempSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { removeScratch } from '../../machine/remove-file.ts'
import { parseCount } from '../arguments/parse-arguments.ts'
import { createDemoReport } from '../demo/demo-report.ts'
import { runDemo } from '../demo/run-demo.ts'
import { type CommandContext, type Io, writeLine } from '../io.ts'

const examples = `
Examples:
  $ glyn-node demo
  $ glyn-node demo --seconds 120 --rate 2000
  $ glyn-node demo --json | jq 'select(.event == "result")'

The demo needs no setup. Its nodes listen on loopback, and write only to a
temporary folder. Ctrl-C stops it immediately and cleans up.

Exit code: 0 if every node has every acknowledged deposit exactly once, and 1
otherwise.`

const secondsMax = 3600
const rateMax = 100_000

/** SIGHUP is included so that closing the terminal also cleans up. */
const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

interface DemoFlags {
  readonly seconds: string
  readonly rate: string
  readonly keep?: boolean
  readonly json?: boolean
}

export function createDemoCommand({ io, setExitCode }: CommandContext): Command {
  return new Command('demo')
    .description(
      'Runs three nodes under load, kills and restarts one, and verifies that no acknowledged deposit is lost.',
    )
    .option('--seconds <n>', 'the approximate duration', '30')
    .option('--rate <n>', 'deposits per second', '500')
    .option('--keep', 'keep the temporary folder, with the data and logs of the nodes')
    .option('--json', 'print one JSON object per line')
    .addHelpText('after', examples)
    .action(async (flags: DemoFlags) => {
      const length = parseCount('--seconds', flags.seconds, secondsMax)
      const perSecond = parseCount('--rate', flags.rate, rateMax)
      const report = createDemoReport(io, flags.json === true)
      const code = await untilSignal(io, async signal => {
        const { folder, close } = makeFolder(io, flags.keep === true)
        try {
          return (await runDemo(io, { folder, length, perSecond, signal, report })) ? 0 : 1
        } finally {
          close()
          if (flags.keep === true) await report({ event: 'kept', folder })
        }
      })
      setExitCode(code)
    })
}

const removalAttemptsMax = 6
const removalPauseMs = 250

/**
 * Unless the folder is kept, it is removed when this process exits at the latest, even if a closed stdout causes the
 * exit.
 */
function makeFolder(io: Io, isKept: boolean): { readonly folder: string; close(): void } {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-demo-'))
  const remove = (): void => {
    // Retry, because a process that was just killed may have written another file.
    for (let attempt = 0; attempt < removalAttemptsMax && !isKept; attempt += 1) {
      if (removeScratch(folder)) return
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, removalPauseMs)
    }
    if (!isKept) io.stderr.write(`warning: ${folder} could not be removed. Delete it to free its space.\n`)
  }
  process.once('exit', remove)
  return {
    folder,
    close() {
      process.off('exit', remove)
      remove()
    },
  }
}

/** Returns the work's exit code, or the conventional exit code of the signal that interrupted it. */
async function untilSignal(io: Io, work: (signal: AbortSignal) => Promise<number>): Promise<number> {
  const stop = new AbortController()
  let stoppedBy: NodeJS.Signals | null = null
  const unsubscribe = io.onStopSignal(signal => {
    stoppedBy ??= signal
    stop.abort(new Error(`stopped by ${signal}`))
  }, stopSignals)
  try {
    return await work(stop.signal)
  } catch (error) {
    if (stoppedBy === null) throw error
    // Start a new line below the terminal's ^C.
    if (io.stderr.isTTY === true) await writeLine(io.stderr, '\nstopped; all demo nodes have exited')
    return 128 + constants.signals[stoppedBy]
  } finally {
    unsubscribe()
  }
}
