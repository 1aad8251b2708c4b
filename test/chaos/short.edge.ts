// The short run of chaos: real nodes in network namespaces, two sides split for a while, every kind of fault once, those of an archive beside them, the checker.
import t from 'tap'
import { pairCalls } from './calls.ts'
import { archiveFaultKinds } from './chaos-archive.ts'
import { type HistoryLine, isNemesis } from './history.ts'
import type { FaultKind, FaultReport } from './nemesis.ts'
import { missingForNetwork } from './network.ts'
import { once, split, withArchiveFaults } from './plans.ts'
import { storyOf, summaryOf } from './report.ts'
import { type ChaosWorld, defaultOptions, runChaos } from './run-chaos.ts'
import { namePrefixOf } from './sweep.ts'

// Everything that is waited for has a bound of its own, and says what it was.
t.setTimeout(900_000)
const missing = await missingForNetwork(namePrefixOf(process.pid))
const skip = missing === null ? false : `chaos needs what this machine does not have: ${missing}`
const seed = Number(process.env['GLYN_CHAOS_SEED'] ?? 7)
const splitMs = 1000 * Number(process.env['GLYN_CHAOS_SPLIT_SECONDS'] ?? 8)

const kinds: readonly FaultKind[] = [
  'one-way',
  'flap',
  'slow',
  'loss',
  'late-requests',
  'kill',
  'pause',
  'full-disk',
  'restart',
  'replace',
  'leave',
]

/** For each time that the nodes were split: the commands that the minority was sent, and those that anybody accepted. */
function splitsOf(lines: readonly HistoryLine[]) {
  const marks = lines.filter(isNemesis).filter(({ op }) => op === 'isolate-leader')
  const ends = marks.filter(({ value }) => value.phase === 'end')
  const calls = pairCalls(lines).filter(({ commandId }) => commandId !== null)
  return marks
    .filter(({ value }) => value.phase === 'begin')
    .map(({ time, value: { cutOff = [] } }, place) => {
      const endTime = ends[place]?.time ?? Number.POSITIVE_INFINITY
      const during = lines.filter(line => line.time > time && line.time < endTime)
      return {
        cutOff,
        asked: during.filter(
          line =>
            !isNemesis(line) &&
            line.type === 'invoke' &&
            line.commandId !== null &&
            cutOff.includes(line.node),
        ),
        // Of a command that was acknowledged before, anybody may tell: that decides nothing.
        accepted: calls.filter(
          ({ invokedAt, endedAt, end }) =>
            end.type === 'ok' && end.replayed !== true && invokedAt > time && endedAt < endTime,
        ),
      }
    })
}

async function* planForNodes(world: ChaosWorld): AsyncGenerator<FaultReport> {
  // Six clients may all be waiting for one side, and on a busy machine an election may take the whole time.
  for (let count = 0; count < 3; count += 1) {
    yield* split(world, splitMs)
    const { asked = [], accepted = [] } = splitsOf(world.history.lines).at(-1) ?? {}
    if (asked.length > 0 && accepted.length > 0) break
  }
  yield* once(world, kinds)
}

const faultMs = { min: 1500, max: 2500 }
const plan = (world: ChaosWorld): AsyncIterable<FaultReport> =>
  withArchiveFaults(world, planForNodes(world), { faultMs, calmMs: 2000, roundsMax: 1 })

t.test('the short run', { skip }, async t => {
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  const options = {
    ...defaultOptions,
    clients: 6,
    // Some forty calls a second: most of the two cores is for nodes that start again, as it is elsewhere.
    thinkMsMax: 250,
    seed,
    faultMs,
    packers: 1,
    archive: { pointsMax: 4 },
    calmMs: 250,
    diskMb: 96,
    print: (line: string) => t.comment(line),
    signal: stop.signal,
  }
  const result = await runChaos(options, plan)
  const { violations, lines, faults, settledMs, folder } = result
  t.comment(`seed ${seed}\n${summaryOf(result)}`)
  const calls = pairCalls(lines)

  await t.test('every kind of fault was there, and every guarantee held', async t => {
    const where = `history, logs and disks: ${folder}; longer: npm run chaos -- --seed ${seed}`
    t.equal(storyOf(violations, lines), '', folder === null ? 'no violations' : where)
    t.same(
      [...new Set(faults.map(({ kind }) => kind))].toSorted(),
      ['isolate-leader', ...kinds, ...archiveFaultKinds].toSorted(),
    )
    t.equal(result.archive?.restored, 4, 'restore points were restored')
    t.ok((result.parcels?.removed ?? 0) > 0, 'parcels were removed')
    t.not(settledMs, null, 'all members agree')
    for (const op of ['deposit', 'withdraw', 'read', 'query'] as const) {
      t.ok(
        calls.some(call => call.op === op && call.end.type === 'ok'),
        `there was a ${op} that went well`,
      )
    }
  })

  await t.test(
    'of two sides that were split the minority acknowledged nothing, the majority went on',
    async t => {
      const splits = splitsOf(lines)
      for (const { cutOff, accepted } of splits) {
        t.equal(cutOff.length, 1)
        t.same(
          accepted.filter(({ node }) => cutOff.includes(node)),
          [],
        )
      }
      const { asked = [], accepted = [] } = splits.at(-1) ?? {}
      t.ok(asked.length > 0, `the minority was asked: ${asked.length} commands`)
      t.ok(accepted.length > 0, `the majority acknowledged ${accepted.length} commands`)
    },
  )
})
