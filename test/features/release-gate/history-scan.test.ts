// The extent and the pace of the scan that a changed declaration causes.
import t from 'tap'
import { declarationOf } from '../../../src/features/release-gate/hash-declaration.ts'
import { HistoryScan } from '../../../src/features/release-gate/history-scan.ts'
import { unguarded } from '../../../src/time/code-guard.ts'
import { inAmount } from './accounts.ts'

t.test('only a pass for which a command waits goes ahead of the read budget', async t => {
  const binding = { definition: inAmount, definitionId: 'id' }
  const event = { aggregateType: 'account', type: 'Deposited', version: 1, data: '{"amount":1}' }
  let [head, budgeted] = [0, 0]
  const needs = {
    feed: {
      heads: () => new Map([[1, head]]),
      read: async (_partition, { afterIndex }) => ({ events: [event], throughIndex: afterIndex + 1 }),
    },
    store: { eventKinds: () => [{ ...event, eventType: event.type }] },
    clock: { soon: queueMicrotask },
    readBudget: {
      async nextPage() {
        budgeted += 1
      },
    },
    codeGuard: unguarded,
    dataPartitions: () => [1],
    isLocal: () => true,
  }
  const own = declarationOf(binding, () => 'once')
  const scan = new HistoryScan(needs, binding, own, undefined)
  async function readFivePages() {
    head += 5
    await scan.advance(new AbortController().signal)
    return { events: scan.events, budgeted }
  }

  scan.isAwaited = true
  t.strictSame(await readFivePages(), { events: 5, budgeted: 0 })
  t.strictSame(await readFivePages(), { events: 10, budgeted: 5 })
})

t.test('a new list of events starts no scan of the types that have no schema', async t => {
  const declare = definition => declarationOf({ definition }, () => 'once')
  const unlisted = { type: 'account' }
  const listed = { ...unlisted, events: ['Deposited'] }
  // This node cannot know which events the partitions of other nodes hold.
  const needs = { store: { eventKinds: () => [] }, dataPartitions: () => [1], isLocal: () => false }
  const typesToRead = definition =>
    new HistoryScan(needs, { definition }, declare(definition), declare(unlisted)).typesToRead()
  t.strictSame(typesToRead(listed), [])
  t.strictSame(typesToRead({ ...listed, eventSchemas: inAmount.eventSchemas }), ['Deposited', 'Noted'])
})
