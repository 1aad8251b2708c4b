// A billing application with running process instances, whose files the tests of `check` edit.
import type { Test } from 'tap'
import { checkRelease } from '../../../src/offline/check/check-release.ts'
import { fromBackup } from '../../../src/offline/history/read-history.ts'
import { edited, type Files, type Report, runShop } from './shop.ts'

export const billing: Files = {
  'aggregates/plan.js': `import { defineAggregate, reject } from 'glyn-node'
    import { z } from 'glyn-node/zod'
    const events = { Start: 'Started', Pay: 'Paid', Use: 'Used', Close: 'Closed', Cancel: 'Cancelled', Bill: 'Billed', Note: 'Noted' }
    const none = z.object({})
    export default defineAggregate({ type: 'plan', emptyState: { units: 0 }, events: Object.values(events),
      commands: { Start: z.object({ tier: z.enum(['basic', 'pro']) }), Use: z.object({ units: z.int() }),
        Pay: none, Close: none, Cancel: none, Bill: none, Note: z.object({ text: z.string() }) },
      handle: (_, { type, data }) => (data.text === 'no' ? reject('NO', 'no') : { type: events[type], data }),
      apply: (state, { type, data }) => ({ ...state, units: type === 'Used' ? state.units + data.units : type === 'Closed' ? 0 : state.units }) })`,
  'queries/usage.js': `import { defineQuery } from 'glyn-node'
    import { z } from 'glyn-node/zod'
    export default defineQuery({ name: 'usage', filter: { eventTypes: ['Used'] },
      init: db => db.exec('create table if not exists usage (plan text, units integer)'),
      handle(id, events, { db }) { for (const { data } of events) db.prepare('insert into usage values (?, ?)').run(id, data.units) },
      answer: {
        total: db => db.prepare('select sum(units) from usage').pluck().get(),
        ofPlan: { parameters: z.object({ id: z.string() }), answer: (db, { id }) => db.prepare('select units from usage where plan = ?').get(id).units },
      } })`,
  'processes/billing.js': `import { after, again, cancel, defineProcess, end, every, send } from 'glyn-node'
    import { z } from 'glyn-node/zod'
    const note = (id, text) => send('plan', id, { type: 'Note', data: { text } })
    export default defineProcess({ name: 'billing',
      filter: { aggregateTypes: ['plan'], eventTypes: ['Started', 'Paid', 'Closed', 'Cancelled'] },
      correlate: event => event.aggregate.id,
      emptyState: { paid: false },
      react(state, { type, aggregate: { id } }, timer) {
        if (timer === 'remind') return { state: { ...state, reminded: true }, do: [note(id, 'please pay')] }
        if (type === 'Started') return { state: { ...state }, do: [every('30d', send('plan', id, { type: 'Bill' }), { name: 'bill' }), after('10s', again(), { name: 'remind' })] }
        if (type === 'Paid') return { state: { ...state, paid: true }, do: [cancel('remind'), ...(state.reminded ? [note(id, 'at last')] : [])] }
        if (type === 'Closed') return state.paid ? [note(id, 'receipt')] : []
        if (type === 'Cancelled') return [cancel('bill')]
      } })`,
}

/** Raises the process manager to version 2. */
export const versioned = (files: Files, migration: string): Files =>
  edited(files, ['processes', "name: 'billing',", `name: 'billing', version: 2, migrations: [${migration}],`])

/** What each plan has done. `late` has been reminded by a timer, which no replay shows. */
const plans = {
  late: ['Start'],
  done: ['Start', 'Pay', 'Use', 'Close', 'Cancel'],
  paid: ['Start', 'Pay'],
  fresh: ['Start'],
}
const data = { Start: { tier: 'pro' }, Use: { units: 500 } }

export interface CheckFlags {
  readonly accept?: readonly string[]
  readonly stallMs?: number
  readonly against?: Files | null
}

/** Runs these files, and returns a function that checks a release against a backup. */
export async function runBilling(
  t: Test,
  files = billing,
  history: Readonly<Record<string, readonly string[]>> = plans,
) {
  const running = await runShop(t, files, { orders: 0 })
  const { node, world, write } = running
  for (const [id, commands] of Object.entries(history)) {
    for (const type of commands)
      await (type === 'a pause'
        ? world.advance(500)
        : node.execute('plan', id, { type, data: data[type] ?? {} }))
    if (id === 'late') await world.advance(11_000)
  }
  await world.advance(2000)
  const backup = await Array.fromAsync(node.backup())
  const deployed = write(files)
  const checkBackup = (
    next: Files,
    { against, ...flags }: CheckFlags = {},
  ): Promise<Pick<Report, 'findings'>> =>
    checkRelease({
      config: write(next),
      against: against === undefined ? deployed : against && write(against),
      readHistory: fromBackup('backup', async function* () {
        yield* backup
      }),
      signal: new AbortController().signal,
      ...flags,
    })
  return { ...running, checkBackup }
}

/** Each failure as `<evidence or risk> <value of --accept>: <text> | <remedy>`. */
export const failuresOf = ({ findings }: Pick<Report, 'findings'>): readonly string[] =>
  findings
    .filter(({ state }) => state === 'failed' || state === 'skipped')
    .map(
      ({ isRisk, accept, text, remedy }) => `${isRisk ? 'risk' : 'evidence'} ${accept}: ${text} | ${remedy}`,
    )
