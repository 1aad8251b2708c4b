// A command that expects the aggregate to be where its caller has read it, and what `handle` knows of a command.
import t, { type Test } from 'tap'
import { defineAggregate, reject } from '../../src/core/aggregate/aggregate.ts'
import type { Command, CommandContext, CommandEnvelope } from '../../src/core/aggregate/command.ts'
import { partition, type SingleHost, startSingleHost } from './single-host.ts'

async function withHost(t: Test, options?: Parameters<typeof startSingleHost>[0]): Promise<SingleHost> {
  const solo = await startSingleHost(options)
  t.teardown(() => solo.stop())
  return solo
}

const adding = (expectedSequence: number, more: Partial<CommandEnvelope> = {}): CommandEnvelope => ({
  aggregate: { type: 'counter', id: 'a' },
  command: { type: 'Add', data: { by: 1 } },
  commandId: `at-${expectedSequence}`,
  metadata: {},
  expectedSequence,
  ...more,
})

t.test('a command takes effect where the aggregate is as expected, and else is refused', async t => {
  const { host, load } = await withHost(t)
  t.match(await host.execute(partition, adding(0)), { type: 'accepted', sequence: 1 })
  const old = adding(0, { commandId: 'old-page' })
  await t.rejects(host.execute(partition, old), {
    code: 'SEQUENCE_CONFLICT',
    message: /^counter\/a is at sequence 1, but the command expects 0\. Load it again/,
    details: { sequence: 1, expectedSequence: 0 },
  })
  await t.rejects(host.execute(partition, adding(7)), { code: 'SEQUENCE_CONFLICT' })
  const looking = adding(1, { command: { type: 'Look', data: {} } })
  t.match(await host.execute(partition, looking), { type: 'accepted', events: [] })
  t.match(await load('a'), { sequence: 1, state: { total: 1 } })
})

t.test('of two at the same time one wins, though neither is committed when the other is decided', async t => {
  const { host, store } = await withHost(t)
  store.hold()
  const both = Promise.allSettled(
    [1, 2].map(one => host.execute(partition, adding(0, { commandId: `c${one}` }))),
  )
  store.release()
  t.match(await both, [{ value: { sequence: 1 } }, { reason: { code: 'SEQUENCE_CONFLICT' } }])
})

t.test('a retry keeps the first answer', async t => {
  const { host, add } = await withHost(t)
  await host.execute(partition, adding(0))
  await add('a', 5)
  t.match(await host.execute(partition, adding(0, { retry: true })), { sequence: 1, replayed: true })
  // Refused as a retry: an earlier attempt that arrives when the aggregate has come that far takes no effect any more.
  const early = adding(3)
  await t.rejects(host.execute(partition, { ...early, retry: true }), { code: 'SEQUENCE_CONFLICT' })
  await add('a', 5)
  await t.rejects(host.execute(partition, early), {
    code: 'SEQUENCE_CONFLICT',
    details: { sequence: 2, expectedSequence: 3 },
  })
  t.match(await host.execute(partition, adding(3, { commandId: 'another' })), { sequence: 4 })
})

t.test('handle knows the id, the time and the metadata, and the events have the same', async t => {
  const seen: CommandContext[] = []
  const loan = defineAggregate({
    type: 'loan',
    emptyState: { due: '' },
    handle(_state, command: Command<'Lend', { days: number }>, context) {
      seen.push(context)
      if (context.metadata['user'] === undefined) return reject('nobody', 'who are you?')
      const due = new Date(Date.parse(context.time) + command.data.days * 86_400_000).toISOString()
      return { type: 'Lent', data: { due, to: context.metadata['user'], copy: context.id } }
    },
    apply: (_state, event) => ({ due: event.data.due }),
  })
  const { execute } = await withHost(t, { aggregate: loan })
  const lend = { type: 'Lend', data: { days: 28 } }
  const metadata = { user: 'ann' }
  t.match(await execute('c-1', lend), { code: 'nobody' })
  const outcome = await execute('c-1', lend, { metadata, commandId: 'lend-1' })
  if (outcome.type === 'rejected') throw new Error(outcome.message)
  const [event] = outcome.events
  const { time = '', data } = event ?? {}
  const due = new Date(Date.parse(time) + 28 * 86_400_000).toISOString()
  t.strictSame(data, { due, to: 'ann', copy: 'c-1' })
  t.match(seen[1], { id: 'c-1', sequence: 0, time, commandId: 'lend-1', metadata })
  const again = await execute('c-1', lend, { metadata, commandId: 'lend-1' })
  t.match(again, { replayed: true, events: [{ data: { due } }] })
  t.equal(seen.length, 2, 'a retry is not decided again')
})
