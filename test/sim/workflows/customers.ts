// The clients of the shop. They note when each command was acknowledged, and finally compare that with what the runs have seen.
import { pause } from '../../../src/time/waiting.ts'
import type { Cluster, Run } from '../regrouping/cluster.ts'
import { nameOf, reportEveryMs, secretPrefix, type Wait } from './application.ts'
import type { createProvider } from './provider.ts'

/** Repeats the call until it succeeds, also in the next cluster. */
export type CallAnyCluster = <Result>(action: (node) => Promise<Result>) => Promise<Result>

const runType = 'glyn.process.fulfil'

export function createCustomers({ world, dice, trace, violated }: Run, call: CallAnyCluster, counts) {
  const { clock } = world
  const startedMs = clock.wallTime()
  const acknowledgedMs = new Map<string, number>()
  /** A customer has the id of her order. */
  const placed: string[] = []
  const asked = new Set<string>()
  const forgotten = new Set<string>()
  /** A restore may have brought these runs back without their keys. They then count as ended. */
  const keyless = new Set<string>()
  let orders = 0

  async function send(order: string, type: string, data = {}): Promise<void> {
    counts.accepted += 1
    const id = `command-${counts.accepted}`
    const command = { type, data: type === 'Placed' ? data : { id } }
    await call(node => node.execute('order', order, command, { commandId: id }))
    trace.record(`${order} is ${type} by ${id}`)
    acknowledgedMs.set(id, clock.wallTime())
  }

  const place = (order: string, waitMs: number) => send(order, 'Placed', { name: nameOf(order), waitMs })

  /** The approvals arrive before their waits, during them, around their deadlines or after the end. */
  async function shop(tenant = dice.integer(0, 3)): Promise<void> {
    orders += 1
    const order = `t${tenant}/o${orders}`
    const waitMs = dice.pick([300, 1500, 4000])
    await place(order, waitMs)
    placed.push(order)
    const types = [
      ...Array(dice.pick([0, 1, 2, 2])).fill('Approved'),
      ...(dice.chance(0.2) ? ['Cancelled'] : []),
    ]
    for (const type of types) {
      await pause(clock, dice.pick([0, dice.between(0, 2 * waitMs)]))
      await send(order, type)
    }
  }

  /** Makes one attempt. The erasure continues when it times out. */
  async function forget(cluster: Cluster, customer: string): Promise<void> {
    asked.add(customer)
    const report = (await cluster.attempt(node => node.forget(customer, { timeoutMs: 2000 })))?.result
    trace.record(`forgetting ${customer} is ${report?.complete ? 'complete' : 'unfinished'}`)
    if (report?.unfinishedWork?.some(text => text.includes('is running'))) counts.heldErasures += 1
    if (report?.complete !== true) return
    forgotten.add(customer)
    for (const name of cluster.names) {
      const steps = await cluster.attempt(node => node.loadEvents(runType, customer), name)
      if (JSON.stringify(steps ?? []).includes(secretPrefix))
        violated(`12: ${name} can read the forgotten name in the run ${customer}`)
    }
  }

  function checkDisks({ names, layout }: Cluster): void {
    const range = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: Number.MAX_SAFE_INTEGER }
    for (const name of names)
      for (let partition = 1; partition <= layout.partitions; partition += 1) {
        const { events } = world.diskOf(name).store.readPartition(partition, range)
        const row = events.find(({ data }) => data.includes(secretPrefix))
        if (row !== undefined)
          violated(`12: ${name} stores a name in plain text in ${row.aggregateType}/${row.aggregateId}`)
      }
  }

  /** A cancellation is always the last event of its order, so each wait must get the oldest event that is left. */
  function checkWaits(order: string, waits: readonly Wait[], events): void {
    const left = events.filter(({ type }) => type === 'Approved' || type === 'Cancelled')
    for (const { got, deadlineMs } of waits) {
      const next = got === 'timeout' ? left[0] : left.shift()
      const isRight =
        got === 'timeout'
          ? next === undefined || acknowledgedMs.get(next.data.id) >= deadlineMs
          : got === (next?.type === 'Cancelled' ? 'cancel' : next?.data.id)
      if (!isRight) violated(`5: a wait of ${order} got ${got}, but the next event was ${next?.data.id}`)
      counts[{ timeout: 'timeouts', cancel: 'cancellations' }[got] ?? 'approvals'] += 1
    }
  }

  function checkReports(reports): void {
    const dates = reports.map(({ data }) => Date.parse(data.scheduledFor))
    if (!(dates[0] <= startedMs + 2 * reportEveryMs)) violated('14: the first occurrences are missing')
    const wrong = reports.find((_, at) => dates[at] !== dates[0] + at * reportEveryMs)
    if (wrong !== undefined)
      violated(`14: the report before ${wrong.data.scheduledFor} is missing or repeated`)
  }

  /** Returns the stored orders with the commands of their runs. A restore has lost the others. */
  async function readBooks(cluster: Cluster) {
    const options = { from: 'start', until: 'now', filter: { aggregateTypes: ['order', 'ledger'] } }
    const all = await cluster.call(node => Array.fromAsync(node.subscribe(options)))
    counts.committed = all.length
    const byId = Map.groupBy(all, ({ aggregate }) => aggregate.id)
    const stored = [...byId].flatMap(([order, events]) => {
      const entries = events.filter(({ aggregate }) => aggregate.type === 'ledger')
      return events.some(({ type }) => type === 'Placed') ? [{ order, events, entries }] : []
    })
    return { stored, reports: byId.get('reports') ?? [] }
  }

  return {
    asked,
    forgotten,
    placed,
    send,
    place,
    shop,
    forget,
    checkDisks,
    rewind(): void {
      for (const customer of asked) keyless.add(customer)
    },
    async findUnfinished(cluster: Cluster): Promise<string | undefined> {
      await Promise.all([...asked.difference(forgotten)].map(customer => forget(cluster, customer)))
      const { stored, reports } = await readBooks(cluster)
      const open = stored.find(({ order, entries }) => entries.length < 2 && !keyless.has(order))
      if (open !== undefined) return `${asked.has(open.order) ? 12 : 8}: the run ${open.order} never finishes`
      if (forgotten.size < asked.size) return `12: ${[...asked.difference(forgotten)]} is never forgotten`
      if (!(Date.parse(reports.at(-1)?.data.scheduledFor) > clock.wallTime() - 2 * reportEveryMs))
        return '14: the schedule does not catch up'
      for (const { order } of stored) {
        const steps = await cluster.call(node => node.loadEvents(runType, order))
        if (steps.some(({ type }) => type === 'Reacted')) return `the run ${order} outlasts its keepFor`
      }
      return undefined
    },
    async checkBooks(cluster: Cluster, provider: ReturnType<typeof createProvider>): Promise<void> {
      const { stored, reports } = await readBooks(cluster)
      checkReports(reports)
      for (const { order, events, entries } of stored) {
        const [opened, closed] = entries
        if (entries.some(({ type }, at) => type !== ['Opened', 'Closed'][at]))
          violated(`4: the commands of ${order} are ${entries.map(({ type }) => type)}`)
        if (closed === undefined) continue
        if (closed.data.quote !== opened.data.quote) violated(`1: two quotes of ${order} have counted`)
        provider.checkQuote(order, closed.data.quote)
        checkWaits(order, closed.data.waits, events)
        const isCancelled = closed.data.waits.at(-1).got === 'cancel'
        if (!isCancelled && !(provider.hasAnswered(order, 'label') && provider.hasAnswered(order, 'pay')))
          violated(`1: ${order} has finished without calling all its steps`)
      }
    },
  }
}
