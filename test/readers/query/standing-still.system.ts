// A query that stands still while the log moves is noticed, said, and started again; one that has a reason is left alone.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { ThreadEvents } from '../../../src/plugin/start-thread.ts'
import { QuerySupervisor } from '../../../src/readers/query/host/query-supervisor.ts'
import { declarationOf, normalizeQuery } from '../../../src/readers/query/query-declaration.ts'
import { queryLimits } from '../../../src/readers/query/query-limits.ts'
import type { FromRunner, ToRunner } from '../../../src/readers/query/runner-messages.ts'
import { createHeadHistory } from '../../../src/time/head-history.ts'
import { WorkMeter } from '../../../src/time/work-meter.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { createMemorySource } from './memory-source.ts'
import { until, withHost } from './with-host.ts'

const deposit = ['CustomerDepositedCash', { amount: 1 }] as const

/** A supervisor whose runner says what the test says. */
async function supervised() {
  const clock = createManualClock()
  const source = createMemorySource(null, clock)
  const runners: { readonly events: ThreadEvents<FromRunner>; readonly heard: ToRunner[] }[] = []
  const lines: string[] = []
  const write = (_: object, message: string): void => void lines.push(message)
  const supervisor = new QuerySupervisor({
    name: 'sum',
    file: null,
    contentHash: 'hash',
    history: 'test',
    mayReadLog: false,
    count: () => 1,
    turns: null,
    isServing: true,
    claim: () => ({ path: ':memory:', nextPath: null }),
    oldClosed: () => undefined,
    parkedAlongside: () => null,
    whyWithheld: () => null,
    isBeingRepaired: () => false,
    onChange() {},
    source,
    meter: new WorkMeter(clock),
    headHistory: createHeadHistory({ clock, heads: () => source.heads() }),
    clock,
    log: { debug() {}, info: write, warn: write, error: write },
    limits: queryLimits,
    spawn(events) {
      const heard: ToRunner[] = []
      runners.push({ events, heard })
      return { post: message => void heard.push(message), terminate: () => events.onExit(null) }
    },
  })
  const say = (message: FromRunner): void => runners.at(-1)?.events.onMessage(message)
  const open = (): void => {
    say({
      type: 'loaded',
      declaration: declarationOf(normalizeQuery({ name: 'sum', handle() {} })),
      code: null,
    })
    say({
      type: 'opened',
      positions: [],
      note: null,
      hasNext: false,
      mark: null,
      changedUpcasters: [],
      parked: { failed: 0, held: 0 },
    })
    say({ type: 'idle' })
  }
  const commit = async (): Promise<number> => {
    const index = source.append(1, { id: 'a', events: [deposit] })
    await clock.advance(1)
    return index
  }
  const progress = (index: number): void =>
    say({ type: 'progress', partition: 1, index, events: 1, timeMs: clock.wallTime() })
  void supervisor.start()
  open()
  return { clock, source, supervisor, runners, lines, say, open, commit, progress }
}

t.test('a thread that says nothing more is started again, and sees what it has missed', async t => {
  const { clock, supervisor, runners, lines, open, commit } = await supervised()
  await commit()
  await clock.advance(queryLimits.stallMsMax - 2)
  t.equal(runners.length, 1, 'not before its time')
  await clock.advance(queryLimits.backoffMsMin + 2)
  t.equal(runners.length, 2)
  t.match(
    lines.join('\n'),
    /query sum: it was stalled for 60000 ms with a lag of 1 entry, while the log grew; its thread restarts/,
  )
  t.match(supervisor.status(), { state: 'retrying', lag: 1, lastError: { message: /^it was stalled/ } })
  open()
  t.match(
    runners.at(-1)?.heard.find(({ type }) => type === 'heads'),
    { heads: [{ partition: 1, index: 1 }] },
  )
})

