// Runs commands in bash. As in a terminal, variables and the working directory carry over from one command to the next.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { eventually } from '../../support/eventually.ts'

export interface Result {
  /** Null if a signal ended the command. */
  readonly code: number | null
  /** Both stdout and stderr, in the order in which a terminal shows them. */
  readonly output: string
}

/** A command that runs in a terminal of its own. */
export interface Job {
  readonly command: string
  stdout(): string
  /** Both stdout and stderr so far. */
  output(): string
  isRunning(): boolean
  /** Waits until the output contains the text, and fails if the command exits first. */
  waitFor(text: string | RegExp): Promise<void>
  /** Signals all processes of the command. */
  signal(signal: NodeJS.Signals): void
  /** Waits for the command to exit, and returns its exit code. */
  exited(): Promise<number | null>
  /** Sends the signal, which is Ctrl-C by default, and returns the exit code. */
  stop(signal?: NodeJS.Signals): Promise<number | null>
}

export interface Shell {
  /** All background commands so far, including those that have exited. */
  readonly jobs: readonly Job[]
  workingDirectory(): string
  run(command: string, timeoutMs?: number): Promise<Result>
  background(command: string): Job
  /** Kills everything that still runs. */
  close(): Promise<void>
}

const jobTimeoutMs = 120_000

/** On exit, bash writes a script to descriptor 3 that restores its variables and its working directory. */
const saveState = `trap '{ echo "# $PWD"; export -p; declare -p $(compgen -v | grep -vxF "$_inherited" | grep -vE "^(BASH|PIPESTATUS)"); printf "cd %q\\n" "$PWD"; } >&3' EXIT`

/** Each command has its own process group, which would outlive an interrupted test. */
const running = new Set<Job>()
process.once('exit', () => {
  for (const job of running) job.signal('SIGKILL')
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))

export function createShell(cwd: string, env: NodeJS.ProcessEnv): Shell {
  const jobs: Job[] = []
  let state = ''
  const bash = (...lines: string[]): ChildProcess =>
    spawn('bash', ['--norc', '-c', lines.join('\n')], {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    })
  return {
    jobs,
    workingDirectory: () => /^# (.*)/.exec(state)?.[1] ?? cwd,
    async run(command, timeoutMs = jobTimeoutMs) {
      const child = bash('exec 2>&1', '_inherited=$(compgen -v)', state, saveState, command)
      let saved = ''
      child.stdio[3]?.on('data', chunk => (saved += String(chunk)))
      const job = watch(command, child)
      const code = await job.exited(timeoutMs)
      if (saved !== '') state = saved
      return { code, output: job.output() }
    },
    background(command) {
      const job = watch(command, bash(state, command))
      jobs.push(job)
      return job
    },
    async close() {
      await Promise.all(jobs.map(job => job.stop('SIGKILL')))
    },
  }
}

function watch(
  command: string,
  child: ChildProcess,
): Job & { exited(timeoutMs: number): Promise<number | null> } {
  let stdout = ''
  let output = ''
  child.stdout?.setEncoding('utf8').on('data', chunk => (stdout += chunk))
  for (const stream of [child.stdout, child.stderr])
    stream?.setEncoding('utf8').on('data', chunk => (output += chunk))
  child.once('close', () => running.delete(job))
  const job = {
    command,
    stdout: () => stdout,
    output: () => output,
    isRunning: (): boolean => running.has(job),
    async waitFor(text: string | RegExp) {
      const isPrinted = (): boolean => (typeof text === 'string' ? output.includes(text) : text.test(output))
      const describe = (): string => `${command} prints ${text}. It printed:\n${output}`
      await eventually(() => isPrinted() || !job.isRunning(), describe, jobTimeoutMs)
      if (!isPrinted()) throw new Error(`Exit code ${child.exitCode} came before ${describe()}`)
    },
    signal(signal: NodeJS.Signals) {
      if (!job.isRunning() || child.pid === undefined) return
      try {
        process.kill(-child.pid, signal)
      } catch (error) {
        // The processes have exited, but the `close` event is still to come.
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    },
    async exited(timeoutMs = jobTimeoutMs) {
      try {
        if (job.isRunning()) await once(child, 'close', { signal: AbortSignal.timeout(timeoutMs) })
      } catch (cause) {
        throw new Error(`${command} did not exit within ${timeoutMs} ms. It printed:\n${output}`, { cause })
      } finally {
        job.signal('SIGKILL')
      }
      return child.exitCode
    },
    stop(signal: NodeJS.Signals = 'SIGINT') {
      job.signal(signal)
      return job.exited()
    },
  }
  running.add(job)
  return job
}
