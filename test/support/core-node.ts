// One node in memory on the real core, without mesh and replication: what HTTP and CLI are tested against in process.
import { randomUUID } from 'node:crypto'
import { checkSharedSettings } from '../../src/api/check-arguments.ts'
import type { ConsumerStatus, ParkedEvent, ParkedEventsApi } from '../../src/api/consumers-api.ts'
import type {
  ExecuteOptions,
  ForgetOptions,
  NodeApi,
  NodeStatus,
  PartitionStatus,
  SubjectReport,
} from '../../src/api/node-api.ts'
import { applyControllerCommand, emptyClusterState } from '../../src/cluster/cluster-state.ts'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import type { Command } from '../../src/core/command.ts'
import { applyEvent, decide } from '../../src/core/decide.ts'
import { GlynError } from '../../src/core/errors.ts'
import type { DomainEvent, EventEnvelope } from '../../src/core/event.ts'
import { createEventCursor } from '../../src/core/event-cursor.ts'
import { isOfAggregate, passesFilter, type SubscriptionFilter } from '../../src/core/event-filter.ts'
import type { Outcome } from '../../src/core/outcome.ts'
import { partitionOf } from '../../src/core/partition-of.ts'
import { checkMessage, type NewQueryMessage } from '../../src/core/query-message.ts'
import { createTimings } from '../../src/core/timings.ts'
import { formatToken, parseToken, tokenOf } from '../../src/core/token.ts'
import { createCallCounts } from '../../src/diagnosis/call-counts.ts'
import { orConflict, refuseOtherSequence, rejectedWith } from '../../src/partition/outcomes.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import type { QueryStatus } from '../../src/query/query.ts'
import { createTokensApi } from '../../src/runtime/access-tokens.ts'

const partitionCount = 4

async function unknownQuery(name: string): Promise<never> {
  throw new GlynError('UNKNOWN_QUERY', `there is no query ${JSON.stringify(name)}; allowed: sum`, {
    details: { allowed: ['sum'] },
  })
}

async function noProcess(name: string): Promise<never> {
  throw new GlynError('ENTITY_NOT_FOUND', `no process ${JSON.stringify(name)}; loaded: none`)
}

export interface CoreNode extends NodeApi {
  /** Every call of `execute`, in order. */
  readonly executed: readonly {
    readonly key: string
    readonly command: Command
    readonly options: ExecuteOptions
  }[]
  /** Every message that was published, in order. */
  readonly published: readonly NewQueryMessage[]
  readonly forgotten: readonly { readonly subject: string; readonly options: ForgetOptions }[]
  /** Awaited before each command is decided: tests hold or fail commands here. */
  before(hook: (command: Command, options: ExecuteOptions) => Promise<void> | void): void
  isClosed(): boolean
  /** Why it is not ready from now on. */
  setUnready(reason: string | null): void
}

/** History that outlives a node, as its disk would. */
export interface CoreHistory {
  readonly events: EventEnvelope[]
  readonly outcomes: Map<string, Outcome>
}

export const createCoreHistory = (): CoreHistory => ({ events: [], outcomes: new Map() })

