// Implements `npm run mutate`: draws a sample of one-line bugs, runs the related tests, and lists the survivors.
import { spawnSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { constants } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { exitWithUsageError, parseFlags } from '../support/parse-flags.ts'
import { checkout, findTestFiles, runsFromSource } from '../support/test-files.ts'
import { type Judged, judge } from './judge.ts'
import { changedLines, drawSample, findMutants, type Mutant } from './mutants.ts'
import { openSavedResults } from './saved-results.ts'

const usage = `npm run mutate -- --in src/pubsub --seed 7

  --in <path>       draws a sample from a folder, a file or a file:line of src; repeatable
  --diff <commit>   draws only from the lines of tracked files that differ from this commit
  --count <n>       the size of each sample (default: 20)
  --seed <n>        chooses the sample (default: 1)
  --tests <path>    uses only the .test.ts and .slow.ts files of this folder, or this test file of any kind; repeatable
  --seconds <n>     the time per mutant for the tests outside its folder (default: 20)
  --results <file>  the saved results, from which a run resumes (default: .tap/mutation.json)
  --list            prints the sample, and runs nothing
  --json            prints JSON

Exits with 1 if a mutant survives.`

const flags = parseFlags(usage, {
  in: { type: 'string', multiple: true },
  diff: { type: 'string' },
  count: { type: 'string', default: '20' },
  seed: { type: 'string', default: '1' },
  tests: { type: 'string', multiple: true, default: ['test'] },
  seconds: { type: 'string', default: '20' },
  results: { type: 'string', default: join(checkout, '.tap/mutation.json') },
  list: { type: 'boolean' },
  json: { type: 'boolean' },
})
const [count, seed, seconds] = ['count', 'seed', 'seconds'].map(name =>
  /^[1-9]\d*$/.test(flags[name])
    ? Number(flags[name])
    : exitWithUsageError(`--${name} is ${flags[name]}; allowed: a whole number from 1`),
)
if (flags.in === undefined && flags.diff === undefined)
  exitWithUsageError('Say what to mutate, for example --in src/pubsub or --diff main. See --help.')
// Exiting also ends the running trial.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => process.exit(128 + constants.signals[signal]))

const sources = new Map<string, string>()
const changed = flags.diff === undefined ? undefined : readDiff(flags.diff)
const drawn = (flags.in ?? ['src']).flatMap(choice => drawSample(mutantsIn(choice), seed, count))
const sample = [...new Map(drawn.map(mutant => [mutant.id, mutant])).values()]
const tests = [...new Set(flags.tests.flatMap(testsIn))]

if (flags.list) print({ seed, mutants: sample }, sample.map(describe))
else {
  const { judged, broken } = await judge(sample, {
    tests,
    sourceOf,
    saved: openSavedResults(flags.results),
    budgetMs: 1000 * seconds,
    progress: text => process.stderr.write(`[${process.uptime().toFixed(0)} s] ${text}\n`),
  })
  const survivors = judged.filter(({ killedBy }) => killedBy === null)
  print({ seed, survivors: survivors.length, mutants: judged, brokenTests: broken }, [
    ...broken.map(test => `${test} fails without a mutant, and was not used.`),
    ...judged.filter(({ verdict }) => verdict !== 'killed').map(one => `${describe(one)}\n  ${explain(one)}`),
    `${survivors.length} of ${judged.length} mutants survived (seed ${seed}).`,
  ])
  process.exitCode = survivors.length > 0 ? 1 : 0
}

function sourceOf(file: string): string {
  if (!sources.has(file)) sources.set(file, readFileSync(join(checkout, file), 'utf8'))
  return sources.get(file)
}

function readDiff(commit: string): Map<string, Set<number>> {
  const args = [
    'diff',
    '--unified=0',
    '--no-prefix',
    '--no-color',
    '--no-ext-diff',
    '--end-of-options',
    commit,
    '--',
    'src',
  ]
  const { status, stdout, stderr, error } = spawnSync('git', args, {
    cwd: checkout,
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  })
  if (status !== 0)
    exitWithUsageError(`--diff ${commit}: ${error?.message ?? stderr.trim()}. Give a commit or a branch.`)
  return changedLines(stdout)
}

function mutantsIn(choice: string): Mutant[] {
  const [, name, onlyLine] = /^(.*?)(?::(\d+))?$/s.exec(choice)
  const path = relative(checkout, resolve(checkout, name))
  const found = globSync('src/**/*.ts', { cwd: checkout })
    .filter(file => `${file}/`.startsWith(`${path}/`) && changed?.has(file) !== false)
    .flatMap(file => findMutants(file, sourceOf(file)))
    .filter(({ file, line }) => line === Number(onlyLine ?? line) && changed?.get(file).has(line) !== false)
  if (found.length > 0) return found
  return exitWithUsageError(
    changed === undefined
      ? `${choice} has no code to mutate. Give a folder, a file or a file:line, such as src/pubsub.`
      : `${choice} has no code to mutate that differs from ${flags.diff}. Give an earlier commit.`,
  )
}

function testsIn(choice: string): string[] {
  const path = relative(checkout, resolve(checkout, choice))
  const found = findTestFiles('.ts').filter(
    file => file === path || (file.startsWith(`${path}/`) && runsFromSource(file)),
  )
  return found.length > 0
    ? found
    : exitWithUsageError(`${choice} matches no test. Give a folder or a file, such as test/pubsub.`)
}

function describe({ file, line, original, replacement }: Mutant): string {
  return `${file}:${line}: \`${original.replace(/\s+/g, ' ')}\` is ${replacement === 'void 0' ? 'removed' : `always ${replacement}`}`
}

function explain({ verdict, killedBy, passed, untried }: Judged): string {
  if (verdict === 'timeout') return `Counts as killed, because ${killedBy} timed out.`
  if (verdict === 'unreached') return 'No test reaches a case in which this makes a difference.'
  return `Survived ${passed} of the ${passed + untried} test files that reach it.${untried > 0 ? ' Raise --seconds to run the others.' : ''}`
}

function print(json: object, lines: readonly string[]): void {
  process.stdout.write(`${flags.json ? JSON.stringify(json, null, 2) : lines.join('\n')}\n`)
}
