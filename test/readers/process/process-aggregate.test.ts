// An instance of a process decides once about each thing that it is told, and its event holds all that follows.
import t from 'tap'
import { decide } from '../../../src/core/aggregate/decide.ts'
import { after, cancel, end, send } from '../../../src/readers/process/actions.ts'
import { defineProcess, type ProcessReaction } from '../../../src/readers/process/define-process.ts'
import {
  type InstanceState,
  processAggregate,
  type Reacted,
} from '../../../src/readers/process/process-aggregate.ts'

const remind = send('mail', 'm', { type: 'Remind' })
const reactions: Readonly<Record<string, ProcessReaction<{ seen: number }>>> = {
  Nothing: undefined,
  State: { state: { seen: 1 } },
  Send: [send('order', 'o', { type: 'Go', data: { n: 1 } })],
  Timer: [after('1m', remind, { name: 'remind' }), after('2m', [remind, remind])],
  Again: [after('5m', remind, { name: 'remind' })],
  Cancel: [cancel('remind'), cancel('unknown')],
  End: { state: { seen: 9 }, do: [end(), remind] },
  Promise: Promise.resolve() as never,
  Typo: { sate: {} } as never,
  Text: 'no' as never,
}
const instance = processAggregate(
  defineProcess<{ seen: number }>({
    name: 'reminders',
    correlate: ({ aggregate }) => aggregate.id,
    emptyState: { seen: 0 },
    react: (_state, { type }) => reactions[type],
    rejected: (state, { code }) => ({ state: { seen: state.seen + 100 }, do: code === 'bad' ? [end()] : [] }),
  }),
)

let events = 0
const told = (type: string) => {
  events += 1
  return { type: 'React', data: { event: { id: `order/o/${events}`, type } } }
}

/** What the instance recorded, and its state afterwards. */
function step(state: unknown, command: { readonly type: string; readonly data: unknown }) {
  const decided = decide(instance, state, command)
  if (decided.type === 'rejected') throw new Error('instances reject nothing')
  const [event] = decided.events
  const data = event === undefined ? null : (JSON.parse(event.data) as Reacted)
  return { data, state: decided.state as InstanceState }
}

t.test('whatever it is told is one event, also when there is nothing to do', async t => {
  const { data, state } = step(instance.emptyState, told('Nothing'))
  t.strictSame(data, { input: { type: 'event', id: `order/o/${events}`, event: 'Nothing' } })
  t.strictSame(state, { state: { seen: 0 }, hasEmptyState: true, sequence: 1, timers: {}, ended: false })
  t.strictSame(step(state, told('State')).state.state, { seen: 1 })
  t.match(step(state, told('Send')).data, {
    sends: [{ aggregate: { type: 'order', id: 'o' }, command: { type: 'Go', data: { n: 1 } } }],
  })
})

t.test('a timer is set, set anew, cancelled, and due only as it was set last', async t => {
  const set = step(instance.emptyState, told('Timer'))
  t.match(set.data?.timers, [
    { name: 'remind', delayMs: 60_000 },
    { name: '#1.1', delayMs: 120_000 },
  ])
  const fire = (state: unknown, name: string, setBy: number) =>
    step(state, { type: 'Fire', data: { name, setBy } })
  const fired = fire(set.state, '#1.1', 1)
  t.equal(fired.data?.sends?.length, 2)
  t.same(Object.keys(fired.state.timers), ['remind'])
  t.equal(fire(fired.state, '#1.1', 1).data, null, 'once')

  const again = step(set.state, told('Again'))
  t.equal(fire(again.state, 'remind', 1).data, null, 'the earlier one is no more')
  t.match(fire(again.state, 'remind', 2).data, { input: { type: 'timer', name: 'remind' }, sends: [{}] })

  const cancelled = step(set.state, told('Cancel'))
  t.same(cancelled.data?.cancelled, ['remind'], 'what is not set is not cancelled')
  t.equal(fire(cancelled.state, 'remind', 1).data, null)
})

t.test('the end forgets timers, and nothing is heard after it', async t => {
  const set = step(instance.emptyState, told('Timer'))
  const ended = step(set.state, told('End'))
  t.match(ended.data, { ended: true, cancelled: ['remind', '#1.1'], state: { seen: 9 }, sends: [{}] })
  t.match(ended.state, { ended: true, timers: {} })
  t.equal(step(ended.state, told('State')).data, null)
})

t.test('a rejection is an input like others', async t => {
  const rejection = {
    aggregate: { type: 'order', id: 'o' },
    command: { type: 'Go', data: {} },
    message: 'no',
  }
  const tell = (code: string) => ({
    type: 'Rejected',
    data: { rejection: { ...rejection, code }, commandId: 'glyn:out/x' },
  })
  const some = step(instance.emptyState, tell('other'))
  t.match(some, { data: { input: { type: 'rejection', code: 'other' } }, state: { state: { seen: 100 } } })
  t.ok(step(some.state, tell('bad')).state.ended)
})

