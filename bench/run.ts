// `npm run bench`: runs the selected parts one after the other, and prints their tables as Markdown.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { messageOf } from '../src/core/errors.ts'
import { buildPackage } from '../test/support/build-package.ts'
import { exitWithUsageError, parseFlags } from '../test/support/parse-flags.ts'
import { type Job, measureSteadily } from './drift.ts'
import { machineFacts } from './machine.ts'
import { runPartProcess } from './part-process.ts'
import { type Part, parts, selectParts } from './parts.ts'
import { formatReport } from './report/markdown.ts'
import { pages, writePages } from './report/pages.ts'
import { type PartResult, type Report, withRemeasured } from './report/report.ts'
import { type BenchSettings, fullSizes, quickSizes } from './settings.ts'
import { probeSpeed } from './speed-probe.ts'

const here = import.meta.dirname

const usage = `  npm run bench                       runs all parts except the peers and the longest ones
  npm run bench -- --readme           measures the README's tables and their CPU times (about 10 minutes)
  npm run bench -- --manual           measures all tables of the manual (about 20 minutes, and at most 45 with repeats)
  npm run bench -- --only <part>      runs one part; can be repeated
  npm run bench -- --peers            adds Emmett, Restate and NATS JetStream, as --readme and --manual do
  npm run bench -- --quick            uses tiny sizes, to check that the parts work
  npm run bench -- --rounds <count>   repeats the parts, and reports medians (default: 1)
  npm run bench -- --json <file>      saves the report after each part
  npm run bench -- --from <file>      continues a saved report, and measures only the parts that it lacks or that drifted
  npm run bench -- --write            with --manual: updates the tables of the README and the manual
  npm run bench -- --again <part>     measures one part of the manual again, and updates bench/published.json and its tables
  npm run bench -- --dir <folder>     measures on the disk of this folder (default: bench/results)
  npm run bench -- --events <count>   sets the size of history (default: 20,000,000, which take 8 GB, or 200,000 with --manual), and one size for aged
  npm run bench -- --runs <count>     sets the waiting runs for the release gate in workflows (default: 100,000)
  npm run bench -- --history <folder> keeps the data of aged and history there for later runs
  npm run bench -- --case <name>      limits aged, paired, sweep or workflows to one case, such as join; can be repeated
  npm run bench -- --against <folder> compares this checkout with another one, in the part paired or that of --only

Parts:
${parts.map(({ name, summary }) => `  ${name.padEnd(16)}${summary}`).join('\n')}`

const flags = parseFlags(usage, {
  readme: { type: 'boolean', default: false },
  manual: { type: 'boolean', default: false },
  only: { type: 'string', multiple: true, default: [] },
  peers: { type: 'boolean', default: false },
  quick: { type: 'boolean', default: false },
  rounds: { type: 'string', default: '1' },
  json: { type: 'string' },
  from: { type: 'string' },
  write: { type: 'boolean', default: false },
  again: { type: 'string' },
  dir: { type: 'string', default: join(here, 'results') },
  events: { type: 'string' },
  runs: { type: 'string' },
  case: { type: 'string', multiple: true, default: [] },
  history: { type: 'string' },
  against: { type: 'string' },
})
if (flags.against !== undefined) {
  if (!existsSync(join(flags.against, 'node_modules')))
    exitWithUsageError(`--against ${flags.against}: no node_modules there; allowed: a checkout after npm ci`)
  if (flags.only.length === 0) flags.only.push('paired')
} else if (flags.only.includes('paired'))
  exitWithUsageError('the part paired needs --against <another checkout>')
