// A slow handler and a slow activity for `npm run upgrade`, so that every stop of a node interrupts calls.
import { deepStrictEqual } from 'node:assert'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { ask, eventually } from '../e2e/real-node.ts'

/** Both reactions record the start and the end of each call. The activity also fails on a tenth of its first attempts. */
function configFiles(callsFile: string): Record<string, string> {
  const common = `
import { appendFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { defineActivity, defineHandler, send } from 'glyn-node'
const filter = { aggregateTypes: ['bank_account'], eventTypes: ['CustomerDepositedCash'] }
async function call(name, { id }, { idempotencyKey, signal }, ms) {
  const record = step =>
    appendFileSync(${JSON.stringify(callsFile)}, JSON.stringify({ name, step, id, idempotencyKey }) + '\\n')
  record('start')
  await setTimeout(ms, undefined, { signal })
  record('end')
}`
  return {
    'handlers/notify.ts': `${common}
export default defineHandler({
  name: 'notify',
  filter,
  startFrom: 'beginning',
  handle: (event, context) => call('notify', event, context, 40),
})`,
    'handlers/charge.ts': `${common}
export default defineActivity({
  name: 'charge',
  filter,
  startFrom: 'beginning',
  concurrency: 64,
  async handle(event, context) {
    if (context.attempt === 1 && event.id.endsWith('0')) throw new Error('The provider is busy.')
    await call('charge', event, context, 300)
    return send('receipt', event.aggregate.id, { type: 'Record', data: { deposit: event.id } })
  },
})`,
    'aggregates/receipt.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'receipt',
  emptyState: {},
  handle: (_state, { data }) => ({ type: 'Recorded', data }),
  apply: state => state,
})`,
    'queries/receipts.ts': `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: 'receipts',
  filter: { aggregateTypes: ['receipt'] },
  init(db) {
    db.exec('create table if not exists receipts (deposit text)')
  },
  handle(_id, events, { db }) {
    for (const { data } of events) db.prepare('insert into receipts values (?)').run(data.deposit)
  },
  answer: {
    count: db => db.prepare('select count(*) as total, count(distinct deposit) as different from receipts').get(),
  },
})`,
  }
}

/**
 * Adds the reactions to the config folder of a release. Returns a function that checks them against the number of
 * deposits and returns a summary, or undefined if the release has no activities.
 */
export function addReactions(release: string, callsFile: string) {
  if (!existsSync(join(release, 'src/readers/activity'))) return undefined
  for (const [name, text] of Object.entries(configFiles(callsFile))) {
    const path = join(release, 'config', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  const callsOf = (name: string, step: string) =>
    readFileSync(callsFile, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map(line => JSON.parse(line))
      .filter(call => call.name === name && call.step === step)
  const countDifferent = (calls, field: string): number => new Set(calls.map(call => call[field])).size

  return async (dataDir: string, deposits: number): Promise<string> => {
    const receipts = () => ask(['query', 'receipts', 'count', '--data-dir', dataDir])
    await eventually(async () => (await receipts()).different >= deposits, 'every deposit has a receipt')
    deepStrictEqual(await receipts(), { total: deposits, different: deposits })
    const lines: string[] = []
    for (const name of ['notify', 'charge']) {
      await eventually(
        async () => countDifferent(callsOf(name, 'end'), 'id') === deposits,
        `${name} has handled every deposit`,
      )
      const started = callsOf(name, 'start')
      deepStrictEqual(countDifferent(started, 'idempotencyKey'), deposits, `${name} has one key per deposit`)
      lines.push(
        `${name}: ${deposits} deposits, ${started.length - deposits} calls repeated with the same key`,
      )
    }
    return lines.join('\n')
  }
}
