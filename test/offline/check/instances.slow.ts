// `check` migrates every stored instance of a process manager, compares versions, and tries the new code on the instances.
import t from 'tap'
import { billing, failuresOf, runBilling, versioned } from './billing.ts'
import { edited, type Files, textsOf } from './shop.ts'

const version2 = versioned(billing, '{ to: 2 }')
const withSchema = (files: Files, fields: string): Files =>
  edited(files, ['processes', 'emptyState', `stateSchema: z.object({ ${fields} }), emptyState`])

const broken: Record<string, readonly [Files, ...RegExp[]]> = {
  'a migration throws for one instance': [
    versioned(billing, '{ to: 2, state: old => old.reminded ? old.address.city : old }'),
    /^evidence migration:billing: 1 running instance cannot be migrated from version 1, for example late: Cannot read properties of undefined \(reading 'city'\) \(billing.js:4\)/,
  ],
  'a migration has been deleted': [
    edited(billing, ['processes', 'filter:', 'version: 3, migrations: [{ to: 3 }], filter:']),
    /^evidence migration:billing: 4 running instances .* the migration to version 2 is missing.* \| Add \{ to: 2, … \} to `migrations`/,
  ],
  'a stored state does not match the schema': [
    withSchema(billing, 'reminded: z.string().optional()'),
    /^evidence migration:billing: 1 running instance would not match stateSchema, for example late in the field reminded \| Raise `version`/,
    /^evidence process:billing: react throws for 1 waiting timer.* does not match stateSchema/,
  ],
  'a migrated state does not match the schema': [
    withSchema(versioned(billing, "{ to: 2, state: () => ({ paid: 'no' }) }"), 'paid: z.boolean()'),
    /^evidence migration:billing: 4 running instances would not match stateSchema after the migration.* \| Correct the migration/,
  ],
  'a migration gives a timer a command that is refused': [
    versioned(
      billing,
      "{ to: 2, timer: ({ name }, { id }) => name === 'bill' ? { sends: note(id, 1) } : undefined }",
    ),
    /^evidence commands:billing: 3 waiting timers send the command Note, in which plan refuses the field text/,
  ],
  'a migration forgets the renamed timer': [
    versioned(edited(billing, ['processes', "'bill'", "'monthly'"]), '{ to: 2 }'),
    /^evidence timers:billing: 3 running instances .* no longer cancels/,
  ],
  'a migration misspells the new name of a timer': [
    versioned(
      edited(billing, ['processes', "'bill'", "'monthly'"]),
      "{ to: 2, timer: ({ name }) => name === 'bill' ? { name: 'montly' } : undefined }",
    ),
    /^evidence timers:billing: 3 running instances .* no longer cancels, .* with the timer montly/,
  ],
  'a migration loses a field': [
    versioned(billing, '{ to: 2, state: old => ({ ...old, paid: false }) }'),
    /^evidence instances:billing: 1 running instance would take other actions .* paid, at the event Closed/,
  ],
}

t.test('every stored instance is migrated', async t => {
  const { checkBackup } = await runBilling(t)
  for (const [what, [files, ...expected]] of Object.entries(broken)) {
    const failures = failuresOf(await checkBackup(files))
    t.equal(failures.length, expected.length, what, { failures })
    t.match(failures, expected)
  }

  const report = await checkBackup(version2)
  t.match(textsOf(report, 'ok').join('\n'), /migrated 4 running instances to version 2/)
  t.match(textsOf(report, 'warning'), [/version 2 becomes active .* cannot roll back to version 1$/])

  const leaking = versioned(billing, '{ to: 2, state: () => { throw new Error(String(4700 + 11)) } }')
  t.notMatch(JSON.stringify(await checkBackup(leaking)), /4711/, 'the error of a migration is redacted')
  t.match(
    failuresOf(await checkBackup(leaking, { against: null })),
    [
      /^evidence migration:billing: 4 running instances/,
      /^evidence unchecked:release: whether states change.*--against/,
    ],
    'migrations are run without --against too',
  )
})

t.test('an active version cannot be rolled back', async t => {
  const { checkBackup } = await runBilling(t, version2)
  t.match(failuresOf(await checkBackup(billing)), [
    /^evidence migration:billing: it has version 1, but version 2 is active.* Deploy the old behaviour as version 3/,
  ])
  const withoutMigration = edited(version2, ['processes', '{ to: 2 }', ''])
  const report = await checkBackup(withoutMigration)
  t.same([failuresOf(report), textsOf(report, 'warning')], [[], []], 'an unused migration can be deleted')
})

t.test('a running node names the active version, even if no instance has it', async t => {
  const { check } = await runBilling(t, version2, {})
  t.match(textsOf(await check(billing), 'failed'), [/it has version 1, but version 2 is active/])
})

t.test('a change passes if no running instance is affected', async t => {
  const ending = edited(billing, ['processes', "[cancel('bill')]", '[end()]'])
  const { checkBackup } = await runBilling(t, ending, { done: ['Start', 'Pay', 'Cancel'] })
  const changed = edited(
    ending,
    ['processes', /\bpaid\b/g, 'isPaid'],
    ['processes', '=> event.aggregate.id', "=> 'plan-' + event.aggregate.id"],
  )
  t.same(failuresOf(await checkBackup(changed)), [])
})

