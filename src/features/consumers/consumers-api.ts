// Implements `node.consumers`. Any node serves a pull by fetching events from the leader of a partition that has some.
// The list of consumers is an aggregate that every node can read.
import { checkPositive } from '../../api/check-arguments.ts'
import type { ConsumerStatus, ConsumersApi, NewConsumer, PulledEvents } from '../../api/consumers-api.ts'
import type { NodeApi, ReadOptions } from '../../api/node-api.ts'
import { timeoutMsMax } from '../../api/operation.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { checkEventFilter, type EventFilter } from '../../core/event-filter.ts'
import { noOrder } from '../../core/event-order.ts'
import { formatToken, parseToken } from '../../core/token.ts'
import { newestError } from '../../plugin/error-text.ts'
import { isTime, readingsThrough, type StoredConsumer } from '../../readers/consumer/consumer.ts'
import type { ConsumerReport } from '../../readers/consumer/consumer-host.ts'
import type { PullOptions, Settlement } from '../../readers/consumer/consumer-partition.ts'
import { checkReactionName } from '../../readers/reactions/check-options.ts'
import { canPark } from '../../readers/reactions/reaction.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import { checkMoment } from '../../time/moment.ts'
import { createParkedEventsApi } from '../dead-letters/parked-events-api.ts'
import { checkTokenOrder } from '../ordering/ordered-pages.ts'
import { type Answer, type ConsumerLeaders, noLeader } from './consumer-leaders.ts'
import type { ConsumerList, ConsumerListInit } from './consumer-list.ts'

const callTimeoutMs = 10_000
const defaults = { max: 100, leaseMs: 30_000, maxAttempts: 10 } as const
const bounds = { max: 1000, leaseMs: 3_600_000, maxAttempts: 1_000_000 } as const
const answerMsMin = 500

interface ConsumersInit extends Omit<ConsumerListInit, 'isShared' | 'store' | 'aggregates'> {
  readonly list: ConsumerList
  readonly leaders: ConsumerLeaders
  readonly heads: NodeApi['heads']
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}

