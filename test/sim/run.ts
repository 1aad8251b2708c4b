// The command line of the simulator. It runs one seed with a live trace, or many seeds in parallel.
import { randomInt } from 'node:crypto'
import { Worker } from 'node:worker_threads'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { exitWithUsageError, parseFlags } from '../support/parse-flags.ts'
import { rememberFailedSeed } from './failed-seeds.ts'
import { planOf } from './scenarios/simulate.ts'
import { replayCommand, type SeedRun, seedRuns, settingsOf } from './seed-runs.ts'
import type { SeedDone } from './seed-worker.ts'
import { isWorldName, optionsOf, ownRunners, raftWorlds, simulateIn, worlds } from './worlds.ts'

const progressMs = 5000
/** A thread retains a few megabytes per seed, so it is replaced after this many. */
const seedsPerThread = 150
/** Fresh seeds start far above those of the tests. */
const freshSeeds = { min: 1_000_000, max: 2_000_000_000 }

const usage = `  npm run sim -- --seed 123 [--quiet]                one seed, told as it happens
  npm run sim -- --seeds 1000 [--from 1] [--jobs 2]   many, so many at a time
  npm run sim -- --minutes 30 [--seeds 2000]          fresh seeds of all worlds and all engines, until either limit is reached
  npm run sim -- --seeds 2000 --world order           small clusters with one order of all events, and all that could disturb it
  npm run sim -- --seeds 200 --world causal           small clusters whose faults are mostly too short to excuse a late entry
  npm run sim -- --seeds 2000 --world activities      small clusters whose activities call a fake payment provider
  npm run sim -- --seeds 200 --world archive          small clusters with an archive, a key copy and --keep-local
  npm run sim -- --seeds 200 --world ends             small clusters that remove events
  npm run sim -- --seeds 200 --world consumers        small clusters with named consumers
  npm run sim -- --seeds 200 --world projections      small clusters with a read model in another database
  npm run sim -- --seeds 200 --world watches          small clusters with live queries
  npm run sim -- --seeds 200 --world loads            small clusters whose leaders change while aggregates load from slow disks
  npm run sim -- --seeds 200 --world copies           small clusters whose replicas fall behind and copy history in bulk
  npm run sim -- --seeds 200 --world bandwidth        small clusters with large events on slow links
  npm run sim -- --seeds 200 --world migrations       small clusters that deploy and roll back versions of a process manager
  npm run sim -- --seeds 200 --world instances        small clusters whose process instances receive events from all partitions
  npm run sim -- --seeds 200 --world placing          small clusters whose queries run on some nodes only
  npm run sim -- --seeds 200 --world releases         small clusters that deploy misfitting releases, and roll them back
  npm run sim -- --seeds 200 --world regroupings      small clusters that are stopped, and continue with other groups and partitions
  npm run sim -- --seeds 200 --world erasure          small clusters that encrypt personal data and forget subjects
  npm run sim -- --seeds 200 --world forgetting       people are forgotten during deletions, rollouts, rebuilds, failovers and regroupings
  npm run sim -- --seeds 200 --world workflows        workflows run through failovers, releases, erasures, a restore and a regrouping
  npm run sim -- --seeds 200 --world one-partition    the worlds that have several partitions, with one
  npm run sim -- --seeds 200 --engine database        a database commits the log; it works with every world but forks
  npm run sim -- --seeds 200 --engine store           the same on a Store, with lost, late and repeated writes`

const values = parseFlags(usage, {
  seed: { type: 'string' },
  seeds: { type: 'string' },
  minutes: { type: 'string' },
  from: { type: 'string' },
  jobs: { type: 'string', default: '2' },
  world: { type: 'string' },
  engine: { type: 'string' },
  quiet: { type: 'boolean', default: false },
})
const world =
  values.world === undefined || isWorldName(values.world)
    ? values.world
    : exitWithUsageError(`--world is ${values.world}; allowed: ${Object.keys(worlds).join(', ')}`)
const engine =
  values.engine === undefined ||
  values.engine === 'raft' ||
  values.engine === 'database' ||
  values.engine === 'store'
    ? values.engine
    : exitWithUsageError(`--engine is ${values.engine}; allowed: raft, database, store`)
if (engine !== undefined && engine !== 'raft' && world !== undefined && raftWorlds[world] !== undefined)
  exitWithUsageError(`--world ${world} needs --engine raft: ${raftWorlds[world]}`)
if (values.seed !== undefined && values.minutes !== undefined)
  exitWithUsageError('--seed replays one seed, and --minutes draws many. Use one of them.')
const setting = { world: world ?? 'any', engine: engine ?? 'raft' } as const
const jobs = wholeNumber('jobs', values.jobs)
const count = values.seeds === undefined ? Number.POSITIVE_INFINITY : wholeNumber('seeds', values.seeds)
const firstSeed = values.from === undefined ? undefined : wholeNumber('from', values.from)

