// The command line of the simulator. It runs one seed with a live trace, or many seeds in parallel.
import { Worker } from 'node:worker_threads'
import { planOf, simulate } from '../../src/testing/simulate.ts'
import { hangDeadlineMs } from '../support/hang-deadline.ts'
import { exitWithUsageError, parseFlags } from '../support/parse-flags.ts'
import { rememberFailedSeed } from './failed-seeds.ts'
import type { SeedDone } from './seed-worker.ts'
import { isWorldName, optionsOf, raftWorlds, worlds } from './worlds.ts'

const progressMs = 5000
/** A thread retains a few megabytes per seed, so it is replaced after this many. */
const seedsPerThread = 150

const usage = `  npm run sim -- --seed 123 [--quiet]                one seed, told as it happens
  npm run sim -- --seeds 1000 [--from 1] [--jobs 2]   many, so many at a time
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
  npm run sim -- --seeds 200 --world workflows        small clusters whose process instances receive events from all partitions
  npm run sim -- --seeds 200 --world placing          small clusters whose queries run on some nodes only
  npm run sim -- --seeds 200 --world erasure          small clusters that encrypt personal data and forget subjects
  npm run sim -- --seeds 200 --engine database        a database commits the log; it works with every world but forks`

const values = parseFlags(usage, {
  seed: { type: 'string' },
  seeds: { type: 'string' },
  from: { type: 'string', default: '1' },
  jobs: { type: 'string', default: '2' },
  world: { type: 'string', default: 'any' },
  engine: { type: 'string', default: 'raft' },
  quiet: { type: 'boolean', default: false },
})
const world = isWorldName(values.world)
  ? values.world
  : exitWithUsageError(`--world is ${values.world}; allowed: ${Object.keys(worlds).join(', ')}`)
const engine =
  values.engine === 'raft' || values.engine === 'database'
    ? values.engine
    : exitWithUsageError(`--engine is ${values.engine}; allowed: raft, database`)
if (engine === 'database' && raftWorlds[world] !== undefined)
  exitWithUsageError(`--world ${world} needs --engine raft: ${raftWorlds[world]}`)
/** What identifies a run, besides its seed. */
const setting = { world, ...(engine === 'raft' ? {} : { engine }) }

if (values.seed !== undefined) await replay(wholeNumber('seed', values.seed))
else if (values.seeds !== undefined) {
  await runMany({
    from: wholeNumber('from', values.from),
    count: wholeNumber('seeds', values.seeds),
    jobs: wholeNumber('jobs', values.jobs),
  })
} else {
  print(usage)
  process.exitCode = 2
}

async function replay(seed: number): Promise<void> {
  print(`seed ${seed}: ${JSON.stringify(planOf(optionsOf(world, seed, engine)))}`)
  const report = await simulate({
    ...optionsOf(world, seed, engine),
    ...(values.quiet ? {} : { onLine: print }),
  })
  const { ok, traceHash, virtualMs, events, committed, accepted } = report
  if (!ok) printFailure(report)
  print(
    `${ok ? 'passed' : 'FAILED'}: trace ${traceHash}, ${virtualMs / 1000} s of virtual time, ${events} events, ${committed} entries, ${accepted} commands accepted`,
  )
  if (ok) return
  rememberFailedSeed({ seed, ...setting, violation: report.violation ?? '' })
  process.exitCode = 1
}

async function runMany(init: {
  readonly from: number
  readonly count: number
  readonly jobs: number
}): Promise<void> {
  const { from, count, jobs } = init
  print(`seeds ${from} to ${from + count - 1}, ${jobs} at a time`)
  const startedMs = performance.now()
  let next = from
  let done = 0
  let failed = 0
  let accepted = 0
  const pace = (): string => `${Math.round(done / ((performance.now() - startedMs) / 60_000))} seeds a minute`
  const progress = setInterval(
    () => print(`${done} of ${count} seeds, ${failed} failed, ${pace()}`),
    progressMs,
  )

  /** Runs seeds on one worker thread until none is left. A thread that fails or is terminated is replaced. */
  const job = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const worker = new Worker(new URL('./seed-worker.ts', import.meta.url), { workerData: setting })
      let watchdog: NodeJS.Timeout | undefined
      let current = 0
      let dispatched = 0
      const dispatchNext = (): void => {
        if (next >= from + count) {
          void worker.terminate().then(() => resolve())
          return
        }
        if (dispatched === seedsPerThread) {
          void worker.terminate().then(() => job().then(resolve, reject))
          return
        }
        dispatched += 1
        const seed = next
        next += 1
        current = seed
        watchdog = watch(seed)
        worker.postMessage(seed)
      }
      /** Terminates a seed that hangs. */
      const watch = (seed: number): NodeJS.Timeout =>
        setTimeout(() => {
          const violation = `it did not end within ${hangDeadlineMs / 1000} s`
          recordResult({ seed, ok: false, violation, story: [], accepted: 0 })
          void worker.terminate().then(() => job().then(resolve, reject))
        }, hangDeadlineMs)
      const recordResult = (result: SeedDone): void => {
        clearTimeout(watchdog)
        done += 1
        accepted += result.accepted
        if (result.ok) return
        failed += 1
        printFailure(result)
        rememberFailedSeed({ seed: result.seed, ...setting, violation: result.violation ?? '' })
      }
      worker.on('message', (result: SeedDone) => {
        recordResult(result)
        dispatchNext()
      })
      // An uncaught error would also terminate a real process.
      worker.on('error', error => {
        const violation = `an error that nobody caught: ${error instanceof Error ? error.stack : String(error)}`
        recordResult({ seed: current, ok: false, violation, story: [], accepted: 0 })
        job().then(resolve, reject)
      })
      dispatchNext()
    })

  await Promise.all(Array.from({ length: jobs }, job))
  clearInterval(progress)
  print(`${done} seeds, ${failed} failed, ${accepted} commands accepted, ${pace()}`)
  if (failed > 0) process.exitCode = 1
}

function printFailure({ seed, violation, story }: Pick<SeedDone, 'seed' | 'violation' | 'story'>): void {
  print(`\nseed ${seed} failed: ${violation}`)
  for (const line of story) print(line)
  const flags = `${world === 'any' ? '' : ` --world ${world}`}${engine === 'raft' ? '' : ` --engine ${engine}`}`
  print(`replay it with: npm run sim -- --seed ${seed}${flags}\n`)
}

function wholeNumber(name: string, text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number) && number > 0) return number
  return exitWithUsageError(`--${name} is ${text}; allowed: a whole number above 0`)
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}