export function createConsumersApi(init: ConsumersInit): ConsumersApi {
  const { clock, log, parts, partitions, closed, list, leaders } = init

  async function pull(
    name: string,
    { max, leaseMs, timeoutMs, signal }: PullOptions & { timeoutMs: number; signal: AbortSignal | undefined },
  ): Promise<PulledEvents> {
    await list.find(name)
    const untilMs = clock.now() + timeoutMs
    for (;;) {
      let failure: unknown
      let hasAnswer = false
      for (const peerId of leaders.peers()) {
        signal?.throwIfAborted()
        if (closed.aborted) throw new GlynError('SHUTTING_DOWN', 'this node is stopping')
        try {
          // This exceeds the caller's timeout only if that timeout is very short.
          const askMs = Math.min(callTimeoutMs, Math.max(answerMsMin, untilMs - clock.now()))
          const pulled = await leaders.ask(peerId, 'pull', {
            given: { name, max, leaseMs },
            timeoutMs: askMs,
          })
          hasAnswer = true
          if (pulled === null) continue
          const { lease, attempt, rows } = pulled
          if (signal?.aborted !== true) return { lease, leaseMs, attempt, events: rows.map(toExactEnvelope) }
          // The caller has gone, so release the lease.
          await settle(name, lease, { settlement: { type: 'nack' } })
        } catch (error) {
          if (hasCode(error, 'ENTITY_NOT_FOUND') || signal?.aborted === true) throw error
          failure = error
          log.debug({ consumer: name, peerId, error: String(error) }, 'consumers: a leader was asked in vain')
        }
      }
      const leftMs = untilMs - clock.now()
      if (leftMs <= 0) {
        if (hasAnswer) return { lease: null, leaseMs: 0, attempt: 1, events: [] }
        throw noLeader(`consumer ${name}`, failure)
      }
      await leaders.waitForAny(name, leftMs, signal)
    }
  }

  async function settle(
    name: string,
    lease: string,
    { settlement, timeoutMs, signal }: ReadOptions & { readonly settlement: Settlement },
  ): Promise<void> {
    const partition = Number(/^(\d{1,6})\.\d+\.\d+\.\d+$/.exec(String(lease))?.[1])
    if (!(partition >= 1 && partition <= partitions))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `lease is ${JSON.stringify(lease) ?? 'missing'}; allowed: what came with the events`,
      )
    const given = { name, partition, lease, settlement }
    await parts.router.route({
      partition,
      timeoutMs: checkPositive('timeoutMs', timeoutMs ?? callTimeoutMs),
      signal,
      here: () => leaders.here.settle(given),
      there: (peerId, attempt) => leaders.ask(peerId, 'settle', { given, timeoutMs: attempt.timeoutMs }),
    })
  }

  async function reports(timeoutMs: number): Promise<readonly ConsumerStatus[]> {
    const { byName } = await list.known()
    const all = Object.values(byName)
    if (all.length === 0) return []
    const found = await Promise.all(
      leaders.peers().map(peerId =>
        leaders.ask(peerId, 'report', { given: {}, timeoutMs }).catch((error: unknown): Answer<'report'> => {
          log.debug({ peerId, error: String(error) }, 'consumers: a leader does not say how far they are')
          return {}
        }),
      ),
    )
    // Asking for the order's name would start a new order after a restore has ended the old one.
    const isOrdered = all.some(one => one.order !== undefined) && parts.state().settings?.cuts !== undefined
    const order = isOrdered ? await parts.order?.name() : ''
    return all
      .map(consumer =>
        toStatus(
          consumer,
          found.flatMap(reports => reports[consumer.name] ?? []).filter(one => one.partitions.length > 0),
          { partitions: parts.dataPartitions(), order: consumer.order === undefined ? '' : (order ?? '') },
        ),
      )
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async function statusOf(name: string): Promise<ConsumerStatus> {
    await list.find(name)
    const found = (await reports(callTimeoutMs)).find(status => status.name === name)
    if (found === undefined) throw new GlynError('ENTITY_NOT_FOUND', `consumer ${name} was removed meanwhile`)
    return found
  }

  /** Rejects a backfill while earlier releases are running, because they would redeliver processed events. */
  function checkBackfill(name: string, change: { readonly from: unknown; readonly filter: unknown }): void {
    if (change.from !== undefined || change.filter === undefined)
      throw invalid('backfill', true, 'only with a filter, and without from')
    if (!canPark({ level: () => parts.state().level }))
      throw new GlynError(
        'UNAVAILABLE',
        `consumer ${name}: backfill has to wait until all members run 0.4.0, and the level of the cluster has risen`,
      )
  }

  /** Rejects a reset during a backfill, because continuing from that position would redeliver processed events. */
  function checkBackfillDone(
    { name, readings = [], ...known }: Omit<StoredConsumer, 'maxAttempts'>,
    position: string,
  ): void {
    const positions = parseToken(position)
    const through = known.backfill === undefined ? '' : (readings.at(-1)?.through ?? '')
    if ([...parseToken(through)].some(([partition, index]) => (positions.get(partition) ?? 0) < index))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `consumer ${name} is still getting what it has missed: let it come to the end of that first, or say with from where it begins`,
      )
  }

  /**
   * Returns the position from which a consumer continues with a new filter. Such a reset would discard parked events.
   */
  async function currentTokenOf(name: string): Promise<string> {
    const { token, parked, unknown } = await statusOf(name)
    if (parked > 0)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `consumer ${name} has parked ${parked === 1 ? 'an event' : `${parked} events`}, and would forget that: retry or drop it first`,
      )
    if (token !== undefined) return token
    const where = unknown.length === 0 ? 'a node runs an earlier release' : `partition ${unknown.join(', ')}`
    throw new GlynError('UNAVAILABLE', `consumer ${name}: nobody says how far it is: ${where}`)
  }

  /** Enables the global order. Throws if it is unavailable, or while a member does not support it. */
  async function checkOrder({ order, from }: WantedConsumer): Promise<void> {
    if (order === undefined) return
    if (parts.order === undefined) throw new GlynError('INVALID_ARGUMENT', noOrder)
    checkTokenOrder(from, await parts.order.name())
  }

  async function store(
    name: string,
    { from, filter, maxAttempts, order, ...before }: WantedConsumer & ReadHistory,
    { replaces, ...options }: ReadOptions & { readonly replaces: boolean },
  ): Promise<void> {
    const isToken = from !== 'start' && from !== 'now' && !isTime(from)
    const start = from === 'now' ? await init.heads(options) : isToken ? from : ''
    const created = new Date(clock.wallTime()).toISOString()
    const inOrder = order === undefined ? {} : { order }
    const consumer = { name, from, start, filter, ...inOrder, maxAttempts, created, ...before }
    await list.change({ type: 'Create', data: { consumer, replaces } }, options)
  }

  return {
    async list({ timeoutMs = callTimeoutMs } = {}) {
      return await reports(checkPositive('timeoutMs', timeoutMs))
    },
    async create(name, given = {}, options = {}) {
      checkReactionName('consumer', name)
      const wanted = checkNew(given, { partitions, nowMs: clock.wallTime() })
      const known = (await list.load(options)).byName
      // Clients create their consumer at every start, even after a restore has ended the order of its start position.
      if (!Object.hasOwn(known, name)) {
        await checkOrder(wanted)
        await store(name, wanted, { ...options, replaces: false })
      }
      // Another client may have created the consumer first.
      const differing = differenceOf(await list.find(name), wanted)
      if (differing === null) return await statusOf(name)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `consumer ${name} exists with ${differing}: it keeps what it was created with. Take another name, or remove it first`,
      )
    },
    async reset(name, change, options = {}) {
      const { from, filter, backfill } = Object(change) as typeof change
      if (from === undefined && filter === undefined)
        throw invalid('from', undefined, `${allowedFrom}; or only a filter, to go on where it is`)
      const { maxAttempts, ...known } = await list.find(name)
      const position = from ?? (await currentTokenOf(name))
      if (backfill !== undefined && known.order !== undefined)
        throw invalid(
          'backfill',
          backfill,
          'only without an order: earlier events would come after later ones',
        )
      if (backfill !== undefined) checkBackfill(name, { from, filter })
      if (from === undefined) checkBackfillDone(known, position)
      const begin = backfill === undefined ? position : 'start'
      const inOrder = known.order === undefined ? {} : { order: known.order }
      const wanted = { from: begin, filter: filter ?? known.filter, ...inOrder, maxAttempts }
      const checked = checkNew(wanted, { partitions, nowMs: clock.wallTime() })
      await checkOrder(checked)
      const before: ReadHistory = {
        ...(from === undefined ? { readings: readingsThrough(known, position) } : {}),
        ...(backfill === undefined ? {} : { backfill }),
      }
      await store(name, { ...checked, ...before }, { ...options, replaces: true })
      return await statusOf(name)
    },
    async remove(name, options = {}) {
      await list.find(name)
      await list.change({ type: 'Remove', data: { name } }, options)
    },
    async pull(
      name,
      { max = defaults.max, leaseMs = defaults.leaseMs, timeoutMs = callTimeoutMs, signal } = {},
    ) {
      return await pull(name, {
        max: checkBound('max', max),
        leaseMs: checkBound('leaseMs', leaseMs),
        timeoutMs: Math.min(timeoutMsMax, checkPositive('timeoutMs', timeoutMs)),
        signal,
      })
    },
    ack: (name, lease, { through, ...options } = {}) =>
      settle(name, lease, { ...options, settlement: { type: 'ack', through } }),
    nack: (name, lease, { event, error, ...options } = {}) =>
      settle(name, lease, { ...options, settlement: { type: 'nack', event, error } }),
    async extend(name, lease, { leaseMs = defaults.leaseMs, ...options } = {}) {
      const settlement = { type: 'extend', leaseMs: checkBound('leaseMs', leaseMs) } as const
      await settle(name, lease, { ...options, settlement })
    },
    ...createParkedEventsApi(leaders),
  }
}

