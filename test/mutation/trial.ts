// Runs test files on rewritten source until the first one fails.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asksForOwnProcess, checkout, runsFromSource } from '../support/test-files.ts'

export interface TrialPlan {
  /** The rewritten modules, by URL. */
  readonly sources: Readonly<Record<string, string>>
  /** The file to which the processes and threads of the trial append their entries. */
  readonly journal: string
}

export type JournalEntry = { readonly test: string; readonly atMs: number } | { readonly reached: string }

export interface TestRun {
  readonly test: string
  readonly outcome: 'passed' | 'failed' | 'timeout'
  readonly ms: number
  /** The ids of the mutants that the probes have reported. */
  readonly reached: readonly string[]
}

const testsPerProcessMax = 30

/** Runs as many of the first tests as can share a process. Only the last of the returned runs can have failed. */
export async function runTrial(
  tests: readonly string[],
  sources: TrialPlan['sources'],
  timeoutMsOf: (test: string) => number,
): Promise<TestRun[]> {
  const first = tests.slice(0, testsPerProcessMax)
  const alone = first.find(test => !runsFromSource(test) || asksForOwnProcess(test))
  const batch = alone === undefined ? first : first.slice(0, Math.max(1, first.indexOf(alone)))
  const folder = mkdtempSync(join(tmpdir(), 'glyn-'))
  // Tests of permissions use their temporary files as another user.
  chmodSync(folder, 0o711)
  const [plan, journal] = [join(folder, 'plan.json'), join(folder, 'journal')]
  writeFileSync(plan, JSON.stringify({ sources, journal }))
  writeFileSync(journal, '')
  const child = spawn(process.execPath, [join(import.meta.dirname, 'trial-process.ts'), ...batch], {
    cwd: checkout,
    stdio: 'ignore',
    detached: true,
    env: {
      NODE_COMPILE_CACHE: join(checkout, '.tap/compile-cache'),
      // A built package would not contain the mutant.
      ...Object.fromEntries(
        Object.entries(process.env).filter(([name]) => !/^_?TAP|_UNDER_TEST$/.test(name)),
      ),
      NODE_OPTIONS: `--import=${import.meta.resolve('./load-hook.ts')}?plan=${encodeURIComponent(plan)}`,
      TAP_BAIL: '1',
      TAP_TIMEOUT: '0',
      TMPDIR: folder,
    },
  })
  // A test that bails out leaves its processes and temporary files behind.
  const cleanUp = () => {
    killGroup(child.pid)
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }
  process.once('exit', cleanUp)
  const startedMs = Date.now()
  let isLate = false
  const watchdog = setInterval(() => {
    const { test, ms } = readJournal(journal).at(-1) ?? { test: batch[0], ms: Date.now() - startedMs }
    isLate ||= ms > timeoutMsOf(test)
    if (isLate) killGroup(child.pid)
  }, 1000)
  try {
    const [code] = await once(child, 'exit')
    const runs = readJournal(journal)
    if (runs.length === 0) throw new Error(`the process for ${batch[0]} ended before it began a test`)
    return code === 0 ? runs : runs.with(-1, { ...runs.at(-1), outcome: isLate ? 'timeout' : 'failed' })
  } finally {
    clearInterval(watchdog)
    process.off('exit', cleanUp)
    cleanUp()
  }
}

function readJournal(path: string): TestRun[] {
  const begun: { test: string; atMs: number; reached: string[] }[] = []
  for (const line of readFileSync(path, 'utf8').split('\n').slice(0, -1)) {
    const entry: JournalEntry = JSON.parse(line)
    if ('test' in entry) begun.push({ ...entry, reached: [] })
    else begun.at(-1)?.reached.push(entry.reached)
  }
  return begun.map(({ atMs, ...run }, n) => ({
    ...run,
    outcome: 'passed',
    ms: (begun[n + 1]?.atMs ?? Date.now()) - atMs,
  }))
}

function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    if (error.code !== 'ESRCH') throw error
  }
}
