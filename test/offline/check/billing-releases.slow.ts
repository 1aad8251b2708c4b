// `check` stops the releases that would harm a running billing application, and passes harmless ones.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import * as recipes from '../../../src/offline/check/recipes.ts'
import { checkout } from '../../support/test-files.ts'
import { billing, failuresOf, runBilling, versioned } from './billing.ts'
import { edited, type Files, without } from './shop.ts'

const inProcess = (from: string | RegExp, to: string, files = billing): Files =>
  edited(files, ['processes', from, to])

const renamedField = inProcess(/\bpaid\b/g, 'isPaid')
const renamedTimer = inProcess("'bill'", "'monthly'")
const logging = inProcess('{ ...state, paid: true }', '{ ...state, paid: true, log: [...state.log, type] }')
/** The field is not in `emptyState`, so running instances do not gain it. */
const newField = inProcess('{ ...state }', '{ ...state, log: [] }', logging)

const broken: Record<string, readonly [Files, ...RegExp[]]> = {
  'a new state field is read': [
    newField,
    /^evidence instances:billing: \d running instances would make the new code throw, for example fresh, whose state lacks the field log, at the event Paid: .* not iterable.*#add-or-rename-a-state-field/,
  ],
  'a new state field is counted': [
    inProcess(
      '{ ...state, paid: true }',
      '{ ...state, paid: true, payments: state.payments + 1 }',
      inProcess('{ ...state }', '{ ...state, payments: 0 }'),
    ),
    /^risk instances:billing: 4 running instances .* lacks the field payments \|.*#add-or-rename-a-state-field/,
  ],
  'a schedule gets another interval': [
    inProcess('30d', '28d'),
    /^risk timers:billing: 3 running instances would keep the old time .* with the timer bill \|/,
  ],
  'a state field is renamed': [
    renamedField,
    /^evidence instances:billing: 1 running instance would take other actions under the new code, for example paid, .*at the event Closed \|.*#add-or-rename-a-state-field/,
  ],
  'a state field that only a timer sets is renamed': [
    inProcess('reminded', 'wasWarned'),
    /^evidence instances:billing: 1 running instance would take other actions .* late, whose state has reminded, which the new code calls wasWarned, at the event Paid/,
  ],
  'a timer is renamed': [
    renamedTimer,
    /^evidence timers:billing: 3 running instances would keep a timer that the new code no longer cancels, for example fresh with the timer bill, at the event Cancelled \|.*#rename-a-timer/,
  ],
  'a timer that calls react again is renamed': [
    inProcess("'remind'", "'nudge'"),
    /^evidence timers:billing: 1 running instance .* fresh with the timer remind/,
  ],
  'a timer is no longer cancelled': [
    inProcess("[cancel('bill')]", '[]'),
    /^risk timers:billing: 3 running instances would keep a timer that the new code may no longer cancel/,
  ],
  'a timer is added without a migration': [
    inProcess('do: [every(', "do: [after('1d', note(id, 'hello'), { name: 'welcome' }), every("),
    /^risk timers:billing: 4 running instances would lack a timer that new instances get, for example done without the timer welcome/,
  ],
  'correlate changes': [
    inProcess('event => event.aggregate.id', "event => 'plan-' + event.aggregate.id"),
    /^evidence correlate:billing: 4 running instances would be orphaned.* now goes to the instance plan-done \|.*#replace-a-process-manager/,
  ],
  'correlate drops an event': [
    inProcess('event => event.aggregate.id', "event => event.type === 'Paid' ? null : event.aggregate.id"),
    /^risk correlate:billing: .* may miss an event, because correlate no longer returns an id for it/,
  ],
  'a process manager with waiting timers is removed': [
    without(billing, 'processes'),
    /^risk removed:billing: .* it has 4 waiting timers \| Keep it until no timer waits/,
  ],
  'the SQL of an answer is broken': [
    edited(billing, ['queries', 'sum(units)', 'sum(cents)']),
    /^evidence answer:usage: the answer total has SQL that does not compile: no such column: cents.*#call-answers-with-examples/,
  ],
  'a question is renamed': [
    edited(billing, ['queries', 'total:', 'sum:']),
    /^risk clients:usage: the question total is removed.*#keep-running-clients-working/,
  ],
  'a query is removed': [without(billing, 'queries'), /^risk removed:usage: .*#keep-running-clients-working/],
  'a command is removed': [
    edited(billing, ['aggregates', 'Close: none,', '']),
    /^risk clients:plan: the command Close is removed.*#keep-running-clients-working/,
  ],
  'a command requires a new field': [
    edited(billing, ['aggregates', 'Pay: none', 'Pay: z.object({ card: z.string() })']),
    /^risk clients:plan: the command Pay now requires the field card.*#keep-running-clients-working/,
  ],
  'apply is wrong only in between': [
    edited(billing, ['aggregates', '+ data.units', '+ 1']),
    /^evidence state:plan: 1 of 4 states differ, for example plan\/done after its event 3 in the field units.*#states-in-between/s,
  ],
}

const harmless: Record<string, Files> = {
  'a comment is added': inProcess('export default', '// Bills each plan.\nexport default'),
  'a helper is renamed': inProcess(/\bnote\b/g, 'writeNote'),
  'a text changes': inProcess('please pay', 'kindly pay'),
  'emptyState gains a field that is read': inProcess('{ paid: false }', '{ paid: false, log: [] }', logging),
  'a decision is reversed': inProcess('state.paid ?', '!state.paid ?'),
  'a command is no longer sent': inProcess("[note(id, 'receipt')]", '[]'),
  'a timer is no longer set, but still cancelled': inProcess(
    ", after('10s', again(), { name: 'remind' })",
    '',
  ),
  'end() replaces cancel()': inProcess("[cancel('bill')]", '[end()]'),
  'the filter gains an event': inProcess("'Started', 'Paid'", "'Started', 'Used', 'Paid'"),
  'correlate is written differently': inProcess(
    'event => event.aggregate.id',
    '({ aggregate }) => aggregate.id',
  ),
  'an optional state field is added': inProcess(
    "if (type === 'Closed') return",
    "if (type === 'Closed' && !state.isFree) return",
  ),
  'a state schema is added': inProcess(
    'emptyState',
    'stateSchema: z.object({ paid: z.boolean() }), emptyState',
  ),
  'rejections are handled': inProcess('emptyState', "rejected: () => [cancel('bill')], emptyState"),
  'a process manager is renamed with formerly': inProcess(
    "name: 'billing',",
    "name: 'fees', formerly: 'billing',",
  ),
  'a new state field is migrated': versioned(newField, '{ to: 2, state: old => ({ ...old, log: [] }) }'),
  'a renamed state field is migrated': versioned(
    renamedField,
    '{ to: 2, state: ({ paid, ...rest }) => ({ ...rest, isPaid: paid }) }',
  ),
  'a renamed timer is migrated': versioned(
    renamedTimer,
    "{ to: 2, timer: ({ name }) => name === 'bill' ? { name: 'monthly' } : undefined }",
  ),
  'a removed timer is cancelled by a migration': versioned(
    edited(
      billing,
      ['processes', ", after('10s', again(), { name: 'remind' })", ''],
      ['processes', "cancel('remind'), ", ''],
      ['processes', /if \(timer ===.*/g, ''],
    ),
    "{ to: 2, timer: ({ name }) => name === 'remind' ? 'cancel' : undefined }",
  ),
  'a command gains a field with a default': edited(billing, [
    'aggregates',
    'Pay: none',
    "Pay: z.object({ card: z.string().default('') })",
  ]),
  'an enum gains a value': edited(billing, ['aggregates', "'pro'", "'pro', 'team'"]),
  'a question is added': edited(billing, ['queries', 'total:', 'one: () => 1, total:']),
  'the state of an aggregate gains a field': edited(billing, [
    'aggregates',
    '{ units: 0 }',
    '{ units: 0, seats: 1 }',
  ]),
}

t.test('broken releases are stopped, and harmless ones pass', async t => {
  const { checkBackup, check } = await runBilling(t)
  for (const [what, [files, ...expected]] of Object.entries(broken)) {
    const report = await checkBackup(files)
    const failures = failuresOf(report)
    t.equal(failures.length, expected.length, `stops: ${what}`, { failures })
    t.match(failures, expected)
  }
  for (const [what, files] of Object.entries(harmless))
    t.same(failuresOf(await checkBackup(files)), [], `passes: ${what}`)

  await t.test('a risk and evidence fail, and both can be accepted', async t => {
    const risky = without(billing, 'queries')
    for (const [files, flags, code] of [
      [risky, '', 1],
      [risky, '--strict --fail-on-risk', 1],
      [risky, '--accept removed:usage', 0],
      [renamedTimer, '', 1],
      [renamedTimer, '--accept timers:billing', 0],
    ] as const)
      t.equal((await check(files, flags)).code, code, flags)
  })
})

t.test('each recipe that a message names is in the manual', async t => {
  for (const recipe of Object.values(recipes)) {
    const [page = '', anchor] = recipe.split('#')
    const anchors = [...readFileSync(join(checkout, page), 'utf8').matchAll(/^#+ (.*)/gm)].map(
      ([, title = '']) => title.toLowerCase().replaceAll('`', '').replaceAll(' ', '-'),
    )
    t.ok(anchor === undefined || anchors.includes(anchor), recipe)
  }
})
