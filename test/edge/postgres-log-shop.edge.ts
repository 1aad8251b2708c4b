// examples/shop, unchanged, on three nodes whose log is in PostgreSQL. Customers buy tickets during every fault, and in
// the end the shop, its read models, the payment provider and the database must agree on every order.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { createMockProvider } from '../../examples/shop/provider/mock-provider.ts'
import { type ControlClient, createControlClient } from '../../src/client/control-client.ts'
import { isGlynError } from '../../src/core/errors.ts'
import { askInWords, createWorkplace, eventually, type RealNode, repository } from '../e2e/real-node.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(900_000)
const cents = 2500
const customers = 6

const primary = await startPostgres()
const standby = await startPostgres({ standbyOf: primary })
primary.sql(`create role shop login; grant create on database postgres to shop;
  alter system set synchronous_standby_names = '*'; select pg_reload_conf()`)
await eventually(
  async () => primary.sql('select sync_state from pg_stat_replication') === 'sync',
  'the standby is synchronous',
)
// The checkpointer publishes the setting to the other sessions.
primary.sql('checkpoint')

const provider = createMockProvider({ sleep, notify() {} })
const providerServer = createServer((request, response) => {
  json(request)
    .then(body => provider.post(request.url ?? '', body as object))
    .then(
      ({ status, body }) => response.writeHead(status).end(JSON.stringify(body)),
      // The node was killed during its request.
      () => response.destroy(),
    )
}).listen(0, '127.0.0.1')
await once(providerServer, 'listening')
process.env['PROVIDER_URL'] = `http://127.0.0.1:${(providerServer.address() as AddressInfo).port}`

const place = createWorkplace()
const clients = new Map<RealNode, ControlClient>()
/** The nodes to which customers send their calls. */
const serving = new Set<RealNode>()
let isOver = false
t.teardown(async () => {
  isOver = true
  await place.close()
  await Promise.all([...clients.values()].map(client => client.close()))
  providerServer.close().closeAllConnections()
  await Promise.all([primary.stop(), standby.stop()])
})

const secretFile = join(place.folder, 'swarm.key')
await askInWords(['keygen', secretFile])
const flags = [
  ...['--store', `postgres://shop@127.0.0.1:${primary.port},127.0.0.1:${standby.port}/postgres`],
  ...['--config', join(repository, 'examples/shop/config'), '--secret-file', secretFile, '--partitions', '8'],
]

const startNodes = (...names: string[]): Promise<RealNode[]> =>
  Promise.all(
    names.map(async name => {
      const node = await place.start(name, flags)
      clients.set(node, createControlClient({ socketPath: node.ready.control }))
      serving.add(node)
      return node
    }),
  )

async function loseWithDisks(...nodes: RealNode[]): Promise<void> {
  for (const node of nodes) serving.delete(node)
  await Promise.all(nodes.map(node => node.kill('SIGKILL')))
  for (const node of nodes) rmSync(node.dataDir, { recursive: true, maxRetries: 10 })
}

let turn = 0
/** Tries the nodes in turn, as a client behind a load balancer does. Only retryable errors are allowed. */
async function onAnyNode<Result>(call: (client: ControlClient, isRetry: boolean) => Promise<Result>) {
  for (let isRetry = false; !isOver; isRetry = true) {
    const node = [...serving][turn++ % serving.size]
    try {
      if (node !== undefined) return await call(clients.get(node) as ControlClient, isRetry)
    } catch (error) {
      if (node !== undefined && serving.has(node) && !(isGlynError(error) && error.retryable)) throw error
    }
    await sleep(50)
  }
  throw new Error('the test has ended')
}

const timeoutMs = 5000
function execute(type: string, id: string, command: string, data: object = {}) {
  const commandId = randomUUID()
  return onAnyNode((client, retry) =>
    client.execute(type, id, { type: command, data }, { commandId, retry, timeoutMs }),
  )
}
const statusOf = async (id: string): Promise<string> =>
  (await onAnyNode(client => client.loadAggregate('order', id, { timeoutMs }))).state.status

/** The seat of each order whose hold was acknowledged. */
const held = new Map<string, string>()
let payments = 0
let paid = 0
let orders = 0
let isSelling = true

/** Two consecutive orders want the same seat. */
async function buyTickets(): Promise<void> {
  while (isSelling) {
    const [id, seat] = [`o-${orders}`, `S${Math.floor(orders / 2)}`]
    orders += 1
    const hold = await execute('order', id, 'HoldSeats', {
      show: 'hamlet',
      customer: 'ann',
      seats: [seat],
      cents,
    })
    if (hold.type === 'rejected' && hold.code === 'claimed') continue
    if (hold.type === 'rejected') throw new Error(`${id}: the hold was rejected with ${hold.code}`)
    held.set(id, seat)
    // The shop gives up a payment after a minute, and the customer then pays again.
    for (let status = 'held'; status !== 'paid'; status = await statusOf(id)) {
      if (status === 'none') throw new Error(`${id}: an acknowledged hold is lost`)
      if (status === 'held') {
        const payment = await execute('order', id, 'Pay', { card: 'ok' })
        if (payment.type === 'rejected')
          throw new Error(`${id}: the payment was rejected with ${payment.code}`)
        payments += 1
      }
      await sleep(100)
    }
    paid += 1
  }
}

