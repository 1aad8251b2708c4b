// A node in a program that can be looked at as one of `start` can.
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { connect } from '../../src/client/connect.ts'
import { tokenOf } from '../../src/core/history/token.ts'
import { defineUsers } from '../../src/features/users/define-users.ts'
import { createNode } from '../../src/node/create-node.ts'
import { defineHandler } from '../../src/readers/handler/define-handler.ts'
import { send } from '../../src/readers/process/actions.ts'
import { defineProcess } from '../../src/readers/process/define-process.ts'
import { defineQuery } from '../../src/readers/query/define-query.ts'
import { purse } from '../sim/purses.ts'
import { bankAccount } from '../support/bank.ts'
import { eventually } from '../support/eventually.ts'
import { bearer, withToken } from '../support/http-token.ts'
import { createFolder, runCli } from '../support/memory-io.ts'
import { startingWith } from '../support/starting-with.ts'

const settings = { topic: 'bank', partitions: 1 }

t.test('the command line and HTTP reach a node in a program, until it closes', async t => {
  const cwd = await createFolder(t)
  const dataDirectory = join(cwd, 'data')
  const node = await createNode({
    ...settings,
    dataDirectory,
    control: true,
    http: { port: 0, ...withToken },
  })
  t.teardown(() => node.close())
  t.equal(node.control, join(dataDirectory, 'control.sock'))
  const status = await runCli(cwd, ['status', '--json'])
  t.match(JSON.parse(status.out), { node: { peerId: node.peerId } })
  const ready = await fetch(`${node.http}/readyz`)
  t.equal(ready.status, 200)
  t.match(await (await fetch(String(node.http))).text(), /^<!doctype html>/)
  await node.close()
  await t.rejects(fetch(`${node.http}/readyz`))
  t.match(await runCli(cwd, ['status']), { err: /no node answers/ })
})

t.test('no other account of the machine gets in without a token', async t => {
  const options = { ...settings, dataDirectory: null }
  await t.rejects(createNode({ ...options, http: { port: 0 } }), {
    code: 'INSECURE_LISTEN',
    message: /Set http\.token/,
  })
  const users = defineUsers({ public: () => [] })
  for (const closed of [{ http: { port: 0, ...withToken } }, { http: { port: 0 }, users }]) {
    const node = await createNode({ ...options, ...closed })
    t.teardown(() => node.close())
    t.equal((await fetch(`${node.http}/v1/status`)).status, 401)
  }
})

t.test('the state of an aggregate is read as it was, from everywhere', async t => {
  const cwd = await createFolder(t)
  const options = {
    ...settings,
    dataDirectory: join(cwd, 'data'),
    control: true,
    http: { port: 0, ...withToken },
  }
  const node = await createNode({ ...options, aggregates: [bankAccount] })
  t.teardown(() => node.close())
  const append = (expectedSequence: number, time: string, type: string, data = {}) => ({
    aggregate: { type: 'bank_account', id: 'acc-1' },
    expectedSequence,
    commandId: `c-${expectedSequence}`,
    timeMs: Date.parse(time),
    metadata: '{}',
    events: [{ type, version: 1, data: JSON.stringify(data) }],
  })
  await node.append([
    append(0, '2026-01-01T00:00:00Z', 'AccountOpened'),
    append(1, '2026-02-01T00:00:00Z', 'CustomerDepositedCash', { amount: 5, balance: 5 }),
    append(2, '2026-03-01T00:00:00Z', 'CustomerWithdrewCash', { amount: 3, balance: 2 }),
  ])
  const balanceAt = async (at: number | string): Promise<unknown> => {
    const { state, sequence, position } = await node.loadAggregate(bankAccount, 'acc-1', { at })
    t.equal(position.index > 0, sequence > 0)
    return [sequence, state.balance]
  }
  t.same(await balanceAt(1), [1, 0])
  t.same(await balanceAt(3), [3, 2])
  t.same(await balanceAt('2026-02-28'), [2, 5])
  await t.rejects(balanceAt('2026-02-29T10:00Z'), {
    message: /^at is "2026-02-29T10:00Z", a day that does not exist; allowed: a sequence/,
  })
  t.same(await balanceAt('2026-02-01T01:00:00+02:00'), [1, 0])
  t.same(await balanceAt('2025-12-31'), [0, 0])
  t.match(await runCli(cwd, ['state', 'bank_account', 'acc-1', '--at', '2']), {
    out: /sequence 2.*"balance": 5/s,
  })
  t.match(await runCli(cwd, ['state', 'bank_account', 'acc-1', '--at', '2025-01-01']), {
    code: 5,
    err: /had no events at 2025-01-01/,
  })
  const answer = await fetch(`${node.http}/v1/aggregates/bank_account/acc-1?at=2026-02-02`, {
    headers: bearer,
  })
  t.match(await answer.json(), { sequence: 2, state: { balance: 5 } })
  const peer = await connect(node.addresses()[0] ?? '')
  t.teardown(() => peer.close())
  t.match(await peer.loadAggregate(bankAccount, 'acc-1', { at: 2 }), { sequence: 2, state: { balance: 5 } })
  await t.rejects(balanceAt(4), { message: /^at is 4, but bank_account\/acc-1 is at sequence 3; allowed/ })
  for (const wrong of [0, -1, 1.5, 'yesterday', ''])
    await t.rejects(balanceAt(wrong), { code: 'INVALID_ARGUMENT', message: /^at is .*; allowed: a sequence/ })
})

