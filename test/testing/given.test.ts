// given/when/then says yes to what an aggregate does, and no, in words, to everything else.

import { AssertionError } from 'node:assert'
import { randomInt, randomUUID } from 'node:crypto'
import t from 'tap'
import { z } from 'zod'
import { type Command, type CommandContext, defineAggregate, reject } from '../../src/index.ts'
import { given } from '../../src/testing/index.ts'
import { accountKeptFor } from '../node/shop.ts'
import { bankAccount } from '../support/bank.ts'

const opened = { type: 'AccountOpened', data: {} } as const
const paid = (amount: number, balance: number) =>
  ({ type: 'CustomerDepositedCash', data: { amount, balance } }) as const
const deposit = (amount: number) => ({ type: 'DepositMoney', data: { amount } }) as const

t.test('events, a command, and what follows', async t => {
  given(bankAccount, [opened, paid(100, 100)])
    .when({ type: 'WithDrawMoney', data: { amount: 30 } })
    .then({ type: 'CustomerWithdrewCash', data: { amount: 30, balance: 70 } })
    .thenState({ status: 'open', balance: 70 })
    .when(deposit(5))
    .then([paid(5, 75)])
    .thenState({ status: 'open', balance: 75 })
  given(bankAccount)
    .when({ type: 'OpenAccount', data: { accountId: 'acc-1' } })
    .then({ type: 'AccountOpened', data: { accountId: 'acc-1' } })
  given(bankAccount).when({ type: 'OpenAccount' }).then(opened)
  given(bankAccount).thenState({ status: 'unopened', balance: 0 })
  const text = 'the account is unopened'
  given(bankAccount)
    .when(deposit(5))
    .then(reject('cant_operate_on_unopened_account', text, { status: 'unopened' }))
    .thenState({ status: 'unopened', balance: 0 })
  given(bankAccount).when(deposit(5)).thenRejected('cant_operate_on_unopened_account')
  t.pass('all of it holds')
})

t.test('handle is told the time, the id and the metadata that the test says', async t => {
  const seen: CommandContext[] = []
  const note = defineAggregate({
    type: 'note',
    emptyState: { by: '' },
    handle(_state, _command: Command<'Write'>, context) {
      seen.push(context)
      return { type: 'Written', data: { by: `${context.metadata['user']} at ${context.time}` } }
    },
    apply: (_state, event) => event.data,
  })
  const write = { type: 'Write', data: {} } as const
  given(note)
    .when(write, { id: 'n-1', time: new Date(28), commandId: 'c', metadata: { user: 'ann' } })
    .then({ type: 'Written', data: { by: 'ann at 1970-01-01T00:00:00.028Z' } })
    .when(write)
    .thenState({ by: 'undefined at 2026-01-01T00:00:00.000Z' })
  const [first, , second] = seen
  t.match(first, { id: 'n-1', commandId: 'c', sequence: 0 })
  t.match(second, { id: 'a', commandId: 'command-2', sequence: 1, metadata: {} })
  t.throws(() => given(note).when(write, { time: 'noon' }), {
    code: 'INVALID_ARGUMENT',
    message: 'time is "noon"; allowed: a date, or ISO 8601',
  })
})