const leaders = (): string[] =>
  primary.sql('select leader from glyn.partitions where partition > 0').split('\n')
const leads = (node: RealNode): number => leaders().filter(id => id.startsWith(node.ready.peerId)).length

t.test('the shop keeps exact ledgers through every fault', async t => {
  const nodes = await startNodes('a', 'b', 'c')
  t.equal(
    new Set(nodes.map(node => node.ready.clusterId)).size,
    1,
    'one command, run three times, forms one cluster',
  )
  const seats = Array.from({ length: 1000 }, (_, number) => `S${number}`)
  t.match(await execute('show', 'hamlet', 'ScheduleShow', { title: 'Hamlet', seats, cents }), {
    type: 'accepted',
  })
  const selling = Promise.all(Array.from({ length: customers }, buyTickets))
  /** More orders than there are customers include some that began after the fault. */
  async function sellsOn(when: string): Promise<void> {
    const goal = paid + 3 * customers
    await Promise.race([selling, eventually(async () => paid >= goal, `tickets are sold ${when}`, 180_000)])
    t.pass(`tickets are sold ${when}`)
  }
  await sellsOn('on three nodes')
  await eventually(async () => nodes.filter(leads).length > 1, 'the leaders are spread')

  const [frozen, ...others] = nodes.toSorted((one, other) => leads(other) - leads(one)) as RealNode[]
  serving.delete(frozen)
  frozen.process.kill('SIGSTOP')
  await eventually(async () => leads(frozen) === 0, 'the frozen leader is replaced')
  await sellsOn('while a leader is frozen')
  frozen.process.kill('SIGCONT')
  serving.add(frozen)
  await sellsOn('after it has woken up')

  await loseWithDisks(...others)
  await sellsOn('by one node, after the loss of two')

  await loseWithDisks(frozen)
  const fresh = await startNodes('d', 'e', 'f')
  t.same(new Set(fresh.map(node => node.ready.clusterId)), new Set([frozen.ready.clusterId]))
  await sellsOn('after the loss of all disks')

  await primary.kill()
  standby.sql('select pg_promote()')
  await sellsOn('after the promotion of the standby')
  isSelling = false
  await selling
  t.comment(`${orders} orders, of which ${paid} were paid`)

  const ids = [...held.keys()].sort()
  t.equal(new Set(held.values()).size, held.size, 'no seat was sold twice')
  const charged = [...provider.charges.keys()].map(reference => reference.split('/')[0]).sort()
  t.same(charged, ids, 'each order was charged once')
  const ask = (node: RealNode, ...question: [string, string, object]) =>
    onAnyNode(async () => {
      const client = clients.get(node) as ControlClient
      return await client.query(...question, { after: await client.heads(), timeoutMs })
    })
  const soldSeats = new Set(held.values())
  for (const node of fresh) {
    const tickets = await ask(node, 'tickets', 'ofCustomer', { customer: 'ann' })
    t.same(
      tickets.map(({ id, seats, status }) => `${id} ${seats} ${status}`).sort(),
      ids.map(id => `${id} ${held.get(id)} paid`).sort(),
      'a node lists exactly the acknowledged orders',
    )
    t.same(
      (await ask(node, 'seats', 'map', { show: 'hamlet' })).seats,
      seats.map(seat => ({ seat, status: soldSeats.has(seat) ? 'sold' : 'free' })),
    )
  }
  const [earlySeat] = held.values()
  t.match(
    await execute('order', 'late', 'HoldSeats', {
      show: 'hamlet',
      customer: 'bob',
      seats: [earlySeat],
      cents,
    }),
    { type: 'rejected', code: 'claimed' },
    'a seat that was sold before all faults is still taken',
  )

  await execute('show', 'hamlet', 'CancelShow')
  const events = (type: string): string =>
    standby.sql(`select count(*), count(distinct aggregate_id) from glyn.history where type = '${type}'`)
  await eventually(async () => events('Refunded').endsWith(`|${held.size}`), 'every order is refunded')
  t.same(
    provider.refunds,
    new Set([...provider.charges.values()].map(({ id }) => id)),
    'each charge was refunded',
  )
  for (const type of ['SeatsHeld', 'PaymentRecorded', 'RefundRequested', 'Refunded'])
    t.equal(events(type), `${held.size}|${held.size}`, `the database has one ${type} for each order`)
  t.equal(events('PaymentRequested'), `${payments}|${held.size}`, 'and each acknowledged payment once')
})
