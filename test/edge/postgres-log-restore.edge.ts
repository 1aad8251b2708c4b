// "After a restore of the database" in docs/runbooks/database.md, with a real point-in-time restore: a base backup, a WAL
// archive, a restore point and a promotion onto a new timeline. Each restore loses acknowledged commands.
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { createWorkplace, type RealNode, repository, runHere } from '../e2e/real-node.ts'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(600_000)

interface Call {
  readonly caller: 'receipt' | 'payout'
  readonly amount: number
  readonly key: string
}

/** The calls that the outside service has received. The amount identifies the command. */
const calls: Call[] = []
let mayAnswerPayouts = Promise.resolve()
const service = createServer(async (request, response) => {
  const call = (await json(request)) as Call
  calls.push(call)
  if (call.caller === 'payout') await mayAnswerPayouts
  response.end()
})
await once(service.listen(0, '127.0.0.1'), 'listening')

const workplace = createWorkplace()
const server = await startPostgres({ archivesWal: true })
t.teardown(async () => {
  await workplace.close()
  await server.stop()
  service.close().closeAllConnections()
})
server.sql('create role shop login; grant create on database postgres to shop')
server.backUp()

const config = join(workplace.folder, 'config')
for (const file of ['aggregates/bank-account.ts', 'queries/balance.ts'])
  cpSync(join(repository, 'config', file), join(config, file))
mkdirSync(join(config, 'handlers'))
const callService = (caller: Call['caller']): string => `
  await fetch('http://127.0.0.1:${(service.address() as AddressInfo).port}', {
    method: 'POST',
    body: JSON.stringify({ caller: '${caller}', amount: data.amount, key: idempotencyKey }),
  })`
writeFileSync(
  join(config, 'handlers/receipt.ts'),
  `import { defineHandler } from 'glyn-node'
  export default defineHandler({
    name: 'receipt',
    filter: { aggregateTypes: ['bank_account'], eventTypes: ['CustomerDepositedCash'] },
    async handle({ aggregate, data }, { idempotencyKey }) {
      if (aggregate.id === 'paid-out') return
      ${callService('receipt')}
    },
  })`,
)
writeFileSync(
  join(config, 'handlers/payout.ts'),
  `import { defineActivity, send } from 'glyn-node'
  export default defineActivity({
    name: 'payout',
    filter: { aggregateTypes: ['bank_account'], eventTypes: ['CustomerWithdrewCash'] },
    async handle({ data }, { idempotencyKey }) {
      ${callService('payout')}
      return send('bank_account', 'paid-out', { type: 'DepositMoney', data: { amount: data.amount } })
    },
  })`,
)

const store = ['--store', `${server.url({ user: 'shop' })}`]
const start = (name: string): Promise<RealNode> =>
  workplace.start(name, ['--config', config, '--partitions', '2', ...store])

/** Returns the output, and fails unless the command exits with `code`. */
async function cli(args: readonly string[], code = 0): Promise<string> {
  const result = await runHere(args, workplace.folder)
  const output = `${result.stdout}${result.stderr}`
  if (result.code !== code)
    throw new Error(`glyn-node ${args.join(' ')} exited with ${result.code}: ${output}`)
  return output
}

const on = ({ dataDir }: RealNode): string[] => ['--data-dir', dataDir]
const patiently = (node: RealNode): string[] => ['--timeout', '60s', ...on(node)]
const send = (node: RealNode, id: string, ...command: string[]): Promise<string> =>
  cli(['send-command', 'bank_account', id, ...command, ...patiently(node)])
const deposit = (node: RealNode, id: string, amount: number): Promise<string> =>
  send(node, id, 'DepositMoney', `amount:=${amount}`, '--id', `deposit-${amount}`)
const withdraw = (node: RealNode, id: string, amount: number): Promise<string> =>
  send(node, id, 'WithDrawMoney', `amount:=${amount}`)

type Balances = Record<string, number>

