// A project folder on Windows, with the commands and nodes that a step runs in it.
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

/** Installing takes minutes under Wine. */
const commandTimeoutMs = 600_000
const waitTimeoutMs = 120_000
const pollIntervalMs = 250
const shownLinesMax = 30

/** A string is a line for cmd.exe. A list has the arguments of `glyn-node`, and saves the seconds that npx needs. */
export type Command = string | readonly string[]

export interface Result {
  readonly code: number | null
  readonly stdout: string
  /** Both stdout and stderr. */
  readonly output: string
}

export interface RunningNode {
  /** Where other nodes can join. */
  readonly address: string
  output(): string
  /** Ends the process and its descendants at once, as the Task Manager does. */
  kill(): Promise<void>
}

export type Project = ReturnType<typeof openProject>

export const print = (line: string): boolean => process.stdout.write(`${line}\n`)

/** Repeats `attempt` until it does not throw. After the deadline, it throws the last error. */
export async function untilPassing<Value>(attempt: () => Value | Promise<Value>): Promise<Value> {
  const deadline = performance.now() + waitTimeoutMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > deadline) throw error
    }
    await sleep(pollIntervalMs)
  }
}

/** Creates the folder. `installed` is a folder whose `node_modules` has the package. */
export function openProject(folder: string, installed: string) {
  const ownPackage = join(installed, 'node_modules/glyn-node')
  const launched: ReturnType<typeof launch>[] = []
  const nodes: ReturnType<typeof launch>[] = []
  mkdirSync(folder, { recursive: true })

  function launch(command: Command) {
    const isLine = typeof command === 'string'
    const title = isLine ? command : `glyn-node ${command.join(' ')}`
    if (launched.at(-1)?.title !== title) print(`> ${title}`)
    const options = { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] } as const
    const child = isLine
      ? spawn(command, { ...options, shell: true })
      : spawn(process.execPath, [join(ownPackage, 'bin/glyn-node.js'), ...command], options)
    const texts = { stdout: '', output: '' }
    child.stdout.setEncoding('utf8').on('data', text => (texts.stdout += text))
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', text => (texts.output += text))
    const result = (): Result => ({
      code: child.exitCode,
      stdout: withoutEcho(texts.stdout),
      output: withoutEcho(texts.output),
    })
    const closed = new Promise(resolve => child.once('close', resolve))
    const kill = async (): Promise<void> => {
      if (isRunning(child)) spawnSync('taskkill', ['/f', '/t', '/pid', String(child.pid)])
      await within(waitTimeoutMs, closed, `${title} has survived taskkill`)
    }
    const job = { title, child, result, closed, kill }
    launched.push(job)
    return job
  }

  async function run(command: Command): Promise<Result> {
    const { title, closed, result } = launch(command)
    await within(commandTimeoutMs, closed, `${title} has not ended`)
    return result()
  }

  /** Returns the command's stdout. */
  async function succeed(command: Command): Promise<string> {
    const { code, stdout, output } = await run(command)
    assert.equal(code, 0, `The command ended with ${code}:\n${output}`)
    return stdout
  }

  /** Resolves when the node is ready. */
  async function start(command: Command): Promise<RunningNode> {
    const job = launch(command)
    nodes.push(job)
    const findAddress = () =>
      /^ready in cluster \S+ at \/ip4\/([\d.]+)\/tcp\/(\d+)/m.exec(job.result().stdout)
    await untilPassing(() => assert.ok(findAddress() || !isRunning(job.child), 'The node is not ready.'))
    assert.ok(isRunning(job.child), `The node ended with ${job.child.exitCode}.`)
    return { address: findAddress().slice(1).join(':'), output: () => job.result().output, kill: job.kill }
  }

  return {
    folder,
    run,
    succeed,
    start,
    /** Runs `glyn-node` with `--json`, and returns the parsed output. */
    ask: async (...args: string[]) => JSON.parse(await succeed([...args, '--json'])),
    read: (file: string): string => readFileSync(join(folder, file), 'utf8'),
    /** Saves a file with the line endings of an editor on Windows. */
    save(file: string, text: string): void {
      mkdirSync(dirname(join(folder, file)), { recursive: true })
      writeFileSync(join(folder, file), text.replaceAll(/\r?\n/g, '\r\n'))
    },
    /** Copies a folder of the package to `config`. */
    copyConfig: (from = 'config'): void =>
      cpSync(join(ownPackage, from), join(folder, 'config'), { recursive: true }),
    /** The end of each node's output. */
    logs: (): string =>
      nodes
        .flatMap(({ title, result }) => [
          `--- ${title}`,
          ...result().output.split('\n').slice(-shownLinesMax),
        ])
        .join('\n'),
    async close(): Promise<void> {
      for (const job of launched) await job.kill()
    },
  }
}

const isRunning = (child: ChildProcess): boolean => child.exitCode === null && child.signalCode === null

/** Unlike the real cmd.exe, Wine's echoes the comment that npm's batch files begin with. */
const withoutEcho = (text: string): string => text.replaceAll(/\r\n.*>:: Created by npm.*\r\n/g, '')

async function within(timeoutMs: number, promise: Promise<unknown>, complaint: string): Promise<void> {
  const expired = Symbol()
  const first = await Promise.race([promise, sleep(timeoutMs, expired, { ref: false })])
  assert.notEqual(first, expired, `${complaint} after ${timeoutMs} ms.`)
}
