// What the four reactions of a process manager send and track for each event and step, also when a command fails.
import t from 'tap'
import { reasonNotKept } from '../../../src/core/aggregate/outcome.ts'
import { pastIdPrefix, removedEventType } from '../../../src/core/aggregate/system-types.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { instanceType } from '../../../src/readers/process/process-aggregate.ts'
import { processReactions } from '../../../src/readers/process/process-reactions.ts'
import { instanceMisfit, wrongVersion } from '../../../src/readers/process/version-errors.ts'
import { timerKey } from '../../../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { WorkMeter } from '../../../src/time/work-meter.ts'
import { plainEnvironment } from '../reactions/plain-environment.ts'
import { scriptedSteps } from '../reactions/scripted-steps.ts'

const failure = cause => new GlynError('AGGREGATE_FAILED', cause.message, { cause })
const broken = failure({ message: 'Ann has no address' })
const unavailable = new GlynError('UNAVAILABLE', 'no leader')
const rejected = (code, message = 'no') => ({ type: 'rejected', code, message })
const stored = { partition: 1, index: 9, sequence: 1, commandId: 'c', timeMs: 0, data: '{}', metadata: '{}' }
const placed = { ...stored, aggregateType: 'order', aggregateId: 'o', type: 'Placed' }
const input = { type: 'event', id: 'order/o/1', event: 'Placed' }
const stepRow = (data, more = {}) => ({
  ...stored,
  aggregateType: instanceType('p'),
  aggregateId: 'i',
  type: 'Reacted',
  data: JSON.stringify({ input, ...data }),
  ...more,
})
const ship = { aggregate: { type: 'parcel', id: 'x' }, command: { type: 'Ship' } }
const locator = { aggregate: { type: 'order', id: 'o' }, sequence: 1 }
const queued = {
  event: { type: 'event', ...locator, step: 2 },
  timer: { type: 'timer', name: 'x', setBy: 1, step: 2 },
  rejection: { type: 'rejection', sentBy: 1, ordinal: 0, step: 2 },
}
/** The first step sends a command and sets a timer, and the second queues an event. */
const history = [
  { sends: [ship], timers: [{ name: 'x', delayMs: 5, again: locator }] },
  { waits: queued.event },
]

/** `answers` has the outcome or error for each type of command. All others are accepted. */
function setUp({ answers = {}, process = {}, events = [placed], steps = history, ...environment } = {}) {
  const { clock, log } = scriptedSteps()
  const [sent, passedOver] = [[], []]
  const tracker = (all = new Map()) => ({
    all,
    set: timer => all.set(timerKey(timer), timer),
    gone: key => all.delete(key),
  })
  const leadership = { timers: tracker(), checkpointer: tracker() }
  async function send(envelope) {
    sent.push(envelope)
    const answer = answers[envelope.command.type] ?? { type: 'accepted', events: [{ data: { input } }] }
    if (answer instanceof Error) throw answer
    return answer
  }
  const readAggregate = ({ id }, { fromSequence: sequence }) =>
    id === 'i' && sequence <= steps.length ? [stepRow(steps[sequence - 1], { sequence })] : []
  const [inputs, timers, out, unlisted] = processReactions(
    {
      process: { name: 'p', correlate: () => 'i', rejected() {}, ...process },
      ageOf: () => undefined,
      environment: {
        ...plainEnvironment,
        clock,
        log,
        send,
        renamed: new Map(),
        store: { readAggregate },
        readEvent: async () => events,
        ...environment,
      },
      meter: new WorkMeter(clock),
      onPassedOver: instance => passedOver.push(instance),
    },
    leadership,
  )
  const reactions = { inputs, timers, out, unlisted }
  /** Returns the types of the commands sent so far, followed by the error's code or message if the attempt failed. */
  async function perform(reaction, row, context = {}) {
    const errors = []
    await reactions[reaction]
      .perform(row, { signal: new AbortController().signal, attempt: 1, ...context })
      ?.catch(error => errors.push(error.code ?? error.message))
    return [...sent.map(({ command }) => command.type), ...errors].join(' ')
  }
  return { reactions, inputs, perform, sent, passedOver, leadership }
}

t.test('each event is wanted by the reactions that have a lane for it', async t => {
  const { reactions, inputs } = setUp({ process: { filter: { eventTypes: ['Placed'] } } })
  const aggregateType = instanceType('other')
  for (const [row, expected] of [
    [placed, ['i', null, null, null]],
    [stepRow(), [null, '', 'i', null]],
    [stepRow({}, { type: 'Unlisted' }), [null, null, null, '']],
    [{ ...placed, type: 'Paid' }, [null, null, null, null]],
    [stepRow({}, { aggregateType }), [null, null, null, null]],
    [stepRow({}, { aggregateType, type: 'Unlisted' }), [null, null, null, null]],
  ])
    t.strictSame(
      Object.values(reactions).map(({ laneOf, wantsKind }) => [laneOf(row), wantsKind(row)]),
      expected.map(lane => [lane, lane !== null]),
    )
  t.equal(inputs.laneOf({ ...placed, commandId: `${pastIdPrefix}1` }), null, 'an imported event')
})