type WantedConsumer = Required<Omit<NewConsumer, 'order'>> & Pick<NewConsumer, 'order'>
type ReadHistory = Pick<StoredConsumer, 'readings' | 'backfill'>

// Input validation.

const allowedFrom = 'start, now, a token, or a time as 2026-12-24T18:00:00Z'

const invalid = (field: string, found: unknown, allowed: string): GlynError =>
  new GlynError(
    'INVALID_ARGUMENT',
    `consumer: ${field} is ${found === undefined ? 'missing' : JSON.stringify(found)}; allowed: ${allowed}`,
  )

function checkNew(
  given: NewConsumer,
  { partitions, nowMs }: { readonly partitions: number; readonly nowMs: number },
): WantedConsumer {
  if (typeof given !== 'object' || given === null)
    throw invalid('the definition', given, 'an object { from?, filter?, order?, maxAttempts? }')
  const { from = 'now', filter = {}, order, maxAttempts = defaults.maxAttempts, ...others } = given
  const [unknown] = Object.keys(others)
  if (unknown !== undefined)
    throw invalid(unknown, (others as Record<string, unknown>)[unknown], 'from, filter, order, maxAttempts')
  if (typeof from !== 'string' || from === '') throw invalid('from', from, allowedFrom)
  if (isTime(from)) {
    if (checkMoment('consumer: from', from, allowedFrom) > nowMs)
      throw invalid('from', from, `${allowedFrom}, and no time that is to come`)
  } else if (from !== 'start' && from !== 'now') checkToken(from, partitions)
  const { aggregateTypes: _, eventTypes: __, ...more } = Object(filter) as EventFilter
  if (typeof filter !== 'object' || filter === null || Array.isArray(filter) || Object.keys(more).length > 0)
    throw invalid('filter', filter, '{ aggregateTypes?, eventTypes? }')
  checkEventFilter(filter)
  if (order !== undefined && order !== 'cluster') throw invalid('order', order, 'cluster, or nothing')
  const inOrder = order === undefined ? {} : { order }
  return { from, filter, ...inOrder, maxAttempts: checkBound('maxAttempts', maxAttempts) }
}