t.test('what is no reaction fails, and says what is allowed', async t => {
  const failing = (type: string) => () => decide(instance, instance.emptyState, told(type))
  t.throws(failing('Promise'), { code: 'AGGREGATE_FAILED', message: /returned no reaction/ })
  t.throws(failing('Typo'), { code: 'AGGREGATE_FAILED', message: /returned sate; allowed: state, do/ })
  t.throws(failing('Text'), { code: 'AGGREGATE_FAILED', message: /returned no reaction/ })
})

t.test('an event that restartOn names starts another life, in which nothing of the first is left', t => {
  const restarting = processAggregate({
    name: 'restarting',
    correlate: ({ aggregate }) => aggregate.id,
    emptyState: { seen: 0 },
    react: (_state, { type }) => reactions[type],
    restartOn: ({ type }) => type === 'Timer',
    rejected: () => ({ state: { seen: 100 } }),
  })
  const next = (state: unknown, command: { readonly type: string; readonly data: unknown }) => {
    const decided = decide(restarting, state, command)
    if (decided.type === 'rejected') throw new Error('instances reject nothing')
    return { events: decided.events.length, state: decided.state as InstanceState }
  }
  const rejected = (step: number) => ({
    type: 'Rejected',
    data: { rejection: { code: 'no' }, commandId: 'c', step },
  })
  const ended = next(restarting.emptyState, told('End'))
  t.match(ended.state, { state: { seen: 9 }, ended: true })
  const late = next(ended.state, told('State'))
  t.equal(late.events, 1, 'written down: brought again, it must not be told to the next life')
  t.match(late.state, { state: { seen: 9 }, ended: true })
  const again = next(late.state, told('Timer'))
  t.strictSame(again.state.state, { seen: 0 })
  t.match(again.state, { ended: false, restartedBy: 3, timers: { remind: {} } })
  t.equal(next(again.state, rejected(1)).events, 0, 'a command of the first life')
  t.match(next(again.state, rejected(3)).state, { state: { seen: 100 }, restartedBy: 3 })
  t.end()
})

t.test('behind an event that was put aside everything waits, and is told in its order', async t => {
  const event = { id: 'order/o/1', type: 'Paid', aggregate: { type: 'order', id: 'o' }, sequence: 1 }
  const why = { code: 'AGGREGATE_FAILED', message: 'no address' }
  const set = step(instance.emptyState, told('Timer')).state
  const aside = step(set, { type: 'PutAside', data: { event, why } })
  t.strictSame(aside.data, {
    input: { type: 'event', id: event.id, event: 'Paid' },
    waits: { type: 'event', aggregate: event.aggregate, sequence: 1 },
    why,
  })
  const rejection = { rejection: { code: 'bad' }, commandId: 'c', step: 1, ordinal: 0 }
  let { state } = aside
  for (const command of [
    { type: 'Fire', data: { name: 'remind', setBy: 1 } },
    { type: 'Rejected', data: rejection },
    { type: 'React', data: { event: { ...event, id: 'order/o/2', sequence: 2 } } },
  ])
    state = step(state, command).state
  t.strictSame(state.state, { seen: 0 }, 'it was told of nothing')
  t.match(state.timers, { remind: {} }, 'a timer may still be cancelled')
  t.match(state.waiting, [
    { type: 'event', sequence: 1, step: 2 },
    { type: 'timer', name: 'remind', setBy: 1, step: 3 },
    { type: 'rejection', sentBy: 1, ordinal: 0, step: 4 },
    { type: 'event', sequence: 2, step: 5 },
  ])

  t.equal(step(state, { type: 'PassOver', data: { waited: 3 } }).data, null, 'it is not the first')
  const paid = step(state, { type: 'React', data: { event: { ...event, type: 'Cancel' }, waited: 2 } })
  t.match(paid.data, { cancelled: ['remind'], next: { type: 'timer', step: 3 } })
  t.equal(step(paid.state, { type: 'PassOver', data: { waited: 2 } }).data, null, 'it was told already')
  const late = step(paid.state, { type: 'Fire', data: { name: 'remind', setBy: 1, waited: 3 } })
  t.strictSame(late.data, { input: { type: 'none' }, next: { ...state.waiting?.[2] } }, 'it was cancelled')
  const refused = step(late.state, { type: 'Rejected', data: { ...rejection, waited: 4 } })
  t.match(refused.data, { ended: true, next: { step: 5 } })
  const last = step(refused.state, { type: 'React', data: { event, waited: 5 } })
  t.strictSame(last.data, { input: { type: 'none' }, ended: true, next: null })
  t.match(last.state, { ended: true, state: { seen: 100 } })
  t.notOk('waiting' in last.state)
  t.equal(step(last.state, told('Send')).data, null, 'an end is an end')
})