t.test('records of the past have their dates, and nobody acts on them', async t => {
  const cwd = await createFolder(t)
  const handled: string[] = []
  const node = await createNode({
    ...settings,
    dataDirectory: join(cwd, 'data'),
    control: true,
    aggregates: [bankAccount],
    queries: [
      defineQuery({
        name: 'opened',
        init: db => db.exec('create table if not exists opened (id text, year text)'),
        handle: (id, events, { db }) => {
          for (const { time } of events)
            db.prepare('insert into opened values (?, ?)').run(id, time.slice(0, 4))
        },
        answer: { all: db => db.prepare('select * from opened order by id').all() },
      }),
    ],
    handlers: [
      defineHandler({ name: 'mail', startFrom: 'beginning', handle: ({ id }) => void handled.push(id) }),
    ],
    processes: [
      defineProcess({
        name: 'present',
        startFrom: 'beginning',
        emptyState: null,
        filter: { aggregates: [bankAccount], eventTypes: ['AccountOpened'] },
        correlate: ({ aggregate }) => aggregate.id,
        react: (_state, { aggregate }) => [
          send(bankAccount, aggregate.id, { type: 'DepositMoney', data: { amount: 5 } }),
        ],
      }),
    ],
  })
  t.teardown(() => node.close())
  await writeFile(join(cwd, 'old.csv'), 'id;time\r\nann;2019-03-01\r\nbob;2020-01-01\r\n')
  const importing = (...argv: string[]): ReturnType<typeof runCli> =>
    runCli(cwd, ['import', 'old.csv', '--records', '--type', 'bank_account', ...argv])
  t.match(await importing('--event', 'AccountOpened'), {
    code: 0,
    out: /^2 records from old.csv: 2 events written\n/,
  })
  t.match(await importing('--event', 'AccountOpened'), { out: /0 events written; 2 were already imported/ })
  t.match(await importing('--event', 'AccountClosed'), {
    code: 1,
    err: /line 2: bank_account\/ann .* different events/,
  })
  t.match(await importing(), { code: 2, err: /line 2: event is missing; .* --event/ })
  await writeFile(
    join(cwd, 'typo.csv'),
    'id,event,time\nabe,AccountOpened,2020-01-01\nfay,AccountOpend,2020-01-01\n',
  )
  t.match(await runCli(cwd, ['import', 'typo.csv', '--records', '--type', 'bank_account']), {
    code: 2,
    err: /typo\.csv, line 3: bank_account: AccountOpend v1/,
  })
  await writeFile(join(cwd, 'typo.csv'), 'type,id,event,time\nBank_Account,ann,AccountOpened,2020-01-01\n')
  t.match(await runCli(cwd, ['import', 'typo.csv', '--records']), {
    code: 2,
    err: /typo\.csv, line 2: no aggregate type "Bank_Account"; allowed: bank_account; did you mean bank_account\? Correct the file/,
  })
  const opened = await node.execute(bankAccount, 'cyd', { type: 'OpenAccount', data: {} })
  if (opened.type === 'rejected') throw new Error(opened.message)
  await eventually(() => handled.length >= 2, 'the present was given, and the handler knows')
  t.strictSame(handled, ['bank_account/cyd/1', 'bank_account/cyd/2'])
  // The row of cyd's second event may follow, because the token does not cover it.
  t.match(
    await node.query('opened', 'all', {}, { after: opened.token }),
    startingWith({ id: 'ann', year: '2019' }, { id: 'bob', year: '2020' }, { id: 'cyd' }),
  )
  const { state, sequence } = await node.loadAggregate(bankAccount, 'ann')
  t.match([state, sequence], [{ status: 'open', balance: 0 }, 1])
})

