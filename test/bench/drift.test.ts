// The bench repeats a part during which the machine's speed drifted. The machine and its clock are simulated here.
import t from 'tap'
import { measureSteadily } from '../../bench/drift.ts'
import type { PartResult } from '../../bench/report/report.ts'

interface Scenario {
  /** Receives the parts that have run so far, and the number of probes since the last of them. */
  readonly speed: (ran: string, probes: number) => number
  readonly earlier?: readonly PartResult[]
  readonly minutesEach?: number
  readonly failing?: string
  readonly interruptedAfter?: string
}

/** Runs the parts a to e. */
async function run({ speed, earlier = [], minutesEach = 1, failing, interruptedAfter }: Scenario) {
  const interruption = new AbortController()
  const jobs = [...'abcde'].map(part => ({ part, round: 1 }))
  let [ran, probes, results] = ['', 0, earlier]
  const problems = await measureSteadily(jobs, earlier, {
    async measure(job) {
      ran += job.part
      probes = 0
      if (ran === interruptedAfter) interruption.abort()
      return job.part === failing ? null : { ...job, seconds: 60 * minutesEach, rows: [], software: [ran] }
    },
    probe: async () => speed(ran, probes++),
    elapsedMs: () => ran.length * minutesEach * 60_000,
    onResults(all) {
      results = all
    },
    onRepeat() {},
    signal: interruption.signal,
  })
  return { ran, problems, results }
}

const slowAfterB = (ran: string): number => (ran === 'ab' ? 70 : 100)

t.test('a drift of up to a quarter repeats nothing', async t => {
  const { ran, problems } = await run({ speed: ran => ({ a: 75, abc: 125 })[ran] ?? 100 })
  t.same({ ran, problems }, { ran: 'abcde', problems: [] })
})

t.test('the parts on both sides of a slow probe are repeated, and their results replaced', async t => {
  const { ran, problems, results } = await run({ speed: slowAfterB })
  t.same({ ran, problems }, { ran: 'abcdebc', problems: [] })
  t.same(
    results.flatMap(({ software }) => software),
    ['a', 'abcd', 'abcde', 'abcdeb', 'abcdebc'],
  )
})

t.test('an unusually fast start repeats only the first part', async t => {
  t.equal((await run({ speed: ran => (ran === '' ? 150 : 100) })).ran, 'abcdea')
})

t.test('a momentary disturbance repeats only the probe', async t => {
  t.equal((await run({ speed: (ran, probes) => (probes < 2 ? slowAfterB(ran) : 100) })).ran, 'abcde')
})

t.test('a repeat begins with a new probe', async t => {
  const { ran } = await run({ speed: (ran, probes) => (ran === 'abcde' && probes < 3 ? 50 : 100) })
  t.equal(ran, 'abcdee')
})

t.test('a part that drifts three times is a problem, and a later run repeats only that part', async t => {
  const first = await run({ speed: ran => (ran.endsWith('e') ? 50 : 100) })
  t.equal(first.ran, 'abcdeee')
  t.same(first.problems, ["the machine's speed drifted by 50 % during e"])
  const { ran, problems } = await run({ speed: () => 100, earlier: first.results })
  t.same({ ran, problems }, { ran: 'e', problems: [] })
})

t.test('no repeat begins that would end after 45 minutes', async t => {
  const { ran, problems } = await run({ speed: slowAfterB, minutesEach: 7 })
  t.same({ ran, problems }, { ran: 'abcdeb', problems: ["the machine's speed drifted by 30 % during c"] })
})

t.test('a failed part is not repeated', async t => {
  t.equal((await run({ speed: slowAfterB, failing: 'b' })).ran, 'abcdec')
})

t.test('no part begins after an interruption', async t => {
  t.equal((await run({ speed: slowAfterB, interruptedAfter: 'abc' })).ran, 'abc')
})