t.test('correlate returns an id or nothing', async t => {
  const deliver = id => setUp({ process: { correlate: () => id } }).perform('inputs', placed)
  t.strictSame(await Promise.all(['i', null, undefined, 7].map(deliver)), [
    'React',
    '',
    '',
    'INVALID_ARGUMENT',
  ])
  t.match(await deliver(Promise.resolve('i')), /^correlate returned a promise/)
})

t.test('an event at which correlate fails is parked only with an entry on the list', async t => {
  const { inputs } = setUp({ process: { correlate: () => 7 }, answers: { Refuse: rejected('FULL') } })
  t.equal(inputs.afterFailure(4, placed, false), 'again')
  t.equal(inputs.afterFailure(5, placed, false), 'park')
  t.equal(inputs.afterFailure(1, placed, true), 'park')
  t.equal(setUp().inputs.afterFailure(5, placed, true), 'again', 'an instance parks its own events')
  await t.rejects(
    inputs.onPark(placed, { message: 'no', attempts: 5 }, {}),
    /list of refused commands is full/,
  )
})

t.test('an instance parks an event only if its code fails, at the last attempt or on request', async t => {
  for (const [error, context, expected] of [
    [broken, { attempt: 4 }, 'React AGGREGATE_FAILED'],
    [broken, { attempt: 5 }, 'React PutAside'],
    [broken, { isParkRequested: true }, 'React PutAside'],
    [unavailable, { attempt: 5 }, 'React UNAVAILABLE'],
    [failure(wrongVersion('2')), { attempt: 5 }, 'React AGGREGATE_FAILED'],
  ])
    t.equal(await setUp({ answers: { React: error } }).perform('inputs', placed, context), expected)
  t.equal(await setUp({ answers: { React: rejected('NO') } }).perform('inputs', placed), 'React INTERNAL')
})

t.test('no reason is stored for an aggregate with personal data', async t => {
  for (const [isPersonal, message] of [
    [true, reasonNotKept],
    [false, broken.message],
  ]) {
    const { perform, sent } = setUp({ answers: { React: broken }, reasons: { isPersonal: () => isPersonal } })
    await perform('inputs', placed, { attempt: 5 })
    await perform('out', stepRow({ waits: queued.event, why: { message: broken.message } }))
    t.match(
      sent.map(({ command }) => command.data),
      [{}, { why: { message } }, { message }],
    )
  }
})

t.test('an event that an ended instance ignores is reported, unless it only marks a removal', async t => {
  const ended = { React: { type: 'accepted', events: [] } }
  for (const [answers, type, expected] of [
    [ended, 'Placed', ['i']],
    [ended, removedEventType, []],
    [{}, 'Placed', []],
  ]) {
    const { perform, passedOver } = setUp({ answers })
    await perform('inputs', { ...placed, type })
    t.same(passedOver, expected)
  }
})

t.test('an input has the same bounded id until a restore, and says whether it was backfilled', async t => {
  const { perform, sent } = setUp()
  await perform('inputs', placed)
  await perform('inputs', placed, { restore: 7, isLate: true })
  await perform('inputs', { ...placed, aggregateId: 'o'.repeat(256) })
  t.match(sent.pop().commandId, /^glyn:in\/p\/sha256-\w{64}$/)
  t.same(
    sent.map(({ commandId, command }) => [commandId, command.data.isLate]),
    [
      ['glyn:in/p/order/o/1', undefined],
      ['glyn:in@7/p/order/o/1', true],
    ],
  )
})

t.test('the next queued input is delivered, or dropped if nothing is left of it', async t => {
  for (const [next, options, expected] of [
    [null, {}, ''],
    [queued.event, {}, 'React'],
    [queued.event, { events: [] }, 'PassOver'],
    [queued.event, { process: { filter: { eventTypes: ['Paid'] } } }, 'PassOver'],
    [queued.timer, {}, 'Fire'],
    [queued.timer, { events: [] }, 'Fire'],
    [queued.timer, { steps: [{}] }, 'Fire'],
    [queued.timer, { steps: [] }, 'PassOver'],
    [queued.rejection, { answers: { Ship: rejected('SOLD_OUT') } }, 'Ship Rejected PassOver'],
    [queued.rejection, { steps: [{}] }, 'PassOver'],
    [queued.rejection, { steps: [] }, 'PassOver'],
  ])
    t.equal(await setUp(options).perform('out', stepRow({ next })), expected)
})