t.test('a renamed timer is a risk while none is waiting', async t => {
  const ending = edited(
    billing,
    ['processes', "[cancel('bill')]", "[cancel('retry'), end()]"],
    ['processes', "'receipt'", "'no'"],
    ['processes', "[cancel('remind'),", "[cancel('remind'), cancel('retry'),"],
    [
      'processes',
      'emptyState',
      "rejected: () => [after('1d', note('x', 'again'), { name: 'retry' })], emptyState",
    ],
  )
  // The rejection arrives during the pause.
  const done = ['Start', 'Pay', 'Close', 'a pause', 'Use', 'Cancel']
  const { checkBackup } = await runBilling(t, ending, { done })
  for (const name of ['remind', 'retry']) {
    const renamed = edited(ending, ['processes', `'${name}'`, "'nudge'"])
    t.match(failuresOf(await checkBackup(renamed)), [
      new RegExp(
        `^risk timers:billing: .* no longer cancels, as done would have with the timer ${name}, at the event Paid`,
      ),
    ])
    const migration = `{ to: 2, timer: ({ name }) => name === '${name}' ? { name: 'nudge' } : undefined }`
    t.same(failuresOf(await checkBackup(versioned(renamed, migration))), [], 'a migration renames it')
  }
  const unset = edited(ending, [
    'processes',
    /, \{ name: 'retry' \}|, after\('10s', again\(\), \{ name: 'remind' \}\)/g,
    '',
  ])
  const removed = edited(unset, ['processes', "cancel('remind'), cancel('retry'),", ''])
  t.same(failuresOf(await checkBackup(removed, { against: unset })), [], 'the old code no longer sets it')
})

t.test(
  'a changed deadline is named until a migration moves the waiting timers, and a new field needs none',
  async t => {
    const { checkBackup } = await runBilling(t)
    const later = edited(billing, ['processes', "'10s'", "'20s'"])
    t.match(failuresOf(await checkBackup(later)), [
      /^risk timers:billing: 1 running instance would keep the old time .* fresh with the timer remind \| Raise `version`, and move/,
    ])
    const move =
      "{ to: 2, timer: ({ name, dueAt }) => name === 'remind' ? { dueAt: new Date(Date.parse(dueAt) + 10_000) } : undefined }"
    t.same(failuresOf(await checkBackup(versioned(later, move))), [])
    t.same(
      failuresOf(
        await checkBackup(edited(billing, ['processes', '{ paid: false }', '{ paid: false, notes: [] }'])),
      ),
      [],
    )
  },
)

t.test('a rare instance is found behind many ordinary ones', async t => {
  const ordinary = Array.from({ length: 520 }, (_, number) => [`a-${number}`, ['Start']])
  const { checkBackup } = await runBilling(t, billing, {
    ...Object.fromEntries(ordinary),
    rare: ['Start', 'Pay'],
  })
  t.match(failuresOf(await checkBackup(edited(billing, ['processes', /\bpaid\b/g, 'isPaid']))), [
    /^evidence instances:billing: at least 1 running instance would take other actions .* example rare/,
  ])
})

t.test('what only a rejection has left behind is checked too', async t => {
  const rejecting = edited(
    billing,
    ['processes', "'receipt'", "'no'"],
    [
      'processes',
      "[cancel('bill')]",
      "[cancel('bill'), cancel('retry'), ...(state.isRefused ? [note(id, 'sorry')] : [])]",
    ],
    [
      'processes',
      'emptyState',
      `rejected: (state, { aggregate }) =>
        ({ state: { ...state, isRefused: true }, do: [after('1d', note(aggregate.id, 'again'), { name: 'retry' })] }), emptyState`,
    ],
  )
  const { checkBackup } = await runBilling(t, rejecting, {
    refused: ['Start', 'Pay', 'Close'],
    fresh: ['Start'],
  })
  const failuresAfter = async (from: string, to: string) =>
    failuresOf(await checkBackup(edited(rejecting, ['processes', from, to])))
  t.same(await failuresAfter('sorry', 'pardon'), [], 'a stored state may differ from the replay')
  t.match(await failuresAfter('isRefused', 'hasFailed'), [
    /^evidence instances:billing: 1 .* refused, whose state has isRefused/,
  ])
  t.match(await failuresAfter("'retry'", "'second-try'"), [
    /^evidence timers:billing: 1 .* refused with the timer retry/,
  ])
})

t.test('the name of a timer may be built from data, which the report hides', async t => {
  const named = edited(billing, ['processes', "'bill'", "'bill-' + id"])
  const { checkBackup } = await runBilling(t, named, {
    p1: ['Start'],
    p2: ['Start'],
    p3: ['Start', 'Cancel'],
  })
  t.match(failuresOf(await checkBackup(edited(named, ['processes', '30d', '31d']))), [
    /^risk .* old time .* with the timer bill-\*/,
  ])
  const renamed = edited(named, ['processes', "'bill-'", "'monthly-'"])
  const migration = "{ to: 2, timer: ({ name }) => ({ name: name.replace('bill', 'monthly') }) }"
  t.same(failuresOf(await checkBackup(versioned(renamed, migration))), [])
  t.match(failuresOf(await checkBackup(renamed)), [
    /^evidence timers:billing: 2 running instances .* with the timer bill-\*/,
  ])
})