if (values.seed !== undefined) await replay({ seed: wholeNumber('seed', values.seed), ...setting })
else if (values.minutes !== undefined) {
  const minutes = Number(values.minutes)
  if (!Number.isFinite(minutes) || minutes <= 0)
    exitWithUsageError(`--minutes is ${values.minutes}; allowed: a number above 0`)
  const from = firstSeed ?? randomInt(freshSeeds.min, freshSeeds.max)
  const settings = settingsOf({ world, engine })
  const endMs = performance.now() + minutes * 60_000
  print(
    `seeds from ${from} for ${minutes} min, ${jobs} at a time; worlds: ${world ?? 'all'}; engines: ${engine ?? 'all'}`,
  )
  await runMany(seedRuns({ settings, from, count, isTimeUp: () => performance.now() >= endMs }))
} else if (values.seeds !== undefined) {
  const from = firstSeed ?? 1
  print(`seeds ${from} to ${from + count - 1}, ${jobs} at a time`)
  await runMany(seedRuns({ settings: [setting], from, count, isTimeUp: () => false }))
} else {
  print(usage)
  process.exitCode = 2
}

async function replay(run: SeedRun): Promise<void> {
  const { seed, world, engine } = run
  const options = optionsOf(world, seed, engine)
  print(`seed ${seed}: ${JSON.stringify(world in ownRunners ? options : planOf(options))}`)
  const report = await simulateIn(world, {
    ...options,
    ...(values.quiet ? {} : { onLine: print }),
  })
  const { ok, traceHash, virtualMs, events, committed, accepted } = report
  if (!ok) reportFailure(run, report)
  print(
    `${ok ? 'passed' : 'FAILED'}: trace ${traceHash}, ${virtualMs / 1000} s of virtual time, ${events} events, ${committed} entries, ${accepted} commands accepted`,
  )
}

async function runMany(runs: Iterator<SeedRun, undefined>): Promise<void> {
  const startedMs = performance.now()
  const failed: SeedRun[] = []
  let done = 0
  let accepted = 0
  const pace = (): string => `${Math.round(done / ((performance.now() - startedMs) / 60_000))} seeds a minute`
  const progress = setInterval(
    () => print(`${done} seeds so far, ${failed.length} failed, ${pace()}`),
    progressMs,
  )

  /** Runs seeds on one worker thread until none is left. A thread that fails or is terminated is replaced. */
  const job = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const worker = new Worker(new URL('./seed-worker.ts', import.meta.url))
      let watchdog: NodeJS.Timeout | undefined
      let current: SeedRun
      let dispatched = 0
      const dispatchNext = (): void => {
        if (dispatched === seedsPerThread) {
          void worker.terminate().then(() => job().then(resolve, reject))
          return
        }
        const run = runs.next().value
        if (run === undefined) {
          void worker.terminate().then(() => resolve())
          return
        }
        dispatched += 1
        current = run
        watchdog = watch()
        worker.postMessage(run)
      }
      /** Terminates a seed that hangs. */
      const watch = (): NodeJS.Timeout =>
        setTimeout(() => {
          const violation = `it did not end within ${hangDeadlineMs / 1000} s`
          recordResult({ ok: false, violation, story: [], accepted: 0 })
          void worker.terminate().then(() => job().then(resolve, reject))
        }, hangDeadlineMs)
      const recordResult = (result: SeedDone): void => {
        clearTimeout(watchdog)
        done += 1
        accepted += result.accepted
        if (result.ok) return
        failed.push(current)
        reportFailure(current, result)
      }
      worker.on('message', (result: SeedDone) => {
        recordResult(result)
        dispatchNext()
      })
      // An uncaught error would also terminate a real process.
      worker.on('error', error => {
        const violation = `an error that nobody caught: ${error instanceof Error ? error.stack : String(error)}`
        recordResult({ ok: false, violation, story: [], accepted: 0 })
        job().then(resolve, reject)
      })
      dispatchNext()
    })

  await Promise.all(Array.from({ length: jobs }, job))
  clearInterval(progress)
  print(`${done} seeds, ${failed.length} failed, ${accepted} commands accepted, ${pace()}`)
  for (const run of failed) print(`  ${replayCommand(run)}`)
}

function reportFailure(run: SeedRun, { violation, story }: Pick<SeedDone, 'violation' | 'story'>): void {
  const { seed, world, engine } = run
  print(`\nseed ${seed} failed: ${violation}`)
  for (const line of story) print(line)
  print(`replay it with: ${replayCommand(run)}\n`)
  rememberFailedSeed({
    seed,
    world,
    ...(engine === 'raft' ? {} : { engine }),
    violation: violation?.split('\n')[0] ?? '',
  })
  process.exitCode = 1
}

function wholeNumber(name: string, text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number) && number > 0) return number
  return exitWithUsageError(`--${name} is ${text}; allowed: a whole number above 0`)
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