t.test('a queued input that fails is retried, and only an event is listed in the end', async t => {
  for (const [next, answers, attempt, expected, steps] of [
    [queued.event, { React: broken }, 4, 'React AGGREGATE_FAILED'],
    [queued.event, { React: broken }, 5, 'React Refuse'],
    [queued.event, { React: broken }, 5, 'React AGGREGATE_FAILED', []],
    [queued.event, { React: broken, Refuse: rejected('FULL') }, 5, 'React Refuse Unlisted'],
    [queued.event, { React: unavailable }, 5, 'React UNAVAILABLE'],
    [queued.timer, { Fire: broken }, 5, 'Fire AGGREGATE_FAILED'],
  ])
    t.equal(await setUp({ answers, steps }).perform('out', stepRow({ next }), { attempt }), expected)
})

t.test('each part of a queued event has its own id, and only the last one leaves the queue', async t => {
  const { perform, sent } = setUp({ events: [1, 2].map(part => ({ ...placed, part })) })
  await perform('out', stepRow({ next: queued.event }))
  t.same(
    sent.map(({ commandId, command }) => [commandId, command.data.hasMore]),
    [
      ['glyn:waited/p/2.1/i', true],
      ['glyn:waited/p/2/i', undefined],
    ],
  )
})

t.test('a rejection keeps its details, and gets a new id when it leaves the queue', async t => {
  const details = { left: 0 }
  const { perform, sent } = setUp({ answers: { Ship: { ...rejected('SOLD_OUT'), details } } })
  await perform('out', stepRow({ sends: [ship], next: queued.rejection }))
  const data = {
    rejection: { ...ship, code: 'SOLD_OUT', message: 'no', details },
    commandId: 'glyn:out/p/1.0/i',
    step: 1,
    ordinal: 0,
  }
  t.strictSame([sent[1].commandId, sent[1].command.data], ['glyn:no/p/1.0/i', data])
  t.strictSame([sent[3].commandId, sent[3].command.data], ['glyn:waited/p/2/i', { ...data, waited: 2 }])
})

t.test('an unhandled rejection of a schedule is listed, unless its own target has ended', async t => {
  const row = stepRow({ input: queued.timer, sends: [ship], timers: [{ name: 'x', every: {} }] })
  const Ship = rejected('AGGREGATE_ENDED', 'parcel/x has ended')
  for (const [answers, expected] of [
    [{ Ship }, 'Ship Rejected'],
    [{ Ship: { ...Ship, message: 'parcel/xy has ended' } }, 'Ship Rejected Refuse'],
    [{ Ship: { ...Ship, code: 'SOLD_OUT' } }, 'Ship Rejected Refuse'],
    [{ Ship, Rejected: broken }, 'Ship Rejected Refuse'],
    [{ Ship, Rejected: failure(instanceMisfit('old')) }, 'Ship Rejected AGGREGATE_FAILED'],
  ])
    t.equal(
      await setUp({ answers, process: { rejected: undefined } }).perform('out', row, { attempt: 5 }),
      expected,
    )
})

t.test('what did not fit on the list gets one more attempt before it is listed', async t => {
  for (const [step, answers, expected] of [
    [1, {}, 'Ship'],
    [1, { Ship: broken }, 'Ship Refuse'],
    [1, { Ship: rejected('SOLD_OUT'), Rejected: broken }, 'Ship Rejected Refuse'],
    [2, {}, 'React'],
    [2, { React: broken }, 'React Refuse'],
    [3, {}, 'instance i has no step 3'],
  ])
    t.equal(await setUp({ answers }).perform('unlisted', stepRow({ step, ordinal: 0 })), expected)
})

t.test('the pending timers and the checkpoint follow each step, also if it is repeated', async t => {
  const timer = { process: 'p', instance: 'i', name: 'x', setBy: 1, dueMs: 5, delayMs: 5 }
  const renaming = setAs => ({ changed: [{ from: 'x', name: 'y', setAs }] })
  for (const [step, expected] of [
    [{ input: queued.timer }, []],
    [{ cancelled: ['x'] }, []],
    [{ timers: [{ name: 'x', delayMs: 5, dated: true }] }, [{ ...timer, setBy: 3, dueMs: 105, dated: true }]],
    [{ changed: [{ from: 'x', name: 'x' }] }, [timer]],
    [renaming({ name: 'x', setBy: 1 }), [{ ...timer, name: 'y', setAs: 'x' }]],
    ...[undefined, { name: 'x', setBy: 2 }, { name: 'x', setBy: 9 }].map(setAs => [renaming(setAs), []]),
  ]) {
    const { reactions, leadership } = setUp()
    const row = stepRow(step, { sequence: 3, timeMs: 100 })
    for (const each of [stepRow(history[0]), row, row]) await reactions.timers.perform(each)
    for (const { all } of Object.values(leadership)) t.strictSame([...all.values()], expected)
  }
})

t.test('a queued timer fires with its scheduled date and the event that set it', async t => {
  const { perform, sent } = setUp()
  await perform('out', stepRow({ next: queued.timer }))
  t.match(sent[0].command.data, {
    waited: 2,
    scheduledFor: new Date(5).toISOString(),
    event: { id: input.id },
  })
})
