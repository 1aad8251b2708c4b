// The defaults that the part `aged-defaults` tries on the shop. Each trial leaves its releases and its data to the next.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { FailureList } from '../../src/api/readers/failures-api.ts'
import type { Client } from '../../src/client/connect.ts'
import { eventually } from '../nodes.ts'
import { shopFile } from './shop-node.ts'
import { commandsOfStep, perStep, type ShopCommand } from './workload.ts'

export interface RunningShop {
  readonly client: Client
  readonly dataDirectory: string
  /** The size of the seeded history. */
  readonly steps: number
  failures(): Promise<FailureList>
  runCli(...args: readonly string[]): Promise<unknown>
  /** Restarts the node with these files, in addition to those of earlier calls. */
  deploy(files: Readonly<Record<string, string>>): Promise<void>
}

/** Throws on a wrong result. It resolves with a check of what must stay true, also after a restore. */
type Trial = (shop: RunningShop) => Promise<() => Promise<void>>

export const patient = { timeoutMs: 300_000 }
const ownWrites = 200

export function edit(source: string, find: string, replacement: string): string {
  assert(source.includes(find), `the file no longer contains ${find}`)
  return source.replace(find, replacement)
}

function seeded(command: string, index = 0) {
  const found = commandsOfStep(0).filter(one => one.command === command)[index]
  assert(found, `the history has no ${command} number ${index}`)
  return found as ShopCommand & { readonly data: { readonly email: string } }
}

const repeat = ({ client }: RunningShop, { type, id, command, commandId, data }: ShopCommand) =>
  client.execute(type, id, { type: command, data }, { ...patient, commandId })

/** Resolves with `accepted`, or with the code of the rejection. */
async function send({ client }: RunningShop, aggregate: string, command: string, data: object) {
  const [type = '', id = ''] = aggregate.split('/')
  const outcome = await client.execute(type, id, { type: command, data }, patient)
  return outcome.type === 'accepted' ? outcome.type : outcome.code
}

const register = (shop: RunningShop, id: string, email: string): Promise<string> =>
  send(shop, `customer/${id}`, 'Register', { email, city: 'Bern' })

const rowOf = async ({ client }: RunningShop, query: string, id: string) =>
  (await client.query(query, 'get', { id }, patient)) as Record<string, unknown>