function checkToken(from: string, partitions: number): void {
  try {
    const beyond = [...parseToken(from).keys()].find(partition => partition < 1 || partition > partitions)
    if (beyond === undefined) return
  } catch {
    // The error below lists all allowed forms.
  }
  throw invalid('from', from, allowedFrom)
}

function checkBound(field: keyof typeof bounds, value: number): number {
  if (checkPositive(field, value) <= bounds[field]) return value
  throw invalid(field, value, `1 to ${bounds[field]}`)
}

/** Describes how the definitions differ. Returns null if they are equal. */
function differenceOf(known: StoredConsumer, wanted: WantedConsumer): string | null {
  const fields = ['from', 'filter', 'order', 'maxAttempts'] as const
  const sorted = (value: unknown): string =>
    JSON.stringify(value, (_, part: unknown) => (Array.isArray(part) ? [...part].sort() : part))
  const filterOf = ({ filter: { aggregateTypes, eventTypes } }: WantedConsumer) => ({
    aggregateTypes,
    eventTypes,
  })
  const textOf = (one: WantedConsumer, field: (typeof fields)[number]): string =>
    sorted(field === 'filter' ? filterOf(one) : (one[field] ?? null))
  const asStored = known as WantedConsumer
  const differing = fields.filter(field => textOf(asStored, field) !== textOf(wanted, field))
  if (differing.length === 0) return null
  return differing
    .map(field => `${field} ${textOf(asStored, field)} and not ${textOf(wanted, field)}`)
    .join(', ')
}

function toStatus(
  { generation: _, start: __, readings: ___, backfill: ____, ...consumer }: StoredConsumer,
  reports: readonly ConsumerReport[],
  { partitions, order }: { readonly partitions: readonly number[]; readonly order: string },
): ConsumerStatus {
  const known = new Set<number>()
  const sum = (count: (report: ConsumerReport) => number): number =>
    reports.reduce((total, report) => total + count(report), 0)
  const silentMs = Math.min(...reports.map(report => report.silentMs))
  const positions = new Map<number, number>()
  // A former leader may report the same partition. The earlier position is the safe one.
  for (const report of reports)
    for (const [at, partition] of report.partitions.entries()) {
      const position = report.places?.[at]
      if (position === null) continue
      known.add(partition)
      if (position !== undefined)
        positions.set(partition, Math.min(position, positions.get(partition) ?? position))
    }
  return {
    ...consumer,
    ...(partitions.every(partition => positions.has(partition))
      ? { token: `${formatToken(positions)}${order}` }
      : {}),
    state: reports.some(({ isRetrying }) => isRetrying) ? 'retrying' : 'running',
    lag: sum(({ lag }) => lag),
    lagSeconds: Math.max(0, ...reports.map(({ lagMs = 0 }) => Math.round(lagMs / 100) / 10)),
    leased: sum(({ leased }) => leased),
    parked: sum(({ parked }) => parked),
    silentSeconds: Number.isFinite(silentMs) ? Math.floor(silentMs / 1000) : 0,
    unknown: partitions.filter(partition => !known.has(partition)),
    lastError: newestError(reports.map(({ lastError }) => lastError)),
  }
}