async function readModelOf(node: RealNode): Promise<Balances> {
  const answer = await cli(['query', 'balance', 'top', '--after', 'now', '--json', ...patiently(node)])
  const rows: { id: string; amount: number }[] = JSON.parse(answer)
  return Object.fromEntries(rows.map(({ id, amount }) => [id, amount]))
}

/** Checks the read model and the aggregates on each node. */
async function hasBalances(
  t: Test,
  nodes: readonly RealNode[],
  expected: Balances,
  claim: string,
): Promise<void> {
  for (const node of nodes) {
    const states: Balances = {}
    for (const id of Object.keys(expected))
      states[id] = JSON.parse(
        await cli(['state', 'bank_account', id, '--json', ...patiently(node)]),
      ).state.balance
    t.strictSame(
      { readModel: await readModelOf(node), states },
      { readModel: expected, states: expected },
      claim,
    )
  }
}

const untilPaidOut = (node: RealNode, amount: number): Promise<void> =>
  eventually(async () => (await readModelOf(node))['paid-out'] === amount, `${amount} is paid out`)

const keysOf = (amount: number): string[] =>
  calls.filter(call => call.amount === amount).map(({ key }) => key)

async function keyOf(amount: number): Promise<string | undefined> {
  await eventually(() => keysOf(amount).length > 0, `the service is called for ${amount}`)
  return keysOf(amount)[0]
}

async function restoreTo(restorePoint: string): Promise<void> {
  await server.shutDown()
  await server.restoreTo(restorePoint)
  await eventually(
    () => server.sql('select pg_get_wal_replay_pause_state()') === 'paused',
    'the recovery has reached the restore point',
  )
}

