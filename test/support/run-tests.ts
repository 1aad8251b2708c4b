// Implements `npm test` and `npm run test:system`: builds the package, chooses the files and runs tap.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sharedInstallation } from '../manual/support/installation.ts'
import { buildQuickPackage } from './build-package.ts'
import { bundlePackages } from './bundle-packages.ts'
import { chooseFiles } from './choose-files.ts'
import { formatTimes } from './file-times.ts'
import { filesOfRun } from './omitted-files.ts'
import { bundles } from './quick-source.ts'
import { filesOfShard, parseShard } from './shards.ts'
import { checkout, groupFiles } from './test-files.ts'

// On Windows, `tap` is a batch file, and its shell would limit and split the arguments.
const tapProgram = join(checkout, 'node_modules/tap/dist/esm/run.mjs')
const suite = process.argv[2]
const { shard, others: args } = parseShard(process.argv.slice(3))
const ownFlags = ['--alone', '--short', '--omitted']
const flags = args.filter(arg => arg.startsWith('-') && !ownFlags.includes(arg))
const paths = args.filter(arg => !arg.startsWith('-'))
const choice = chooseFiles(suite, paths)
const chosenFiles = filesOfRun(choice.files, args)
const files = shard === undefined ? chosenFiles : filesOfShard(chosenFiles, shard)

// tap generates its Test class from the plugins in .taprc, but too late for the run that notices a difference. We leave out
// @tapjs/typescript, because Node strips types itself, and @tapjs/mock, whose hooks slow down every import.
const generated = join(checkout, 'node_modules/@tapjs/test/test-built/dist/esm/index.js')
if (/@tapjs\/(typescript|mock)"/.test(readFileSync(generated, 'utf8'))) {
  const { status } = spawnSync(process.execPath, [tapProgram, 'build'], { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}

const built = join(checkout, '.tap/package')
const [installation] = await Promise.all([
  files.some(usesInstallation) ? sharedInstallation() : undefined,
  buildQuickPackage(built),
  bundlePackages(fileURLToPath(bundles)),
])

const timeRecords = join(checkout, `.tap/times-${suite}.ndjson`)
/** Shared processes append each file that they start. */
const startedList = join(checkout, `.tap/started-${suite}.txt`)
for (const file of [timeRecords, startedList]) writeFileSync(file, '')

let tap: ChildProcess | undefined
let isStopped = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(signal, () => {
    isStopped = true
    process.exitCode = 1
    tap?.kill(signal)
  })
}

await runFiles(files)
writeFileSync(join(checkout, `.tap/times-${suite}.txt`), formatTimes(timeRecords))
for (const note of choice.notes) process.stderr.write(`${note}\n`)

/** Runs tap again if a shared process has ended early, for the files that it did not reach. */
async function runFiles(chosen: readonly string[]): Promise<void> {
  if (chosen.length === 0 || isStopped) return
  const { alone, shared } = args.includes('--alone')
    ? { alone: chosen, shared: new Map() }
    : groupFiles(chosen)
  const code = await runTap([...writePrograms(shared), ...alone])
  if (code !== 0) process.exitCode = code
  isStopped ||= code !== 0 && (flags.includes('--bail') || flags.includes('-b'))
  if (isStopped) return
  const reached = new Set(readFileSync(startedList, 'utf8').split('\n'))
  // A process that reached no file at all has failed, and would only fail again.
  const unfinished = [...shared.values()]
    .map(group => Object.groupBy(group, file => (reached.has(file) ? 'started' : 'unreached')))
    .filter(({ started, unreached }) => started !== undefined && unreached !== undefined)
  await runFiles(unfinished.flatMap(({ unreached }) => unreached))
  // The last report of tap may show no failure, so this line follows it.
  for (const { started } of unfinished) {
    process.exitCode ||= 1
    process.stderr.write(
      `A shared process ended during ${started.at(-1)}. The files after it ran in a new process.\n`,
    )
  }
}

async function runTap(programs: readonly string[]): Promise<number> {
  const testProcess = `--import=${new URL('./test-process.ts', import.meta.url)}`
  // Half of the quick processes often wait for disks and sockets, so more of them run at once than .taprc says.
  const jobs = suite === 'quick' ? ['--jobs=6'] : []
  tap = spawn(process.execPath, [tapProgram, ...jobs, ...flags, ...programs], {
    cwd: checkout,
    stdio: 'inherit',
    env: {
      ...process.env,
      SUITE_UNDER_TEST: suite,
      PACKAGE_UNDER_TEST: built,
      INSTALLATION_UNDER_TEST: installation?.folder,
      TIME_RECORDS: timeRecords,
      NODE_COMPILE_CACHE: join(checkout, '.tap/compile-cache'),
      NODE_OPTIONS: [process.env['NODE_OPTIONS'], testProcess]
        .filter(option => option !== undefined)
        .join(' '),
    },
  })
  const [code] = await once(tap, 'exit')
  return code ?? 1
}

/** Packing and installing take about a minute, so `npm test` and most single files do without. */
function usesInstallation(file: string): boolean {
  return (
    suite === 'system' &&
    /support\/(installation|project)\.ts'/.test(readFileSync(join(checkout, file), 'utf8'))
  )
}

/** Writes one program for each group of files that share a process. */
function writePrograms(groups: ReadonlyMap<string, readonly string[]>): string[] {
  const folder = '.tap/shared'
  rmSync(join(checkout, folder), { recursive: true, force: true })
  mkdirSync(join(checkout, folder), { recursive: true })
  return [...groups].map(([name, group], index) => {
    // tap starts files in alphabetical order.
    const program = `${folder}/${String(index + 1).padStart(2, '0')}-${name}.mjs`
    const lines = [
      "import { runGroup } from '../../test/support/run-group.ts'",
      `runGroup(${JSON.stringify(group)}, ${JSON.stringify({ timeRecords, startedList })})`,
    ]
    writeFileSync(join(checkout, program), `${lines.join('\n')}\n`)
    return program
  })
}