t.test('without being asked, a node opens neither; and it says which name was meant', async t => {
  const node = await createNode({ ...settings, dataDirectory: null, aggregates: [bankAccount] })
  t.match(node, { control: null, http: null })
  const deposit = { type: 'DepositMony', data: { amount: 1 } }
  await t.rejects(node.execute('bank_account', 'acc-1', deposit), {
    code: 'UNKNOWN_COMMAND',
    message:
      /^bank_account has no command "DepositMony"; allowed: OpenAccount, .*; did you mean DepositMoney\?$/,
  })
  await t.rejects(node.loadAggregate('bank_acount', 'acc-1'), { message: /did you mean bank_account\?$/ })
  await t.rejects(node.execute('bank_account', 'acc-1', { ...deposit, type: 'Rob' }), {
    message: /CloseAccount$/,
  })
  await node.close()
})

t.test('a node that cannot listen is not left behind', async t => {
  const taken = createServer()
  await new Promise<void>(resolve => taken.listen(0, '127.0.0.1', resolve))
  t.teardown(() => taken.close())
  const { port } = taken.address() as AddressInfo
  const dataDirectory = await createFolder(t)
  const options = { ...settings, dataDirectory }
  await t.rejects(createNode({ ...options, http: { port, ...withToken } }), {
    code: 'INVALID_CONFIGURATION',
    message: `${port}`,
  })
  // The folder is free again.
  await (await createNode(options)).close()
  await t.rejects(createNode({ ...options, http: { host: '0.0.0.0', port: 0 } }), { code: 'INSECURE_LISTEN' })
  await t.rejects(createNode({ ...settings, dataDirectory: null, control: true }), {
    code: 'INVALID_ARGUMENT',
    message: /the path of a socket/,
  })
})

t.test('a command is refused if its group has changed since it was read, from everywhere', async t => {
  const cwd = await createFolder(t)
  const options = {
    topic: 'purses',
    partitions: 1,
    dataDirectory: join(cwd, 'data'),
    control: true,
    http: { port: 0, ...withToken },
  }
  const node = await createNode({ ...options, aggregates: [purse] })
  t.teardown(() => node.close())
  const take = { type: 'Take', data: { amount: 1 } } as const
  const { position } = await node.loadAggregate(purse, 'ann')
  const unless = { after: position, aggregateTypes: ['purse'] }
  t.match(await node.execute(purse, 'ann/rent', take, { unless }), { type: 'accepted' })
  const refused = { code: 'SEQUENCE_CONFLICT', details: { event: 'purse/ann/rent/1' } }
  await t.rejects(node.execute(purse, 'ann', take, { unless }), refused)
  const after = { after: tokenOf(position) }
  for (const target of [node.addresses()[0] ?? '', String(node.http), String(node.control)]) {
    const client = await connect(target, target === node.http ? withToken : {})
    await t.rejects(client.execute(purse, 'ann', take, { unless: after }), refused, target)
    const { position: now } = await client.loadAggregate(purse, 'ann/rent')
    t.match(await client.execute(purse, 'ann/rent', take, { unless: { after: now } }), { type: 'accepted' })
    await client.close()
  }
  const cli = (given: string) =>
    runCli(cwd, ['send-command', 'purse', 'ann', 'Take', 'amount:=1', '--unless', given])
  t.match(await cli(after.after), { code: 1, err: /Took of purse\/ann\/rent was written at/ })
  t.match(await cli(JSON.stringify({ ...after, eventTypes: ['Gave'] })), { code: 0 })
  t.match(await cli('{"before":1}'), {
    code: 2,
    err: /unless\.after is undefined; allowed: a position token/,
  })
  const line = { type: 'purse', id: 'ann', command: 'Take', data: { amount: 1 }, unless: after }
  await writeFile(join(cwd, 'one.ndjson'), JSON.stringify(line))
  t.match(await runCli(cwd, ['send-command', '--batch', 'one.ndjson']), {
    err: /SEQUENCE_CONFLICT|was written at/,
  })
})