t.test('the runbook recovers a cluster from two point-in-time restores', async t => {
  const [a, b] = [await start('a'), await start('b')]
  for (const id of ['ann', 'bob', 'paid-out']) await send(a, id, 'OpenAccount')
  await deposit(a, 'ann', 100)
  await deposit(b, 'bob', 200)
  await withdraw(b, 'bob', 10)
  await untilPaidOut(a, 10)
  await cli(['token', 'create', 'billing', '--may', 'status', ...on(a)])

  // The restore point has the withdrawal of 30, but not the result of its payout.
  const payouts = Promise.withResolvers<void>()
  mayAnswerPayouts = payouts.promise
  await withdraw(a, 'bob', 30)
  await keyOf(30)
  server.sql(`select pg_create_restore_point('first')`)
  payouts.resolve()
  await deposit(a, 'ann', 1000)
  await withdraw(b, 'bob', 50)
  await send(b, 'lost', 'OpenAccount')
  await untilPaidOut(a, 90)
  const lostKeys = [await keyOf(1000), await keyOf(50)]
  await hasBalances(
    t,
    [a, b],
    { ann: 1100, bob: 110, lost: 0, 'paid-out': 90 },
    'a cache has what will be lost',
  )

  await restoreTo('first')
  const refused = ['send-command', 'bank_account', 'ann', 'DepositMoney', 'amount:=1', '--timeout', '1s']
  // Every attempt must fail. The client reports TIMEOUT instead if the node's answer is a second late.
  await eventually(
    async () => /UNAVAILABLE/.test(await cli([...refused, '--json', ...on(a)], 4)),
    'commands fail during the recovery',
  )
  server.sql('select pg_promote()')

  const halted =
    /the cluster is halted, because the database has lost entry \d+ of partition \d.*Keep the nodes' data directories.*glyn-node store adopt/
  for (const node of [a, b]) {
    await eventually(
      () => node.process.exitCode !== null && node.process.stderr?.closed === true,
      'the node exits',
    )
    t.equal(node.process.exitCode, 6, 'a running node exits with HISTORY_TRUNCATED')
    t.match(node.log(), halted, 'its log says what to do')
  }
  await t.rejects(start('empty'), { message: halted }, 'an empty node does not hide the loss')
  t.match(
    await cli(['store', 'status', ...store], 4),
    /^server +\d+\/2\nnodes +none is running\nstate +halted\n.*glyn-node store adopt$/ms,
    'store status names the new timeline, the halt and the next step',
  )
  t.match(
    await cli(['store', 'confirm-failover', ...store], 6),
    /cannot be confirmed/,
    'a loss is no failover',
  )

  await cli(['export', 'lost.ndjson', ...on(a)])
  t.match(
    readFileSync(join(workplace.folder, 'lost.ndjson'), 'utf8'),
    /deposit-1000/,
    'an old data directory keeps the lost events',
  )

  const callsBefore = keysOf(30).length
  t.match(
    await cli(['store', 'adopt', '--yes', ...store]),
    /empty data directory.*glyn-node resume/s,
    'store adopt names the next steps',
  )
  await t.rejects(
    start('a'),
    { message: /start the node with an empty data directory/ },
    'an old cache is refused',
  )
  const [c, d] = [await start('c'), await start('d')]
  await hasBalances(
    t,
    [c, d],
    { ann: 100, bob: 160, 'paid-out': 10 },
    'the balances are those of the restore point',
  )
  t.strictSame(JSON.parse(await cli(['token', 'list', '--json', ...on(c)])), [], 'the access tokens are gone')

  // These events get the sequence numbers of the lost ones.
  await deposit(c, 'ann', 7)
  await withdraw(d, 'bob', 5)
  await eventually(
    async () => /^payout +paused since the restore/m.test(await cli(['handlers', ...on(c)])),
    'the activity is paused',
  )
  t.same(
    [keysOf(30).length, keysOf(5).length, keysOf(7).length],
    [callsBefore, 0, 0],
    'neither the handler nor the activity makes a call',
  )

  await cli(['resume', ...on(c)])
  const receiptKey = await keyOf(7)
  await untilPaidOut(c, 45)
  t.ok(keysOf(30).length > callsBefore, 'the call whose result was lost is repeated')
  t.equal(new Set(keysOf(30)).size, 1, 'the repeated call has the same key')
  t.equal(
    new Set([...lostKeys, receiptKey, await keyOf(5)]).size,
    4,
    'no new event has the key of a lost one',
  )
  await deposit(d, 'ann', 100)
  await deposit(d, 'ann', 1000)
  const adopted = { ann: 1107, bob: 155, 'paid-out': 45 }
  await hasBalances(t, [c, d], adopted, 'a retry counts only if its command was lost')
  t.match(await cli(['store', 'status', ...store]), /^state +ok$/m, 'the database needs no operator')
  t.match(
    await cli(['forget', '--lost-keys', '--status', ...on(c)]),
    /no key is missing/,
    'the last check of the runbook passes',
  )

  // The second time, the nodes are stopped first, so no cache reveals the loss.
  server.sql(`select pg_create_restore_point('second')`)
  await deposit(c, 'bob', 2000)
  const lostKey = await keyOf(2000)
  await Promise.all([c.kill('SIGTERM'), d.kill('SIGTERM')])
  await restoreTo('second')
  server.sql('select pg_promote()')
  t.match(
    await cli(['store', 'status', ...store], 4),
    /^server +\d+\/3\n.*^state +unconfirmed$/ms,
    'the new timeline is noticed without a cache',
  )
  const early = await start('early')
  await hasBalances(t, [early], adopted, 'the balances are those of the second restore point')
  await deposit(early, 'bob', 3)
  await early.kill('SIGTERM')
  await cli(['store', 'adopt', '--yes', ...store])
  const e = await start('e')
  await cli(['resume', ...on(e)])
  t.not(await keyOf(3), lostKey, 'an event that was stored before the adoption has a new key too')
  await deposit(e, 'bob', 4)
  await hasBalances(t, [e], { ...adopted, bob: 162 }, 'both new commands count')
})