const filesWith = ({ dataDirectory }: RunningShop, text: string): string[] =>
  readdirSync(dataDirectory, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter(path => readFileSync(path).includes(text))

/** Checks that the customer has left the state and the read model, and that another one has stayed. */
async function assertErased(shop: RunningShop, id: string, email: string): Promise<void> {
  const { state } = await shop.client.loadAggregate('customer', id, patient)
  assert(!JSON.stringify(state).includes(email), `customer/${id} still has its address`)
  assert.deepEqual(await rowOf(shop, 'customers', id), {})
  await assert.rejects(send(shop, `customer/${id}`, 'Move', { city: 'Chur' }), { code: 'SUBJECT_FORGOTTEN' })
  const other = seeded('Register')
  assert.equal((await rowOf(shop, 'customers', other.id))['email'], other.data.email)
}

async function forget({ client }: RunningShop, id: string): Promise<void> {
  const { complete, readModels } = await client.forget(`customer-${id}`, { timeoutMs: 60_000 })
  assert(complete, `the erasure is unfinished: ${JSON.stringify(readModels)}`)
}

/** The node pauses between its own rebuilds, and starts none that would lose events without stand-ins. An operator need not wait. */
async function forgetAndRebuild(shop: RunningShop, id: string): Promise<void> {
  const { readModels } = await shop.client.forget(`customer-${id}`, { until: 'due' })
  if (readModels.length > 0) await shop.runCli('queries', 'rebuild', 'customers')
  await forget(shop, id)
}

const failingHandler = `import { defineHandler } from 'glyn-node'
export default defineHandler({
  name: 'welcome',
  filter: { aggregateTypes: ['customer'], eventTypes: ['Registered'] },
  onError: 'park',
  attempts: 1,
  handle({ aggregate, data }) {
    if (aggregate.id === 'ann') throw new Error('there is no mailbox ' + data.email)
  },
})`

const processWithPersonalData = `import { defineProcess, end } from 'glyn-node'
export default defineProcess({
  name: 'onboarding',
  filter: { aggregateTypes: ['customer'], eventTypes: ['Registered'] },
  correlate: event => event.aggregate.id,
  emptyState: { email: '' },
  react: (_, { aggregate, data }) => (aggregate.id === 'dora' ? { state: { email: data.email }, do: [] } : [end()]),
})`

export const trials: Readonly<Record<string, Trial>> = {
  async 'repeated command ids'(shop) {
    const note = { type: 'order', id: 'repeated', command: 'Note', commandId: 'note', data: { text: 'a' } }
    assert.partialDeepStrictEqual(await repeat(shop, note), { sequence: 1, replayed: false })
    return async () => {
      assert.partialDeepStrictEqual(await repeat(shop, seeded('Place')), { sequence: 1, replayed: true })
      assert.partialDeepStrictEqual(await repeat(shop, note), { sequence: 1, replayed: true })
      await assert.rejects(repeat(shop, { ...note, data: { text: 'b' } }), { code: 'COMMAND_ID_REUSED' })
    }
  },

  async 'own writes'(shop) {
    for (let count = 1; count <= ownWrites; count += 1) {
      await send(shop, `order/own-${count}`, 'Place', { sku: 'own' })
      assert.deepEqual(await rowOf(shop, 'sales', 'own'), { n: count })
    }
    return async () => assert.deepEqual(await rowOf(shop, 'sales', 'own'), { n: ownWrites })
  },

  async 'unique values'(shop) {
    assert.equal(await register(shop, 'bob', 'bob@example.org'), 'accepted')
    return async () => {
      for (const email of [seeded('Register').data.email, 'bob@example.org'])
        assert.equal(await register(shop, 'latecomer', email), 'claimed')
    }
  },

  async 'an edited query'(shop) {
    await shop.deploy({ 'queries/sales.ts': edit(shopFile('queries/sales.ts'), "'Placed', ", "$&'Paid', ") })
    await eventually('the rebuild', async () =>
      (await rowOf(shop, 'sales', 'Paid'))['n'] === 0 ? 'the old version answers' : null,
    )
    return async () => {
      const n = shop.steps * (perStep.orders - perStep.openOrders)
      for (const id of ['Paid', 'Confirmed']) assert.deepEqual(await rowOf(shop, 'sales', id), { n })
    }
  },

  async 'a release that misreads events'(shop) {
    const path = 'aggregates/ledger.ts'
    const before = await shop.client.loadAggregate('ledger', 'main', patient)
    const inCents = edit(shopFile(path), "['Booked']", '{ Booked: z.object({ cents: z.number() }) }')
    await shop.deploy({ [path]: `import { z } from 'glyn-node/zod'\n${inCents}` })
    await assert.rejects(send(shop, 'ledger/main', 'Book', { cents: 1 }), { code: 'AGGREGATE_QUARANTINED' })
    assert.match((await shop.client.status()).problems.join('\n'), /ledger is refused.*cents is missing/)
    await shop.deploy({ [path]: shopFile(path) })
    return async () => {
      const { sequence, state } = await shop.client.loadAggregate('ledger', 'main', patient)
      assert.deepEqual({ sequence, state }, { sequence: shop.steps * perStep.bookings, state: before.state })
    }
  },

  async 'failing reactions'(shop) {
    await shop.deploy({
      'handlers/welcome.ts': failingHandler,
      'processes/onboarding.ts': processWithPersonalData,
    })
    for (const id of ['ann', 'dora']) assert.equal(await register(shop, id, `${id}@example.org`), 'accepted')
    return () =>
      eventually('two parked events', async () => {
        const { owners } = await shop.failures()
        const found = owners
          .flatMap(({ name, failures }) => failures.map(one => `${name} ${one.state} ${one.aggregate.id}`))
          .sort()
          .join(', ')
        return found === 'onboarding failed dora, welcome failed ann' ? null : found
      })
  },

  async 'forgetting a new customer'(shop) {
    const email = 'ann@example.org'
    assert.equal((await rowOf(shop, 'customers', 'ann'))['email'], email)
    await forget(shop, 'ann')
    assert.deepEqual(filesWith(shop, email), [])
    return async () => {
      await assertErased(shop, 'ann', email)
      assert(!JSON.stringify(await shop.failures()).includes(email))
    }
  },

  async 'forgetting a seeded customer'(shop) {
    const { id, data } = seeded('Register', 1)
    await forgetAndRebuild(shop, id)
    assert.equal(await register(shop, 'heir', data.email), 'accepted')
    return () => assertErased(shop, id, data.email)
  },

  async 'forgetting a seeded customer who has moved since'(shop) {
    const { id, data } = seeded('Register', 2)
    const city = 'A city that only this customer lives in'
    await send(shop, `customer/${id}`, 'Move', { city })
    assert.equal((await rowOf(shop, 'customers', id))['city'], city)
    await forgetAndRebuild(shop, id)
    assert.deepEqual([...filesWith(shop, data.email), ...filesWith(shop, city)], [])
    return () => assertErased(shop, id, data.email)
  },
}
