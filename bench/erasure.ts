// Measures what erasure without erasure code costs a shop with five queries, two of which read personal fields. Every event
// has a subject. With `--against`, a node of each checkout gets the same history, and they take turns.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { DueRebuilds } from '../src/readers/query/host/due-rebuilds.ts'
import type { QuerySupervisor } from '../src/readers/query/host/query-supervisor.ts'
import type { QueryVersion } from '../src/readers/query/host/query-version.ts'
import { createManualClock } from '../test/mesh/manual-clock.ts'
import { executable } from '../test/support/executable.ts'
import { measure } from './measure.ts'
import { clientOf, startChildNode, usageOf } from './nodes.ts'
import { type Figure, inPercent, inSeconds, median, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const eventsPerCustomer = 20
const inFlight = 32
const erasuresPerDay = 100
const dayMs = 24 * 3600_000
const patient = { timeoutMs: 3_600_000 }

/** Each query counts and sums the events by one field. */
const fieldOf = { names: 'name', addresses: 'address', products: 'sku', days: 'day', customers: 'customer' }
const personalQueries = ['names', 'addresses'] as const

// Release 0.12.0 only warns of `personal`.
const customer = `export default {
  type: 'customer', emptyState: {}, subject: (_event, id) => id, apply: state => state,
  personal: { Ordered: { customer: 'keep', sku: 'keep', day: 'keep', cents: 'keep', name: () => 'Former customer', address: () => '' } },
  handle: (_state, { data: { customer, count } }) =>
    Array.from({ length: count }, (_, at) => ({ type: 'Ordered', data: {
      customer, sku: 'sku-' + at, day: at % 7, cents: 100, name: 'Name of ' + customer, address: customer + ', 12 Long Street, 10115 Berlin',
    } })),
}`

const queryOf = (name: string, field: string): string => `export default {
  name: '${name}', filter: { eventTypes: ['Ordered'] },
  init: db => void db.exec('create table if not exists sums (value primary key, cents integer)'),
  handle(_id, events, { db }) {
    const add = db.prepare('insert into sums values (?, ?) on conflict do update set cents = cents + excluded.cents')
    for (const { data } of events) add.run(data.${field}, data.cents)
  },
  answer: {
    total: db => db.prepare('select total(cents) from sums').pluck().get(),
    has: (db, { value }) => db.prepare('select 1 from sums where value = ?').get(value) !== undefined,
  },
}`

async function startShop(built: string, folder: string, settings: BenchSettings, cleanUp: CleanUp) {
  const config = join(folder, 'config')
  const files = new Map([['aggregates/customer.mjs', customer]])
  for (const [name, field] of Object.entries(fieldOf)) files.set(`queries/${name}.mjs`, queryOf(name, field))
  for (const [path, source] of files) {
    mkdirSync(dirname(join(config, path)), { recursive: true })
    writeFileSync(join(config, path), source)
  }
  const options = { config, partitions: 1, executable: join(built, 'bin/glyn-node.js') }
  const node = await startChildNode(folder, 'data', cleanUp, options)
  const client = clientOf(node, cleanUp)
  const customers = Math.ceil(settings.erasureEvents / eventsPerCustomer)
  let [events, next] = [0, 0]

  async function order(count: number): Promise<void> {
    const id = `c-${next++ % customers}`
    const outcome = await client.execute('customer', id, { type: 'Order', data: { customer: id, count } })
    if (outcome.type === 'rejected') throw new Error(`${id}: ${outcome.message}`)
    events += count
  }

  async function verify(): Promise<void> {
    for (const name of Object.keys(fieldOf)) {
      const total = await client.query(name, 'total', {}, { ...patient, after: 'now' })
      if (total !== 100 * events) throw new Error(`${name} has a total of ${total} for ${events} events`)
    }
  }

  const fill = async (): Promise<void> => {
    while (next < customers) await order(eventsPerCustomer)
  }
  await Promise.all(Array.from({ length: inFlight }, fill))
  await verify()

  return {
    async commandRate(): Promise<number> {
      const { warmUpMs, durationMs } = settings
      const { perSecond } = await measure({ inFlight, warmUpMs, durationMs, send: () => order(1) })
      await verify()
      return perSecond
    },
    async rebuild(name: string) {
      const [before, beganMs] = [await usageOf([node]), performance.now()]
      await client.queries.rebuild(name)
      while ((await client.queries.list()).some(({ building }) => building !== null)) await setTimeout(100)
      const seconds = (performance.now() - beganMs) / 1000
      const cpuSeconds = (await usageOf([node])).cpuSeconds - before.cpuSeconds
      await verify()
      return { seconds, cpuSeconds }
    },
    /** Checks that the person leaves exactly the two queries, and that every amount stays. */
    async forget(): Promise<number> {
      const hasName = () => client.query('names', 'has', { value: 'Name of c-0' })
      const beganMs = performance.now()
      const hadName = await hasName()
      const { readModels } = await client.forget('c-0', { until: 'due' })
      const due = readModels.map(({ query }) => query).sort()
      const { complete } = await client.forget('c-0', { timeoutMs: 600_000 })
      if (!hadName || !complete || (await hasName()) || due.join() !== personalQueries.toSorted().join())
        throw new Error(`the erasure went wrong: it rebuilt ${due.join(', ')}, and complete is ${complete}`)
      const seconds = (performance.now() - beganMs) / 1000
      await verify()
      return seconds
    },
  }
}

/** Runs the node's pacing on virtual time, for a query whose builds take this long and whom every erasure concerns. */
async function rebuildsPerDay(buildMs: number): Promise<number> {
  const days = 3
  const clock = createManualClock()
  const state = { rebuilds: 0, isBuilding: false, origin: {} }
  const rebuildFacts = { due: [] as string[], inputs: { events: 0, erased: 0 }, missedDeletions: 0 }
  // The pacing reads only these members of a version.
  const version = {
    reports: { rebuildFacts, parked: { failed: 0 } },
    identity: { file: 'query.mjs', declaration: null },
    completion: { hasTooManyParked: () => false },
    isOpen: () => true,
    status: () => ({ state: 'running' }),
  } as unknown as QuerySupervisor
  let lastErasureMs = 0
  const due: DueRebuilds = new DueRebuilds({
    clock,
    settings: { random: Math.random },
    warn(text) {
      throw new Error(text)
    },
    serving: () => ({ version, path: ':memory:', isSettled: () => !state.isBuilding }),
    isWithheld: () => false,
    compare: async () => false,
    onCompared() {},
    origin: () => state.origin,
    setOrigin: change => Object.assign(state.origin, change),
    rebuild() {
      const startedAtMs = clock.now()
      state.isBuilding = true
      state.rebuilds += 1
      clock.after(buildMs, () => {
        due.judge({ supervisor: version, startedAtMs } as QueryVersion)
        state.isBuilding = false
        if (lastErasureMs <= startedAtMs) rebuildFacts.due = []
      })
    },
  })
  for (let erasures = 0; erasures < days * erasuresPerDay; erasures += 1) {
    lastErasureMs = clock.now()
    rebuildFacts.due = ['erasure']
    due.notice(version)
    await clock.advance(dayMs / erasuresPerDay)
  }
  due.close()
  return state.rebuilds / days
}

type Shop = Awaited<ReturnType<typeof startShop>>
type Build = Awaited<ReturnType<Shop['rebuild']>>

await runPart(async (settings, cleanUp) => {
  const { otherPackage, samples, folder } = settings
  const own = await startShop(dirname(dirname(executable)), join(folder, 'own'), settings, cleanUp)
  const other =
    otherPackage === null
      ? undefined
      : await startShop(otherPackage, join(folder, 'other'), settings, cleanUp)
  const rows: Row[] = []

  /** The ratio is the median over pairs of adjacent turns. The side that goes first alternates. */
  async function compare(
    label: string,
    { unit, pairs, ...bounds }: Pick<Figure, 'required' | 'goal'> & { unit: typeof plain; pairs: number },
    takeTurn: (shop: Shop) => Promise<number>,
  ): Promise<void> {
    const ours: number[] = []
    const theirs: number[] = []
    for (let pair = 0; pair < pairs; pair += 1)
      for (const shop of pair % 2 === 0 ? [own, other] : [other, own])
        if (shop !== undefined) (shop === own ? ours : theirs).push(await takeTurn(shop))
    const middle = (values: readonly number[]): number => median(values, value => value)
    const compared = other && {
      'the other checkout': unit(middle(theirs)),
      ratio: { ...plain(middle(ours.map((value, pair) => value / (theirs[pair] as number)))), ...bounds },
    }
    rows.push(row('erasure', label, { 'this checkout': unit(middle(ours)), ...compared }))
  }

  const builds = { names: [] as Build[], addresses: [] as Build[] }
  const ofRebuild = { unit: inSeconds, pairs: samples, required: { max: 1.3 }, goal: { max: 1.1 } }
  for (const name of personalQueries)
    await compare(`rebuild of ${name}, which reads a personal field`, ofRebuild, async shop => {
      const build = await shop.rebuild(name)
      if (shop === own) builds[name].push(build)
      return build.seconds
    })
  const ofRate = { unit: plain, pairs: 2 * samples + 1, required: { min: 0.85 }, goal: { min: 1 } }
  await compare(`commands with a subject per second, ${inFlight} in flight`, ofRate, shop =>
    shop.commandRate(),
  )

  let [rebuilds, cpuSeconds] = [0, 0]
  for (const name of personalQueries) {
    const build = median(builds[name], ({ seconds }) => seconds)
    const count = await rebuildsPerDay(1000 * build.seconds)
    rebuilds += count
    cpuSeconds += count * build.cpuSeconds
  }
  const share = { ...inPercent(cpuSeconds / (dayMs / 1000)), required: { max: 3 }, goal: { max: 2 } }
  return [
    ...rows,
    row('erasure', `rebuilds per day at ${erasuresPerDay} erasures`, { 'this checkout': plain(rebuilds) }),
    row('erasure', 'their share of one core', { 'this checkout': share }),
    row('erasure', 'the first forget', { 'this checkout': inSeconds(await own.forget()) }),
  ]
})
