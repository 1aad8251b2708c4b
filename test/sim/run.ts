// The simulator from the command line: one seed, told as it happens, or many of them.
import { Worker } from 'node:worker_threads'
import { planOf, simulate } from '../../src/testing/simulate.ts'
import { endUsage, parseFlags } from '../support/parse-flags.ts'
import { rememberFailedSeed } from './failed-seeds.ts'
import type { SeedDone } from './seed-worker.ts'
import { isWorldName, worlds } from './worlds.ts'

/** Of processor time: a seed of the default size takes some seconds; one that takes so long goes in circles. */
const seedCpuMsMax = 120_000
/** One that takes so long stands still, however busy the machine is. */
const seedMsMax = 900_000
/** How often a seed is looked at. */
const lookMs = 10_000
const progressMs = 5000

const usage = `  npm run sim -- --seed 123 [--quiet]                one seed, told as it happens
  npm run sim -- --seeds 1000 [--from 1] [--jobs 2]   many, so many at a time
  npm run sim -- --seeds 2000 --world order           small clusters with one order of all events, and all that could disturb it
  npm run sim -- --seeds 200 --world archive          small clusters with an archive, a key copy and --keep-local
  npm run sim -- --seeds 200 --world ends             small clusters that remove events
  npm run sim -- --seeds 200 --world consumers        small clusters with named consumers
  npm run sim -- --seeds 200 --world erasure          small clusters that encrypt personal data and forget subjects`

const values = parseFlags(usage, {
  seed: { type: 'string' },
  seeds: { type: 'string' },
  from: { type: 'string', default: '1' },
  jobs: { type: 'string', default: '2' },
  world: { type: 'string', default: 'any' },
  quiet: { type: 'boolean', default: false },
})
const world = isWorldName(values.world)
  ? values.world
  : endUsage(`--world is ${values.world}; allowed: ${Object.keys(worlds).join(', ')}`)

if (values.seed !== undefined) await replay(wholeNumber('seed', values.seed))
else if (values.seeds !== undefined) {
  await runMany({
    from: wholeNumber('from', values.from),
    count: wholeNumber('seeds', values.seeds),
    jobs: wholeNumber('jobs', values.jobs),
  })
} else {
  say(usage)
  process.exitCode = 2
}

async function replay(seed: number): Promise<void> {
  say(`seed ${seed}: ${JSON.stringify(planOf(worlds[world](seed)))}`)
  const report = await simulate({ ...worlds[world](seed), ...(values.quiet ? {} : { onLine: say }) })
  const { ok, traceHash, virtualMs, events, committed, accepted } = report
  if (!ok) tellFailure(report)
  say(
    `${ok ? 'passed' : 'FAILED'}: trace ${traceHash}, ${virtualMs / 1000} s of virtual time, ${events} events, ${committed} entries, ${accepted} commands accepted`,
  )
  if (ok) return
  rememberFailedSeed({ seed, world, violation: report.violation ?? '' })
  process.exitCode = 1
}

async function runMany(init: {
  readonly from: number
  readonly count: number
  readonly jobs: number
}): Promise<void> {
  const { from, count, jobs } = init
  say(`seeds ${from} to ${from + count - 1}, ${jobs} at a time`)
  const startedMs = performance.now()
  let next = from
  let done = 0
  let failed = 0
  let accepted = 0
  const pace = (): string => `${Math.round(done / ((performance.now() - startedMs) / 60_000))} seeds a minute`
  const progress = setInterval(
    () => say(`${done} of ${count} seeds, ${failed} failed, ${pace()}`),
    progressMs,
  )

  /** Takes seeds until there are none left. Resolves early when its thread had to be ended. */
  const job = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const worker = new Worker(new URL('./seed-worker.ts', import.meta.url), { workerData: world })
      let watchdog: NodeJS.Timeout | undefined
      let current = 0
      const give = (): void => {
        if (next >= from + count) {
          void worker.terminate().then(() => resolve())
          return
        }
        const seed = next
        next += 1
        current = seed
        watchdog = watch(seed)
        worker.postMessage(seed)
      }
      /** Ends a seed that does not end by itself. */
      const watch = (seed: number): NodeJS.Timeout => {
        const startedMs = performance.now()
        let before: NodeJS.CpuUsage | undefined
        return setInterval(async () => {
          const used = await worker.cpuUsage(before)
          const tookMs = performance.now() - startedMs
          const isOver = before !== undefined && (used.user + used.system) / 1000 > seedCpuMsMax
          before ??= used
          if (current !== seed || !(isOver || tookMs > seedMsMax)) return
          const violation = `it did not end within ${Math.round(tookMs / 1000)} s`
          take({ seed, ok: false, violation, story: [], accepted: 0 })
          void worker.terminate().then(() => job().then(resolve, reject))
        }, lookMs)
      }
      const take = (result: SeedDone): void => {
        clearInterval(watchdog)
        done += 1
        accepted += result.accepted
        if (result.ok) return
        failed += 1
        tellFailure(result)
        rememberFailedSeed({ seed: result.seed, world, violation: result.violation ?? '' })
      }
      worker.on('message', (result: SeedDone) => {
        take(result)
        give()
      })
      // What nobody catches ends a real process, too.
      worker.on('error', error => {
        const violation = `an error that nobody caught: ${error instanceof Error ? error.stack : String(error)}`
        take({ seed: current, ok: false, violation, story: [], accepted: 0 })
        job().then(resolve, reject)
      })
      give()
    })

  await Promise.all(Array.from({ length: jobs }, job))
  clearInterval(progress)
  say(`${done} seeds, ${failed} failed, ${accepted} commands accepted, ${pace()}`)
  if (failed > 0) process.exitCode = 1
}

function tellFailure({ seed, violation, story }: Pick<SeedDone, 'seed' | 'violation' | 'story'>): void {
  say(`\nseed ${seed} failed: ${violation}`)
  for (const line of story) say(line)
  say(`replay it with: npm run sim -- --seed ${seed}${world === 'any' ? '' : ` --world ${world}`}\n`)
}

function wholeNumber(name: string, text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number) && number > 0) return number
  return endUsage(`--${name} is ${text}; allowed: a whole number above 0`)
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}
