// What follows when a process manager's command fails or is rejected. Each step is named after the command that it sends.

import t from 'tap'
import { answeredBeforeRestore } from '../../../src/core/aggregate/system-types.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { sendOne } from '../../../src/readers/process/process-sends.ts'
import { tryUnlisted } from '../../../src/readers/process/process-waiting.ts'
import { plainEnvironment } from '../reactions/plain-environment.ts'
import { scriptedSteps } from '../reactions/scripted-steps.ts'

const broken = new GlynError('AGGREGATE_FAILED', 'it threw')
const unavailable = new GlynError('UNAVAILABLE', 'no leader')
const rejected = (code, more) => ({ type: 'rejected', code, message: 'no', ...more })
const stepWith = data => ({ type: 'accepted', events: [{ data: { input: { type: 'rejection' }, ...data } }] })

function setUp(outcomes = {}, { step = {}, ...more } = {}) {
  const script = scriptedSteps()
  const leadership = new AbortController()
  const environment = {
    ...plainEnvironment,
    clock: script.clock,
    log: script.log,
    whenReached: () => script.step('order'),
    send: ({ command: { type } }) => script.step(type).then(() => outcomes[type] ?? stepWith()),
  }
  const process = { name: 'p', rejected() {} }
  const context = { process, environment, failures: new Map(), brokenSince: new Map(), ...more }
  const row = { aggregateId: 'i', sequence: 1, metadata: '{}', data: JSON.stringify(step) }
  const one = { aggregate: { type: 'parcel', id: 'x' }, command: { type: 'Ship' } }
  /** Returns the steps of this attempt, followed by `throws` if it must be retried. */
  async function send(attempt = 1) {
    const sending = sendOne(context, { row, ordinal: 0, one }, { signal: leadership.signal, attempt })
    await sending.catch(() => script.steps.push('throws'))
    return script.steps.splice(0).join(' ')
  }
  return { ...script, leadership, send, context, row, one }
}

t.test('a command is listed after ten faults of its target in a row, and never for an outage', async t => {
  const { send, fail, repair, after } = setUp()
  async function nineFailures(error) {
    fail('Ship', error)
    const results = new Set()
    for (let attempt = 1; attempt < 10; attempt += 1) results.add(await send())
    t.same([...results], ['Ship throws'])
  }
  await nineFailures(unavailable)
  await nineFailures(broken)
  repair('Ship')
  t.equal(await send(), 'Ship')
  await after(50_000)
  await nineFailures(broken)
  t.same([await send(), await send()], ['Ship Refuse', 'Ship throws'])
})

for (const [what, options, expected] of [
  ['is recorded in its instance', {}, 'Ship Refuse Unlisted'],
  ['is not recorded twice', { isLast: true, brokenSince: new Map() }, 'Ship Refuse throws'],
])
  t.test(`a command that does not fit on the list ${what}`, async t => {
    const brokenSince = new Map([['parcel', -50_000]])
    const { send, fail } = setUp({ Refuse: rejected('FULL') }, { brokenSince, ...options })
    fail('Ship', broken)
    t.equal(await send(), expected)
  })

for (const [what, code, step, expected] of [
  ['of the domain is only delivered', 'SOLD_OUT', {}, 'Ship Rejected'],
  ['that shows a bug is also listed', 'UNKNOWN_COMMAND', {}, 'Ship Rejected Refuse'],
  ['that the instance acts on is not listed', 'UNKNOWN_COMMAND', { ended: true }, 'Ship Rejected'],
  ['that the instance queues is not listed yet', 'UNKNOWN_COMMAND', { waits: {} }, 'Ship Rejected'],
  ['from before a restore is only listed', answeredBeforeRestore, {}, 'Ship Refuse'],
])
  t.test(`a rejection ${what}`, async t => {
    t.equal(await setUp({ Ship: rejected(code), Rejected: stepWith(step) }).send(), expected)
  })

t.test(
  'a rejection after the end is kept even if the list is full, unless 0.10.0 decided its command',
  async t => {
    const ignored = { Ship: rejected('SOLD_OUT'), Rejected: { type: 'accepted', events: [] } }
    const step = { tracked: true }
    t.equal(await setUp(ignored, { step }).send(), 'Ship Rejected Refuse')
    t.equal(
      await setUp({ ...ignored, Refuse: rejected('FULL') }, { step }).send(),
      'Ship Rejected Refuse Unlisted',
    )
    t.equal(await setUp(ignored).send(), 'Ship Rejected')
  },
)

t.test(
  'without rejected, a rejection is kept if the list is full, unless 0.10.0 decided its command',
  async t => {
    const outcomes = { Ship: rejected('SOLD_OUT'), Refuse: rejected('FULL') }
    const process = { name: 'p' }
    t.equal(
      await setUp(outcomes, { process, step: { tracked: true } }).send(),
      'Ship Rejected Refuse Unlisted',
    )
    t.equal(await setUp(outcomes, { process }).send(), 'Ship Rejected Refuse')
  },
)

t.test('a rejection is listed once its instance has used up its attempts', async t => {
  const { send, fail } = setUp({ Ship: rejected('SOLD_OUT') })
  fail('Rejected', unavailable)
  t.equal(await send(5), 'Ship Rejected throws')
  fail('Rejected', broken)
  t.same([await send(4), await send(5)], ['Ship Rejected throws', 'Ship Rejected Refuse'])
  fail('Refuse', unavailable)
  t.equal(await send(5), 'Ship Rejected Refuse throws')
})

t.test('a queued rejection that did not fit on the list is listed once there is space', async t => {
  const { context, row, one, leadership } = setUp({}, { process: { name: 'p' } })
  const step = { ...row, data: JSON.stringify({ tracked: true, sends: [one] }) }
  const sent = []
  let listing = rejected('FULL')
  context.environment.store = {
    readAggregate: () => [step],
    readPartition: (_partition, { throughIndex }) => ({ events: [], throughIndex }),
  }
  context.environment.send = async ({ command }) => {
    sent.push(command)
    if (command.type === 'Ship') return rejected('SOLD_OUT')
    if (command.type === 'Refuse') return listing
    // The first delivery keeps its outcome, which has queued the rejection.
    return stepWith(command.data.waited === undefined ? { waits: {} } : {})
  }
  const performing = { signal: leadership.signal, attempt: 1 }
  await sendOne(context, { row: step, ordinal: 0, one }, performing, 7)
  const unlisted = { ...row, index: 9, data: JSON.stringify(sent.at(-1).data) }
  listing = stepWith()
  await tryUnlisted({ ...context, isLast: true }, unlisted, performing)
  t.equal(sent.map(({ type }) => type).join(' '), 'Ship Rejected Refuse Unlisted Ship Rejected Refuse')
})
