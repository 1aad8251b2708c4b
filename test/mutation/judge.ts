// Decides which tests run for which mutant. A test runs once with probes, and then only for the mutants that it reaches.
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { checkout } from '../support/test-files.ts'
import type { Mutant } from './mutants.ts'
import { withMutant, withProbes } from './rewrite.ts'
import type { SavedResults } from './saved-results.ts'
import { runTrial } from './trial.ts'

export interface Judged extends Mutant {
  readonly verdict: 'killed' | 'timeout' | 'survived' | 'unreached'
  readonly killedBy: string | null
  /** The numbers of test files that reach the mutant and have passed, or were not run with it. */
  readonly passed: number
  readonly untried: number
}

interface JudgeInit {
  readonly tests: readonly string[]
  readonly sourceOf: (file: string) => string
  readonly saved: SavedResults
  /** The time for the tests outside the folder of a mutant. */
  readonly budgetMs: number
  readonly progress: (text: string) => void
}

const probeTimeoutMs = 600_000

const urlOf = (file: string): string => pathToFileURL(join(checkout, file)).href
const folderOf = (file: string): string => `${dirname(file).replace(/^\w+/, '')}/`
const isNear = (test: string, { file }: Mutant): boolean => folderOf(file).startsWith(folderOf(test))

/** `broken` lists the tests that fail without a mutant, and therefore kill none. */
export async function judge(
  mutants: readonly Mutant[],
  { tests, sourceOf, saved, budgetMs, progress }: JudgeInit,
): Promise<{ judged: Judged[]; broken: string[] }> {
  const broken: string[] = []
  const testsWith = ({ id }: Mutant, ...states: unknown[]) =>
    tests.filter(test => states.includes(saved.of(test).mutants[id]))
  const alive = () => mutants.filter(mutant => testsWith(mutant, 'failed', 'timeout').length === 0)

  function judged(mutant: Mutant): Judged {
    const [failed, late, passed, untried] = ['failed', 'timeout', 'passed', 'reached'].map(state =>
      testsWith(mutant, state),
    )
    const survival = passed.length + untried.length > 0 ? 'survived' : 'unreached'
    const verdict = failed.length > 0 ? 'killed' : late.length > 0 ? 'timeout' : survival
    return {
      ...mutant,
      verdict,
      killedBy: failed[0] ?? late[0] ?? null,
      passed: passed.length,
      untried: untried.length,
    }
  }

  async function probe(candidates: readonly string[]): Promise<void> {
    const open = alive()
    const byFile = [...Map.groupBy(open, ({ file }) => file)]
    const sources = Object.fromEntries(
      byFile.map(([file, own]) => [urlOf(file), withProbes(sourceOf(file), own)]),
    )
    const queue = candidates.filter(
      test => !broken.includes(test) && open.some(({ id }) => !(id in saved.of(test).mutants)),
    )
    while (queue.length > 0) {
      progress(`finding the tests that reach the mutants; files left: ${queue.length}`)
      for (const { test, outcome, ms, reached } of await runTrial(queue, sources, () => probeTimeoutMs)) {
        queue.shift()
        const known = Object.assign(saved.of(test), { ms })
        if (outcome !== 'passed') broken.push(test)
        else for (const { id } of open) known.mutants[id] ??= reached.includes(id) ? 'reached' : 'unreached'
      }
      saved.save()
    }
  }

  /** Quick tests come first. A test counts as quicker if it is near the mutant, or has the name of its file. */
  function likeliestTests(mutant: Mutant): string[] {
    const costOf = (test: string): number =>
      saved.of(test).ms /
      (isNear(test, mutant) ? 5 : 1) /
      (test.includes(basename(mutant.file, '.ts')) ? 5 : 1)
    let spentMs = 0
    return testsWith(mutant, 'reached', 'passed')
      .sort((a, b) => costOf(a) - costOf(b))
      .filter(test => {
        if (isNear(test, mutant)) return true
        const hasTime = spentMs < budgetMs
        spentMs += saved.of(test).ms
        return hasTime
      })
      .filter(test => saved.of(test).mutants[mutant.id] === 'reached')
  }

  async function tryToKill(mutant: Mutant): Promise<void> {
    const sources = { [urlOf(mutant.file)]: withMutant(sourceOf(mutant.file), mutant) }
    const queue = likeliestTests(mutant)
    while (queue.length > 0 && judged(mutant).killedBy === null) {
      for (const { test, outcome } of await runTrial(
        queue,
        sources,
        test => 20_000 + 5 * saved.of(test).ms,
      )) {
        queue.shift()
        saved.of(test).mutants[mutant.id] = outcome
      }
      saved.save()
    }
  }

  // The other tests need not run at all if the near ones kill every mutant.
  const near = tests.filter(test => mutants.some(mutant => isNear(test, mutant)))
  for (const candidates of near.length > 0 && near.length < tests.length ? [near, tests] : [tests]) {
    await probe(candidates)
    const open = alive()
    for (const [n, mutant] of open.entries()) {
      await tryToKill(mutant)
      progress(`${n + 1}/${open.length} ${mutant.file}:${mutant.line} ${judged(mutant).verdict}`)
    }
  }
  return { judged: mutants.map(judged), broken }
}
