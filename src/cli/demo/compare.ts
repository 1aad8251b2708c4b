// The demo's last phase compares the acknowledged deposits with each node's read model and history.
import type { ControlClient } from '../../client/control-client.ts'
import { countLinesWith } from '../../machine/shell-syntax.ts'
import { formatCount } from '../readers/queries-table.ts'
import type { Comparison } from './demo-update.ts'
import type { Deposits } from './deposits.ts'
import { sumOfBalances } from './poll-nodes.ts'
import type { Stage } from './stage.ts'
import { within } from './within.ts'

/** This exceeds the time for which a deposit is retried. */
const answersMsMax = 40_000
const readMsMax = 60_000

/** Returns true if every node has every acknowledged deposit exactly once. */
export async function closeBooks({ nodes, signal, report }: Stage, deposits: Deposits): Promise<boolean> {
  await report({
    event: 'phase',
    phase: 'compare',
    text: 'The deposits stop. The demo checks that every node has each acknowledged deposit exactly once.',
    commands: [
      'glyn-node query balance total --data-dir node-1',
      `glyn-node events bank_account --data-dir node-1 | ${countLinesWith('Deposited')}`,
    ],
  })
  await within(deposits.finish(), { what: 'the answers to the last deposits', ms: answersMsMax, signal })
  const acknowledged = deposits.acknowledged()
  const unanswered = deposits.unanswered()
  const [first] = nodes
  if (first === undefined) throw new Error('a demo without nodes')
  const token = await within(first.client.heads(), { what: 'the ends of all logs', ms: readMsMax, signal })
  const sums = await Promise.all(
    nodes.map(async ({ name, client }) => {
      const reading = Promise.all([
        sumOfBalances(client, { timeoutMs: readMsMax, after: token }),
        sumOfHistory(client, token, signal),
      ])
      const what = `the read model and the history of ${name}`
      const [readModel, history] = await within(reading, { what, ms: readMsMax, signal })
      return { name, readModel, history }
    }),
  )
  const comparison = judge({ acknowledged, unanswered, nodes: sums })
  await report({ event: 'end', ...comparison })
  return comparison.ok
}

/** Sums all deposits, starting at the first event. */
async function sumOfHistory(client: ControlClient, until: string, signal: AbortSignal): Promise<number> {
  let sum = 0
  const filter = { aggregateTypes: ['bank_account'] }
  for await (const event of client.subscribe({ from: 'start', until, filter, signal })) {
    if (event.type === 'CustomerDepositedCash') sum += (event.data as { readonly amount: number }).amount
  }
  return sum
}

/** Compares the sums. An unacknowledged deposit (always of 1) may or may not be included. */
export function judge(books: Omit<Comparison, 'ok'>): Comparison & { readonly text: string } {
  const { acknowledged, unanswered, nodes } = books
  const totals = nodes.flatMap(({ name, readModel, history }) => [
    { where: `the read model of ${name}`, sum: readModel },
    { where: `the history of ${name}`, sum: history },
  ])
  const most = acknowledged + unanswered
  const wrong = totals.flatMap(({ where, sum }) => {
    if (sum < acknowledged) return [`${formatCount(acknowledged - sum)} are missing in ${where}`]
    return sum > most ? [`${formatCount(sum - most)} are surplus in ${where}`] : []
  })
  const sums = new Set(totals.map(({ sum }) => sum))
  if (wrong.length === 0 && sums.size > 1) wrong.push('the nodes do not agree')
  const said = `${formatCount(acknowledged)} deposits were acknowledged`
  const open =
    unanswered === 0 ? '' : ` (${formatCount(unanswered)} more got no answer, and may or may not be stored)`
  return {
    ...books,
    ok: wrong.length === 0,
    text:
      wrong.length === 0
        ? `${said}${open}, and every node has them in its read model and in its history. Nothing was lost, and nothing counts twice.`
        : `${said}${open}, but ${wrong.join(', ')}.`,
  }
}