export function createCoreNode(
  options: {
    readonly aggregates?: readonly AnyAggregate[]
    readonly history?: CoreHistory
    readonly peerId?: string
  } = {},
): CoreNode {
  const aggregates = new Map((options.aggregates ?? [counter]).map(aggregate => [aggregate.type, aggregate]))
  const { events, outcomes } = options.history ?? createCoreHistory()
  const { peerId = '12D3KooWTest' } = options
  const executed: CoreNode['executed'][number][] = []
  const published: NewQueryMessage[] = []
  const forgotten: { subject: string; options: ForgetOptions }[] = []
  let hook: Parameters<CoreNode['before']>[0] = () => {}
  let wake: () => void = () => {}
  let woken = new Promise<void>(resolve => {
    wake = resolve
  })
  let closed = false
  let unready: string | null = null
  let cluster = emptyClusterState
  let shared = { replicas: 3, replaceAfterMs: 600_000 }

  const find = (type: string): AnyAggregate => {
    const found = aggregates.get(type)
    if (found !== undefined) return found
    const allowed = [...aggregates.keys()]
    throw new GlynError(
      'UNKNOWN_AGGREGATE_TYPE',
      `there is no aggregate type ${JSON.stringify(type)}; allowed: ${allowed.join(', ')}`,
      { details: { allowed } },
    )
  }
  const historyOf = (type: string, id: string): EventEnvelope[] =>
    events.filter(event => event.aggregate.type === type && event.aggregate.id === id)
  const load = (type: string, id: string) => {
    const aggregate = find(type)
    const history = historyOf(type, id)
    const state = history.reduce<unknown>(
      (before, event) => applyEvent(aggregate, before, event),
      aggregate.emptyState,
    )
    const partition = partitionOf({ type, id }, partitionCount)
    return {
      aggregate: { type, id },
      sequence: history.length,
      state,
      position: { partition, index: headOf(partition) },
    }
  }
  const headOf = (partition: number): number =>
    Math.max(
      0,
      ...events.filter(event => event.position.partition === partition).map(event => event.position.index),
    )

  const counts = createCallCounts()

  async function execute(
    type: string,
    id: string,
    command: Command,
    given: ExecuteOptions,
  ): Promise<Outcome> {
    const { commandId = randomUUID(), metadata = {} } = given
    executed.push({ key: `${type}/${id}`, command, options: given })
    const aggregate = find(type)
    await hook(command, given)
    const first = outcomes.get(commandId)
    if (first !== undefined) return first.type === 'accepted' ? { ...first, replayed: true } : first
    const { state, sequence, position, ...loaded } = load(type, id)
    const envelope = { aggregate: loaded.aggregate, command, commandId, metadata, ...given }
    const decided = refuseOtherSequence(sequence, envelope) ?? decide(aggregate, state, command)
    if (decided.type === 'rejected') return orConflict(rejectedWith(decided.rejection, commandId), envelope)
    const at = { partition: position.partition, index: position.index + 1 }
    const added = decided.events.map((event, place) => ({
      id: `${type}/${id}/${sequence + place + 1}`,
      aggregate: loaded.aggregate,
      sequence: sequence + place + 1,
      position: at,
      type: event.type,
      version: event.version,
      data: JSON.parse(event.data) as unknown,
      metadata,
      commandId,
      time: new Date(0).toISOString(),
    }))
    events.push(...added)
    const outcome: Outcome = {
      type: 'accepted',
      commandId,
      aggregate: loaded.aggregate,
      events: added,
      sequence: sequence + added.length,
      position: at,
      token: tokenOf(at),
      replicas: 1,
      replayed: false,
    }
    outcomes.set(commandId, outcome)
    wake()
    woken = new Promise(resolve => {
      wake = resolve
    })
    return outcome
  }

  const partitions = (): PartitionStatus[] =>
    Array.from({ length: partitionCount + 1 }, (_, id) => ({
      id,
      leader: peerId,
      term: 1,
      voters: [peerId],
      learners: [],
      commitIndex: headOf(id),
    }))

  let isPaused = false
  const sum = (): QueryStatus => ({
    name: 'sum',
    version: 1,
    state: isPaused ? 'paused' : 'running',
    lag: 0,
    lagSeconds: 0,
    ratePerSecond: 0,
    parked: 0,
    held: 0,
    progress: null,
    building: null,
    positions: {},
    file: null,
    lastError: null,
    messages: { handled: published.length, failed: 0, dropped: 0 },
  })
  const findSum = (name: string): QueryStatus => {
    if (name === 'sum') return sum()
    throw new GlynError('UNKNOWN_QUERY', `there is no query ${JSON.stringify(name)}; allowed: sum`, {
      details: { allowed: ['sum'] },
    })
  }

  const mail: ConsumerStatus = {
    name: 'mail',
    from: 'start',
    filter: {},
    maxAttempts: 10,
    created: '2026-01-01T00:00:00.000Z',
    state: 'running',
    lag: 0,
    leased: 0,
    parked: 1,
    lagSeconds: 0,
    silentSeconds: 1,
    unknown: [],
    lastError: null,
  }
  const parkedEvent: ParkedEvent = {
    aggregate: { type: 'counter', id: 'a' },
    event: 'counter/a/1',
    type: 'Added',
    sequence: 1,
    attempts: 10,
    message: 'no',
    time: '2026-01-01T00:00:00.000Z',
    state: 'parked',
  }
  const noneLeft = async (kind: string, name: string): Promise<never> => {
    throw new GlynError('ENTITY_NOT_FOUND', `${kind} ${name} has left nothing behind`)
  }
  const findMail = async (name: string): Promise<ConsumerStatus> => {
    if (name === 'mail') return mail
    const text = `no consumer ${JSON.stringify(name)}; there are: mail. Create it first`
    throw new GlynError('ENTITY_NOT_FOUND', text, { details: { allowed: ['mail'] } })
  }
  const parkedOfMail: ParkedEventsApi = {
    parked: async name => ((await findMail(name)) === mail ? [parkedEvent] : []),
    retryParked: async name => ({ handled: (await findMail(name)).parked }),
    dropParked: async name => ({ handled: (await findMail(name)).parked }),
  }
  const settleMail = async (name: string, lease: string): Promise<void> => {
    await findMail(name)
    if (lease !== '1.1.1.1') throw new GlynError('LEASE_ENDED', `lease ${lease} has ended`)
  }

  const lostKeys = { keys: 2, events: 3, aggregates: [{ type: 'counter', id: 'a' }], notAsked: ['other'] }
  const memoryOf = (subject: string): SubjectReport => {
    const isKnown = forgotten.some(known => known.subject === subject)
    const mine = { peerId, name: 'core', keys: subject.endsWith('none') ? 0 : 1, untold: 0, error: null }
    return {
      subject,
      reference: 'reference',
      complete: isKnown,
      members: [{ ...mine, state: isKnown ? 'forgotten' : 'remembers' }],
      notReached: [
        { text: 'the read model of query names keeps what it has', nodes: ['core'] },
        { text: 'logs', nodes: ['core', 'other'] },
      ],
    }
  }

  let lastBackup: string | null = null
  return {
    peerId,
    clusterId: 'cluster-test',
    executed,
    published,
    forgotten,
    before(next) {
      hook = next
    },
    isClosed: () => closed,
    readiness: () => ({ isReady: unready === null, reason: unready }),
    setUnready(reason) {
      unready = reason
    },
    consumers: {
      list: async () => [mail],
      create: findMail,
      reset: findMail,
      async remove(name) {
        await findMail(name)
      },
      async pull(name) {
        await findMail(name)
        return { lease: '1.1.1.1', leaseMs: 30_000, attempt: 1, events: events.slice(0, 1) }
      },
      ack: settleMail,
      nack: settleMail,
      extend: settleMail,
      ...parkedOfMail,
    },
    handlers: parkedOfMail,
    async consume() {
      throw new GlynError('INTERNAL', 'no consumer works on this node')
    },
    addresses: () => [`/ip4/127.0.0.1/tcp/4001/p2p/${peerId}`],
    definitions: () => ({
      aggregates: new Map([...aggregates.keys()].map(type => [type, null])),
      commands: new Map(
        [...aggregates].flatMap(([type, { commands }]) => (commands === undefined ? [] : [[type, commands]])),
      ),
      queries: ['sum'],
    }),
    async execute(type, id, command, given = {}) {
      try {
        const outcome = await execute(type, id, command, given)
        counts.command({ outcome }, 1)
        return outcome
      } catch (error) {
        counts.command({ error }, 1)
        throw error
      }
    },
    async append(appends) {
      return appends.map(({ aggregate, expectedSequence, commandId, timeMs, metadata, events: given }) => {
        const { type, id } = aggregate
        const history = historyOf(type, id)
        if (expectedSequence !== history.length) return { type: 'conflict', sequence: history.length }
        const partition = partitionOf(aggregate, partitionCount)
        const position = { partition, index: headOf(partition) + 1 }
        for (const [place, event] of given.entries()) {
          const sequence = expectedSequence + place + 1
          events.push({
            id: `${type}/${id}/${sequence}`,
            aggregate,
            sequence,
            position,
            type: event.type,
            version: event.version,
            data: JSON.parse(event.data) as unknown,
            metadata: JSON.parse(metadata) as Record<string, string>,
            commandId,
            time: new Date(timeMs).toISOString(),
          })
        }
        return { type: 'appended', ...position }
      })
    },
    async loadAggregate(type, id) {
      return load(type, id)
    },
    async loadEvents(type, id, { fromSequence = 1, limit = Number.POSITIVE_INFINITY } = {}) {
      find(type)
      return historyOf(type, id)
        .filter(event => event.sequence >= fromSequence)
        .slice(0, limit)
    },
    queries: {
      parked: unknownQuery,
      retryParked: unknownQuery,
      dropParked: unknownQuery,
      sql: unknownQuery,
      list: async () => [sum()],
      rebuild: async name => findSum(name),
      async pause(name) {
        isPaused = findSum(name).name === name
        return sum()
      },
      async resume(name) {
        isPaused = findSum(name).name !== name
        return sum()
      },
    },
    tokens: createTokensApi({
      tokens: () => cluster.tokens,
      controller: {
        async submit(command) {
          cluster = applyControllerCommand(cluster, command)
        },
      },
      clock: systemClock,
    }),
    archive: { sync: noArchive, repair: noArchive },
    accessTokens: () => cluster.tokens,
    async learnAccessTokens() {},
    processes: { refused: noProcess, retryRefused: noProcess, dropRefused: noProcess },
    failures: {
      list: async () => ({ owners: [], silent: [] }),
      ...{ retry: nothingFails, park: nothingFails, drop: nothingFails },
    },
    leftBehind: { list: async () => [], drop: noneLeft, handOver: noneLeft },
    async query(name, question, parameters) {
      if (name !== 'sum') {
        throw new GlynError('UNKNOWN_QUERY', `there is no query ${JSON.stringify(name)}; allowed: sum`, {
          details: { allowed: ['sum'] },
        })
      }
      if (question === 'all') return [{ id: 'a', events: events.length }]
      if (question === 'none') return null
      if (question === 'echo') return parameters
      throw new GlynError(
        'UNKNOWN_QUESTION',
        `sum has no question ${JSON.stringify(question)}; allowed: all, none, echo`,
        {
          details: { allowed: ['all', 'none', 'echo'] },
        },
      )
    },
    async queryJson(...question) {
      // With spaces: whoever hands it on as it is gives them, too.
      return new TextEncoder().encode(JSON.stringify(await this.query(...question), null, 1))
    },
    subscribe({ from, until, filter = {}, signal = new AbortController().signal }) {
      const cursor = createEventCursor(from === 'start' || from === 'now' ? '' : from)
      const end = events.length
      const first = from === 'now' ? end : 0
      let next = first
      async function* iterate() {
        while (!signal.aborted) {
          if (until !== undefined && next >= end) return
          const event = events[next]
          if (event === undefined) {
            const aborted = new Promise<void>(resolve =>
              signal.addEventListener('abort', () => resolve(), { once: true }),
            )
            await Promise.race([woken, aborted])
            continue
          }
          next += 1
          const { partition, index } = event.position
          if (index <= (parseToken(cursor.token).get(partition) ?? 0)) continue
          const place = cursor.advance(event)
          if (place !== null) yield { event, place }
        }
      }
      async function* one() {
        for await (const { event } of iterate()) if (passes(filter, event)) yield event
      }
      async function* batches() {
        for await (const { event, place } of iterate()) {
          const isWanted = passes(filter, event)
          yield {
            events: isWanted ? [event] : [],
            places: isWanted ? [place] : [],
            end: tokenOfAll(),
            form: <Form>(_: string, make: () => Form): Form => make(),
          }
        }
      }
      const tokenOfAll = (): string =>
        formatToken(
          new Map([
            ...parseToken(cursor.token),
            ...events.slice(0, next).map(({ position }) => [position.partition, position.index] as const),
          ]),
        )
      return Object.assign(one(), { token: tokenOfAll, batches })
    },
    async publish(message) {
      const { type, data, aggregate } = checkMessage(message)
      published.push({
        type,
        data: JSON.parse(data) as unknown,
        ...(aggregate === null ? {} : { aggregate }),
      })
      return { id: `m-${published.length}`, peers: 2 }
    },
    async heads() {
      return formatToken(
        new Map(partitions().flatMap(({ id }) => (id === 0 ? [] : [[id, headOf(id)] as const]))),
      )
    },
    async *backup() {
      yield Buffer.from('no backup: this node has no log')
    },
    async subscribers({ timeoutMs = 0 } = {}) {
      const query = { name: 'sum', version: 1, state: 'running', lag: 0, lastError: null } as const
      const messages = { handled: published.length, failed: 0, dropped: 0 }
      return [
        { peerId, name: 'test', state: 'known', queries: [{ ...query, messages }], error: null },
        {
          peerId: '12D3KooWGone',
          name: 'gone',
          state: 'unknown',
          queries: [],
          error: `it did not answer within ${timeoutMs} ms`,
        },
      ]
    },
    async latestSnapshot(type, id) {
      const { aggregate, sequence, state, position } = load(type, id)
      if (sequence === 0) return null
      const facts = { time: '2026-01-31T08:00:00.000Z', definition: 'code:test', isCurrent: true, bytes: 11 }
      return { aggregate, sequence, position, state, ...facts }
    },
    async aggregateStats(type, id) {
      const { aggregate, sequence, position } = load(type, id)
      const history = historyOf(type, id)
      return {
        aggregate,
        position,
        leader: { peerId, name: 'test' },
        sequence,
        events: sequence,
        bytes: JSON.stringify(history.map(({ data }) => data)).length,
        firstTime: history[0]?.time ?? null,
        lastTime: history.at(-1)?.time ?? null,
        snapshot: null,
        pending: 0,
        quarantined: null,
      }
    },
    async rebuildSnapshots(type, { id, signal, onProgress } = {}) {
      signal?.throwIfAborted()
      find(type)
      const ids = [...new Set(events.filter(event => event.aggregate.type === type).map(e => e.aggregate.id))]
      const chosen = id === undefined ? ids : [id]
      for (const [done, each] of chosen.entries())
        onProgress?.({ done, total: chosen.length, current: { aggregate: { type, id: each }, sequence: 1 } })
      const difference = {
        where: 'snapshot',
        sequence: 1,
        found: '{"total":1}',
        replayed: '{"total":2}',
      } as const
      const wrong = chosen
        .filter(each => each === 'wrong')
        .map(each => ({ aggregate: { type, id: each }, ...difference }))
      const counts = { rebuilt: chosen.length, failed: 0, busy: 0, failures: [] }
      return { ...counts, differences: wrong, differencesTotal: wrong.length }
    },
    async systemStats() {
      const ofTypes = Map.groupBy(events, event => event.aggregate.type)
      return {
        node: { peerId, name: 'test', version: '0.0.0', uptimeSeconds: 1, memoryBytes: 1 },
        store: {
          location: 'memory',
          partitions: partitionCount,
          events: events.length,
          entries: events.length,
          bytes: 1,
          commits: events.length,
          aggregates: [...ofTypes].map(([type, all]) => ({
            type,
            aggregates: new Set(all.map(event => event.aggregate.id)).size,
            events: all.length,
            kinds: [{ type: all[0]?.type ?? '', version: 1, events: all.length }],
          })),
        },
        commands: { ...counts.commands(), pending: 0 },
        queries: { total: 1, running: 1, lagMax: 0, answered: 0, failed: 0 },
        mesh: { members: 1, connected: 0, leads: partitionCount },
        quarantined: 0,
      }
    },
    async status({ brief = false } = {}): Promise<NodeStatus> {
      return {
        node: {
          peerId,
          name: 'test',
          version: '0.0.0',
          addresses: this.addresses(),
          dataDirectory: null,
          uptimeSeconds: 1,
          certificateEnds: '2030-01-01T00:00:00.000Z',
          state: 'ready',
        },
        consumers: [mail],
        store: { type: 'local', location: 'memory', bytes: 1 },
        disk: { path: '/data', freeBytes: 5 * 1024 ** 3, totalBytes: 10 * 1024 ** 3, daysLeft: 90 },
        cluster: {
          id: this.clusterId,
          topic: 'events',
          scope: 'default',
          partitions: partitionCount,
          ...shared,
          lastBackup,
          zones: [],
          level: 1,
          levelRisesInMs: null,
        },
        archive: null,
        members: [
          {
            peerId,
            name: 'test',
            state: 'active',
            role: 'full',
            addresses: this.addresses(),
            reachable: true,
            unreachableSince: null,
            lastWords: null,
            noContactWith: [],
            zone: null,
            isMissing: false,
            level: 1,
            clockOffsetMs: 0,
            leads: partitionCount,
          },
          {
            peerId: '12D3KooWOld',
            name: 'old',
            state: 'removed',
            role: 'full',
            addresses: [],
            reachable: false,
            unreachableSince: null,
            lastWords: null,
            noContactWith: [],
            zone: null,
            isMissing: false,
            level: 1,
            clockOffsetMs: null,
            leads: 0,
          },
        ],
        partitionCounts: { withoutLeader: 0, withoutReplica: 0, moving: 0 },
        partitions: brief ? [] : partitions(),
        queries: [sum()],
        reactions: [],
        quarantined: { count: 0, first: [] },
        commands: { ...counts.commands(), pending: 0 },
        leaderships: partitionCount + 1,
        problems: [],
        problemKinds: [],
        problemDetails: [],
        notes: [],
        promises: [
          { name: 'commands', holds: 'Each partition takes commands', severity: 'critical', lost: 0 },
        ],
      }
    },
    async activity() {
      const from = new Date(0).toISOString()
      const lists = { accepted: [2], rejected: [1], failed: [1], p50Ms: [1.5], p99Ms: [null] }
      return { from, stepSeconds: 10, ...lists, errors: { UNAVAILABLE: 1 }, silent: ['gone'] }
    },
    async placement() {
      return {
        partitions: partitions().map(({ id, leader, voters, learners }) => ({
          id,
          leader,
          voters,
          learners,
          wanted: voters,
        })),
        nodes: [
          {
            peerId,
            name: 'test',
            leads: partitionCount + 1,
            votes: partitionCount + 1,
            learns: 0,
            wantedLeads: partitionCount + 1,
            wantedReplicas: partitionCount + 1,
          },
        ],
        moves: [],
        asWanted: true,
      }
    },
    find: async id => ({
      found: [{ kind: 'aggregate', aggregate: { type: 'counter', id } }],
      notAsked: [],
      lookedBackTo: null,
    }),
    speed: async () => ({ items: [], silent: [] }),
    flow: async () => ({ boxes: [], lines: [], silent: [] }),
    timings: () => ({ command: timings.read(), query: new Map(), handler: new Map() }),
    async story(of) {
      const [type = '', id = ''] = of.split('/')
      const aggregate = { type, id }
      const lane = { kind: 'aggregate', name: of, aggregate } as const
      const box = {
        id: `${of}/1`,
        lane: 0,
        time: '2026-01-01T00:00:00.000Z',
        kind: 'event',
        title: 'Added',
      } as const
      const nothing = { data: null, told: null, because: null, reason: null, commands: [], timers: [] }
      return {
        about: { kind: 'aggregate', id: of },
        lanes: [lane],
        boxes: [{ ...box, ...nothing, isEnd: false, isTimer: false }],
        notes: [],
      }
    },
    async explain(type, id) {
      const { aggregate, position } = load(type, id)
      const { partition, index } = position
      return {
        aggregate,
        partition,
        partitions: partitionCount,
        leader: { peerId, name: 'test', isPreferred: true },
        term: 1,
        commitIndex: index,
        lastIndex: index,
        replicas: [
          {
            peerId,
            name: 'test',
            seat: 'voter',
            isLeader: true,
            isWanted: true,
            isReachable: true,
            unreachableSince: null,
            matchIndex: index,
            behind: 0,
            isActive: true,
          },
        ],
        ranking: [{ rank: 1, peerId, name: 'test', isChosen: true }],
        why: ['There is no other node.'],
        changes: [
          {
            time: new Date(0).toISOString(),
            peerId,
            name: 'test',
            type: 'elected',
            role: 'leader',
            term: 1,
            reason: 'elected in term 1: the only voter',
          },
        ],
        pending: { commands: 1, oldest: [{ aggregate, commandId: 'c-1', index: index + 1 }], reads: 0 },
        refusals: [
          {
            time: new Date(0).toISOString(),
            commandId: 'c-0',
            command: 'Add',
            code: 'too_much',
            message: 'at most 1000',
          },
        ],
        queries: [{ peerId, node: 'test', name: 'sum', state: 'running', position: index, behind: 0 }],
        quarantined: null,
        problems: [],
      }
    },
    async deleteAggregate(type, id) {
      const aggregate = { type, id }
      const isDeleted = !id.startsWith('held')
      const waitsFor = isDeleted ? [] : [{ text: 'handler mail has not handled them', nodes: ['core'] }]
      return { aggregate, isDeleted, waitsFor, notReached: [{ text: 'backups', nodes: ['core', 'other'] }] }
    },
    async forget(subject, options = {}) {
      forgotten.push({ subject, options })
      return memoryOf(subject)
    },
    async forgetStatus(subject) {
      return memoryOf(subject)
    },
    lostKeys: async () => lostKeys,
    forgetLostKeys: async () => lostKeys,
    async noteBackup({ takenAt }) {
      lastBackup = takenAt
    },
    async keepCluster() {
      throw new GlynError('INVALID_ARGUMENT', 'this cluster takes commands already: nothing to change')
    },
    async resumeReactions() {
      const text = 'the nodes of this cluster keep the events themselves'
      throw new GlynError('INVALID_ARGUMENT', text)
    },
    async changeSettings(settings) {
      shared = { ...shared, ...checkSharedSettings(settings) }
      return shared
    },
    async removeMember(member) {
      if (member !== peerId) throw new GlynError('ENTITY_NOT_FOUND', `there is no member ${member}`)
    },
    async leave({ onProgress } = {}) {
      for (const replicas of [2, 1, 0])
        onProgress?.({ replicas, leads: replicas, total: 2, waitsFor: replicas === 1 ? ['somebody'] : [] })
      closed = true
    },
    async cancelLeave() {
      throw new GlynError('UNAVAILABLE', 'there is no controller here')
    },
    async close() {
      closed = true
    },
  }
}