t.test('what is not so is said, with the difference', async t => {
  const said = (claim: () => unknown): string => {
    try {
      claim()
    } catch (error) {
      if (error instanceof AssertionError) return error.message
      throw error
    }
    throw new Error('nothing was said')
  }
  const when = given(bankAccount, [opened]).when(deposit(5))
  const wrong = said(() => when.then(paid(5, 6)))
  t.match(wrong, /^the outcome of DepositMoney is not what was expected:\n/)
  t.match(wrong, /\+ +balance: 5\n- +balance: 6/)
  t.equal(wrong.split('+ actual - expected').length, 2, 'once')
  t.match(
    said(() => when.then([])),
    /CustomerDepositedCash/,
  )
  t.match(
    said(() => when.thenRejected('cant_deposit_negative_amount')),
    /the rejection of DepositMoney/,
  )
  t.match(
    said(() => when.then(reject('cant_deposit_negative_amount', 'no'))),
    /cant_deposit/,
  )
  t.match(
    said(() => when.thenState({ status: 'open', balance: 6 })),
    /the state after DepositMoney/,
  )
  t.match(
    said(() => given(bankAccount).thenState({ status: 'open', balance: 0 })),
    /^the state is not/,
  )
  t.match(
    said(() => when.thenFails('INVALID_COMMAND')),
    /the failure of DepositMoney/,
  )
  const unlikely = deposit('5' as unknown as number)
  const failed = given(bankAccount, [opened]).when(unlikely).thenFails('INVALID_COMMAND')
  t.ok(failed, 'a command that does not fit its schema')
  const without = given(bankAccount, [opened]).when(unlikely)
  t.match(
    said(() => without.then([])),
    /amount: expected a number/,
  )
  t.match(
    said(() => without.thenState({ status: 'open', balance: 0 })),
    /the command failed: INVALID_COMMAND/,
  )
  try {
    when.then(paid(5, 6))
  } catch (error) {
    t.match(
      (error as Error).stack?.split('\n').find(line => line.includes('    at ')),
      /given\.test\.ts/,
    )
    t.match(error, { actual: [{ data: { balance: 5 } }], expected: [{ data: { balance: 6 } }] })
  }
  // The compiler refuses `await` here, and so does JavaScript.
  await t.rejects(Promise.resolve(when as unknown), { name: 'TypeError', message: /is not a promise/ })
  t.throws(() => when.then(), { name: 'TypeError', message: /for no events, pass \[\]/ })
})

const counter = defineAggregate({
  type: 'counter',
  emptyState: { total: 0 },
  commands: { Add: z.object({ by: z.number().default(1) }) },
  handle: (_state, { data }) => [
    { type: 'Added', data: { by: data.by } },
    { type: 'Told', data: {} },
  ],
  apply: (state, event) => (event.type === 'Added' ? { total: state.total + event.data.by } : state),
  upcast: { Added: [data => ({ by: Number((data as { amount: string }).amount) })] },
})

t.test('former versions are upcast, schemas change what they check', async t => {
  given(counter, [
    { type: 'Added', version: 1, data: { amount: '5' } },
    { type: 'Added', data: { by: 6 } },
  ])
    .thenState({ total: 11 })
    .when({ type: 'Add', data: {} })
    .then([
      { type: 'Added', data: { by: 1 } },
      { type: 'Told', data: {} },
    ])
    .thenState({ total: 12 })
  t.throws(
    () =>
      given(counter)
        .when({ type: 'Add', data: {} })
        .then([
          { type: 'Added', version: 1, data: { by: 1 } } as { type: 'Added'; data: { by: number } },
          { type: 'Told', data: {} },
        ]),
    AssertionError,
    'a version is part of an event',
  )
})

t.test('events under a former name are what they are called now', async t => {
  const renamed = defineAggregate({ ...counter, upcast: { Increased: { to: 'Added' } } })
  given(renamed, [{ type: 'Increased', version: 1, data: { by: 5 } }]).thenState({ total: 5 })
  t.throws(() => given(counter, [{ type: 'Increased', version: 1, data: { by: 5 } }]).thenState({ total: 5 }))
})

t.test('code that is not pure is found', async t => {
  const mutating = defineAggregate({
    type: 'mutating',
    emptyState: { seen: [] as string[] },
    handle: (_state, command: Command<'See', string>) => ({ type: 'Seen', data: command.data }),
    apply(state, event) {
      state.seen.push(event.data)
      return state
    },
  })
  given(mutating).when({ type: 'See', data: 'a' }).thenFails('AGGREGATE_FAILED')
  t.throws(() => given(mutating, [{ type: 'Seen', data: 'a' }]), { code: 'AGGREGATE_FAILED' })
  let calls = 0
  const fickle = defineAggregate({
    type: 'fickle',
    emptyState: 0,
    handle(_state, _command: Command<'Count', null>) {
      calls += 1
      return { type: 'Counted', data: calls }
    },
    apply: (_state, event) => event.data,
  })
  t.throws(() => given(fickle).when({ type: 'Count', data: null }), { message: /^handle is not pure/ })
})