const partNames = parts.map(({ name }) => name)
if (flags.again !== undefined) {
  // The README's table sets different parts side by side, so they need one run.
  const allowed = parts.filter(({ page }) => page === 'manual').map(({ name }) => name)
  if (!allowed.includes(flags.again))
    exitWithUsageError(
      `--again ${flags.again}: this part has no tables of its own; allowed: ${allowed.join(', ')}`,
    )
  if (
    flags.only.length > 0 ||
    flags.manual ||
    flags.readme ||
    flags.quick ||
    flags.from !== undefined ||
    flags.rounds !== '1'
  )
    exitWithUsageError(
      '--again publishes one part; allowed: without --only, --manual, --readme, --quick, --from and --rounds',
    )
  flags.only.push(flags.again)
}
const isForPages = flags.manual || flags.readme || flags.again !== undefined
for (const name of flags.only) {
  if (!partNames.includes(name))
    exitWithUsageError(`--only ${name}: there is no such part; allowed: ${partNames.join(', ')}`)
}
const rounds = Number(flags.rounds)
if (!Number.isInteger(rounds) || rounds < 1 || rounds > 99)
  exitWithUsageError(`--rounds ${flags.rounds}: not a number of rounds; allowed: 1 to 99`)
/** A shorter history does not fill a compressed block. */
const historyEventsMin = 100_000
const historyEvents = Number(
  flags.events ?? (flags.manual || flags.again !== undefined ? 200_000 : 20_000_000),
)
if (!Number.isInteger(historyEvents) || historyEvents < historyEventsMin)
  exitWithUsageError(`--events ${flags.events}: not a number of events; allowed: ${historyEventsMin} or more`)
const sizes = flags.quick ? quickSizes : fullSizes
const waitingRuns = Number(flags.runs ?? sizes.workflows.waitingRuns)
if (!Number.isInteger(waitingRuns) || waitingRuns < 1)
  exitWithUsageError(`--runs ${flags.runs}: not a number of runs; allowed: 1 or more`)
if (flags.write && (!flags.manual || flags.quick))
  exitWithUsageError('--write publishes a complete run; allowed: with --manual, and without --quick')
const earlier = flags.from === undefined ? null : readReport(flags.from)

const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => interruption.abort())

const report = await measureParts()
process.stdout.write(`${formatReport(report)}\n`)
if (flags.write || flags.again !== undefined) {
  try {
    if (interruption.signal.aborted) throw new Error('the run was interrupted')
    if (flags.again === undefined) writePages(join(here, '..'), report)
    else publishAgain(report)
    printProgress(`updated ${pages.join(', ')}`)
  } catch (error) {
    printProgress(`no page was updated: ${messageOf(error)}`)
    process.exitCode = 1
  }
}

function publishAgain(again: Report): void {
  if (again.problems.length > 0) throw new Error('the part has problems; fix them, and repeat the command')
  const file = join(here, 'published.json')
  const merged = withRemeasured(readReport(file), again)
  writePages(join(here, '..'), merged)
  writeReport(file, merged)
}

function writeReport(file: string, report: Report): void {
  writeFileSync(file, `${JSON.stringify(report, null, 2)}\n`)
}