t.test('one that gets further, is idle, paused, at work or waits to retry is left alone', async t => {
  const { clock, runners, say, commit, progress, supervisor } = await supervised()
  for (let round = 0; round < 5; round += 1) {
    const index = await commit()
    await clock.advance(queryLimits.stallMsMax * 0.8)
    progress(index)
    say({ type: 'idle' })
  }
  await clock.advance(queryLimits.stallMsMax * 3)
  t.equal(runners.length, 1, 'there was nothing more to see')

  const paused = supervisor.hold('pause')
  say({ type: 'held' })
  await paused
  await commit()
  await clock.advance(queryLimits.stallMsMax * 3)
  t.match(supervisor.status(), { state: 'paused', lag: 1 })
  supervisor.release('pause')
  say({ type: 'failed', partition: 1, by: 'source', error: { message: 'no replica answers', stack: null } })
  for (let round = 0; round < 20; round += 1) {
    await clock.advance(queryLimits.backoffMsMax)
    say({ type: 'failed', partition: 1, by: 'source', error: { message: 'no replica answers', stack: null } })
  }
  t.equal(runners.length, 1)
  t.match(supervisor.status(), { state: 'retrying', lastError: { message: 'no replica answers' } })
})

t.test('how far behind it is, in seconds too, and how fast', async t => {
  const { clock, supervisor, commit, progress, say } = await supervised()
  t.match(supervisor.status(), { lag: 0, lagSeconds: 0, ratePerSecond: 0 })
  const index = await commit()
  await clock.advance(30_000)
  t.match(supervisor.status(), { lag: 1, lagSeconds: 30, progress: null })
  say({ type: 'progress', partition: 1, index, events: 500, timeMs: clock.wallTime() - 30_000 })
  t.match(supervisor.status(), { lag: 0, lagSeconds: 0 })
  await clock.advance(1500)
  const { ratePerSecond } = supervisor.status()
  t.ok(ratePerSecond > 80 && ratePerSecond <= 500, `${ratePerSecond} per second`)
  await clock.advance(10_000)
  t.equal(supervisor.status().ratePerSecond, 0)
  progress(index)
})

t.test('it is as late as the partition that stands still, however well the others do', async t => {
  const { clock, source, supervisor, say } = await supervised()
  const see = (partition: number): void => {
    const index = source.append(partition, { id: 'a', events: [deposit] })
    say({ type: 'progress', partition, index, events: 1, timeMs: clock.wallTime() })
  }
  see(2)
  source.append(2, { id: 'a', events: [deposit] })
  for (let half = 0; half < 90; half += 1) {
    await clock.advance(30_000)
    see(1)
  }
  t.match(supervisor.status(), { state: 'running', lag: 1, lagSeconds: 2700 })
})

t.test('a plugin whose own timer loops for ever is ended and started again', async t => {
  const text = `
import { existsSync, writeFileSync } from 'node:fs'
const flag = process.env.GLYN_DATA_DIR + '/looped'
let isBegun = false
export default {
  name: 'sum',
  init: db => db.exec('create table if not exists seen (id text)'),
  handle(id, events, { db }) {
    for (const event of events) db.prepare('insert into seen values (?)').run(event.id)
    if (existsSync(flag)) return
    writeFileSync(flag, '')
    setTimeout(() => { writeFileSync(flag + '-on', ''); for (;;) {} }, 1)
  },
  answer: { count: db => db.prepare('select count(*) from seen').pluck().get() },
}
`
  const { host, source, status, lines, directory } = await withHost(t, {
    files: { 'sum.mjs': text },
    limits: { stallMsMax: 2000 },
  })
  source.append(1, { id: 'a', events: [deposit] })
  await until(() => status('sum').lag === 0)
  // Else it might see the next event before it loops.
  await until(() => existsSync(join(directory, 'data', 'looped-on')))
  source.append(1, { id: 'a', events: [deposit] })
  await until(() => lines.some(({ message }) => /it was stalled for 2000 ms/.test(message)), {
    see: host.status,
  })
  await until(() => status('sum').lag === 0, { see: host.status })
  t.equal(await host.ask('sum', 'count', {}, { timeoutMs: 60_000 }), 2)
})