/** Counts up; refuses to go beyond 1000. `AddTwice` yields two events in one entry. */
export const counter: AnyAggregate = {
  type: 'counter',
  emptyState: { total: 0 },
  // Known by name, any data.
  commands: { Add: undefined, AddTwice: undefined },
  handle(state: { total: number }, command: Command<string, { by: number }>) {
    if (state.total + command.data.by > 1000) {
      return { rejected: true, code: 'too_much', message: 'at most 1000', details: { total: state.total } }
    }
    const event = { type: 'Added', data: { by: command.data.by } }
    return command.type === 'Add' ? event : [event, event]
  },
  apply: (state: { total: number }, event: DomainEvent<string, { by: number }>) => ({
    total: state.total + event.data.by,
  }),
}

const passes = (filter: SubscriptionFilter, event: EventEnvelope): boolean =>
  passesFilter(filter, event) &&
  isOfAggregate(filter, { aggregateId: event.aggregate.id, sequence: event.sequence })

const nothingFails = async (): Promise<never> => {
  throw new GlynError('ENTITY_NOT_FOUND', 'nothing fails')
}

const timings = createTimings()
timings.add('counter Add', 3, 'done')

const noArchive = (): Promise<never> =>
  Promise.reject(new GlynError('INVALID_ARGUMENT', 'this node runs without an archive'))