/** Sets the exit code to 1 if a part fails. A skipped part, a drift or a missed goal is only reported. */
async function measureParts(): Promise<Report> {
  const results: PartResult[] = [...(earlier?.results ?? [])]
  const problems: string[] = []
  const selected = selectParts(flags)
  const skipped = new Set<string>()
  for (const { name, obstacle } of selected) {
    const reason = obstacle?.() ?? null
    if (reason === null) continue
    skipped.add(name)
    problems.push(`${name} was skipped: ${reason}`)
  }
  for (const problem of problems) printProgress(problem)
  const runnable = new Map(selected.filter(({ name }) => !skipped.has(name)).map(part => [part.name, part]))
  const jobs = Array.from({ length: rounds }, (_, index) => index + 1).flatMap(round =>
    [...runnable.keys()].map(part => ({ part, round })),
  )

  mkdirSync(flags.dir, { recursive: true })
  const folder = mkdtempSync(join(resolve(flags.dir), 'run-'))
  try {
    const machine = earlier?.machine ?? machineFacts({ date: new Date().toISOString(), folder })
    const report: Report = { machine, isQuick: flags.quick, results, problems }
    const save = (): void => {
      if (flags.json !== undefined) writeReport(flags.json, report)
    }
    save()
    if (jobs.length === 0) return report
    if (runnable.values().some(({ isPeer }) => isPeer)) installPeers()
    // Nodes in their own processes run the package as it is published.
    const built = join(here, 'results/package')
    buildPackage(built)
    process.env['PACKAGE_UNDER_TEST'] = built
    const settings: BenchSettings = {
      ...sizes,
      aged: flags.events === undefined ? sizes.aged : { ...sizes.aged, events: [historyEvents] },
      workflows: { ...sizes.workflows, waitingRuns },
      chosenCases: flags.case,
      folder,
      historyEvents,
      historyFolder: flags.history === undefined ? null : resolve(flags.history),
      otherCheckout: flags.against === undefined ? null : resolve(flags.against),
      otherPackage: flags.against === undefined ? null : buildOtherPackage(resolve(flags.against), folder),
    }
    const measure = async ({ part, round }: Job): Promise<PartResult | null> => {
      const title = rounds === 1 ? part : `${part}, round ${round} of ${rounds}`
      printProgress(`${title} …`)
      const startedMs = performance.now()
      try {
        const one = runnable.get(part) as Part
        const chosenCases = (isForPages ? one.publishedCases : undefined) ?? flags.case
        const output = await runPartProcess(one, { ...settings, chosenCases }, interruption.signal)
        const seconds = Math.round((performance.now() - startedMs) / 1000)
        printProgress(`${title} took ${seconds} s`)
        return { part, round, seconds, ...output }
      } catch (error) {
        problems.push(`${title} failed: ${messageOf(error)}`)
        process.exitCode = 1
        return null
      }
    }
    const probe = async (): Promise<number> => {
      const speed = await probeSpeed(folder)
      printProgress(`probe: ${Math.round(speed)} steps per second`)
      return speed
    }
    const drifts = await measureSteadily(jobs, [...results], {
      measure,
      // Only the published tables set figures of different parts side by side.
      probe: isForPages && !flags.quick ? probe : null,
      elapsedMs: () => performance.now(),
      onResults(all) {
        // A part that is repeated or added later must not change the order of a table's rows.
        const sorted = all.toSorted((a, b) => partNames.indexOf(a.part) - partNames.indexOf(b.part))
        results.splice(0, results.length, ...sorted)
        save()
      },
      onRepeat: reason => printProgress(`${reason}, so that part is repeated`),
      signal: interruption.signal,
    })
    problems.push(...drifts)
    save()
    return report
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Builds the checkout with its own tools and dependencies, and writes nothing into it. Returns the package's folder. */
function buildOtherPackage(checkout: string, folder: string): string {
  const built = join(folder, 'other-package')
  buildPackage(built, checkout)
  symlinkSync(join(checkout, 'node_modules'), join(built, 'node_modules'), 'junction')
  return built
}

function readReport(file: string): Report {
  let saved: Partial<Report> | null
  try {
    saved = JSON.parse(readFileSync(file, 'utf8')) as Partial<Report> | null
  } catch (error) {
    return exitWithUsageError(`--from ${file}: ${messageOf(error)}; allowed: a file that --json wrote`)
  }
  if (!Array.isArray(saved?.results) || saved.machine === undefined)
    exitWithUsageError(`--from ${file}: this is not a report; allowed: a file that --json wrote`)
  if (saved.isQuick !== flags.quick)
    exitWithUsageError(
      `--from ${file}: quick and full runs cannot be mixed; allowed: the same --quick as then`,
    )
  return saved as Report
}

/** The peers are not dependencies of the package, so they are installed on demand. */
function installPeers(): void {
  const cwd = join(here, 'peers')
  const shell = process.platform === 'win32'
  if (spawnSync('npm', ['ls'], { cwd, shell, stdio: 'ignore' }).status === 0) return
  const args = ['ci', '--no-audit', '--no-fund', '--ignore-scripts']
  const { status } = spawnSync('npm', args, { cwd, shell, stdio: ['ignore', 2, 2] })
  if (status !== 0) throw new Error(`npm ci in ${cwd} exited with ${status}`)
}

function printProgress(line: string): void {
  process.stderr.write(`${line}\n`)
}