t.test('handle may store a random value or the real time in its event', async t => {
  const pool = [randomUUID(), randomUUID()]
  for (const draw of [
    randomUUID,
    () => randomInt(2 ** 40),
    () => Math.random(),
    () => pool.pop(),
    () => Temporal.Now.instant().epochNanoseconds.toString(),
  ]) {
    const filing = defineAggregate({
      type: 'filing',
      emptyState: { isFiled: false },
      handle: () => ({ type: 'Filed', data: { reference: draw() } }),
      apply: () => ({ isFiled: true }),
    })
    t.doesNotThrow(() => given(filing).when({ type: 'File' }).thenState({ isFiled: true }), String(draw))
  }
})

t.test('what is no aggregate is refused', async t => {
  t.throws(() => given({} as typeof counter), { code: 'INVALID_ARGUMENT', message: /type is missing/ })
})

t.test('what other aggregates hold cannot be taken', async t => {
  const guest = defineAggregate({
    type: 'guest',
    emptyState: { email: '' },
    handle: (_state, { data }: Command<'Register', { email: string }>) => ({ type: 'Registered', data }),
    apply: (_state, { data }) => ({ email: data.email }),
    claims: ({ email }) => [email],
  })
  const register = { type: 'Register', data: { email: 'ann' } } as const
  const registered = { type: 'Registered', data: { email: 'ann' } } as const
  given(guest)
    .when(register, { taken: ['ann'] })
    .thenRejected('claimed')
    .thenState({ email: '' })
    .when(register, { taken: ['bob'] })
    .then(registered)
    .when(register, { taken: ['ann'] })
    .then(registered)
  const careless = defineAggregate({ ...guest, claims: ({ email }) => email as unknown as string[] })
  given(careless).when(register).thenFails('AGGREGATE_FAILED')
  t.throws(() => defineAggregate({ ...guest, claims: ['email'] as never }), {
    message: /claims is \["email"\]/,
  })
})

t.test('an aggregate that takes a text again is refused only where its type says so', async t => {
  const patient = defineAggregate({
    type: 'patient',
    emptyState: { hours: [] as readonly string[] },
    handle: (_state, { data }: Command<'Book', { hour: string }>) => ({ type: 'Booked', data }),
    apply: ({ hours }, { data }) => ({ hours: [...hours, data.hour] }),
    claims: ({ hours }) => hours,
  })
  const book = (hour: string) => ({ type: 'Book', data: { hour } }) as const
  const booked = (hour: string) => ({ type: 'Booked', data: { hour } }) as const
  given(patient, [booked('9')])
    .when(book('9'))
    .then(booked('9'))
  const once = defineAggregate({ ...patient, claimsOnce: true })
  given(once, [booked('9')])
    .when(book('9'))
    .thenRejected('claimed')
    .when(book('10'))
    .then(booked('10'))
  given(once, [booked('für 9'.normalize('NFD'))])
    .when(book('für 9'.normalize('NFC')))
    .thenRejected('claimed')
  given(once, [booked('9'), booked('9')])
    .when(book('10'))
    .then(booked('10'))
  given(defineAggregate({ ...once, claims: ({ hours }) => [...hours, ...hours] }))
    .when(book('9'))
    .thenRejected('claimed')
  t.throws(() => defineAggregate({ ...patient, claimsOnce: 'yes' as never }), {
    message: /claimsOnce is "yes"/,
  })
  const { claims: _claims, ...without } = patient
  t.throws(() => defineAggregate({ ...without, claimsOnce: true }), { message: /because of `claimsOnce`/ })
})

t.test('books that are closed take one more sequence, as on a node', async t => {
  const seen: number[] = []
  const account = accountKeptFor('1d')
  const handle: typeof account.handle = (state, command, context) => {
    seen.push(context?.sequence ?? 0)
    return account.handle(state, command, context)
  }
  given({ ...account, handle }, [{ type: 'Deposited', data: { amount: 1 } }])
    .when({ type: 'CloseYear', data: {} })
    .thenState({ balance: 1 })
    .when({ type: 'Deposit', data: {} })
  t.equal(seen.at(-1), 3)
})
