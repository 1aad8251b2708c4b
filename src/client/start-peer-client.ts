// The mesh client. It dials one member, learns the leaders from redirects and the DHT, and calls them directly. A leader
// that it cannot dial is reached through a member.

import { collectPages, createRemoteAggregates, inPartition } from '../aggregates/remote-aggregates.ts'
import { checkPositive } from '../api/check-arguments.ts'
import { defaultEventsLimit } from '../api/glyn-node.ts'
import { suggesting } from '../api/suggest.ts'
import { toEnvelope } from '../api/to-envelope.ts'
import { type ClusterDescription, type ClusterNode, isGroupedType } from '../cluster/cluster-state.ts'
import { describeMethod } from '../cluster/known-peers.ts'
import { asRetry } from '../core/command.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { decodeJson } from '../core/json.ts'
import { limits } from '../core/limits.ts'
import { checkAggregateKey } from '../core/names.ts'
import { partitionOf } from '../core/partition-of.ts'
import { createRpc } from '../mesh/create-rpc.ts'
import { createDetours } from '../mesh/detours.ts'
import { createEphemeralIdentity } from '../mesh/libp2p/identity.ts'
import { createLibp2pMesh } from '../mesh/libp2p/libp2p-mesh.ts'
import { parseContactAddress } from '../mesh/listen-address.ts'
import type { Mesh } from '../mesh/mesh.ts'
import { systemClock } from '../platform/system-clock.ts'
import { createLeaderTable } from '../registry/leader-table.ts'
import { openPlacementRecord, placementKey, placementRecordRules } from '../registry/placement-record.ts'
import { createRouter } from '../registry/router.ts'
import { toExactEnvelope } from '../store/event-envelope.ts'
import { type Attempt, pause, withDeadline } from '../time/waiting.ts'
import { createClientCalls } from './client-calls.ts'
import { createMeshWatch } from './mesh-watch.ts'
import { createPeerCalls } from './peer-calls.ts'
import type { PeerClient, PeerClientOptions } from './peer-client.ts'
import { createReachMembers } from './reach-members.ts'

const connectTimeoutMs = 5000
const lookupTimeoutMs = 2000
const lookupAttemptsMax = 4
const lookupPauseMs = 100
const executeTimeoutMs = 10_000
const learnMembersMs = 10_000
/** A restarted member may have a new address. This is the minimum interval for asking other members about it. */
const learnAddressMs = 500
const learnTimeoutMs = 2000

/** Connects to the first host that responds. A name may resolve to several hosts. Throws PEER_UNREACHABLE. */
async function connectFirst(mesh: Mesh, peers: readonly string[], signal: AbortSignal): Promise<string> {
  const connectTo = async (peer: string): Promise<string> => {
    const hosts = await mesh.resolve(peer.startsWith('/') ? peer : parseContactAddress(peer))
    return await anyOf(hosts.map(host => mesh.connect(host, { signal })))
  }
  return await anyOf(peers.map(connectTo))
}

/** Returns the first success, or throws the first attempt's error. */
async function anyOf<Result>(attempts: readonly Promise<Result>[]): Promise<Result> {
  try {
    return await Promise.any(attempts)
  } catch (cause) {
    throw cause instanceof AggregateError && cause.errors.length > 0 ? cause.errors[0] : cause
  }
}

/** Implements `createPeerClient`. */
export async function startPeerClient(options: PeerClientOptions): Promise<PeerClient> {
  const clock = systemClock
  const { log, scope } = options
  const mesh = await createLibp2pMesh({
    privateKey: (await createEphemeralIdentity()).privateKey,
    scope,
    listen: [],
    ...(options.secret === undefined ? {} : { secret: options.secret }),
    mdns: false,
    clock,
    log,
    mode: 'client',
  })
  mesh.setRecordRules(placementRecordRules({ scope, mesh, partitionsMax: limits.partitionsMax }))
  await mesh.start()
  const rpc = createRpc({ mesh, clock, log })
  const closed = new AbortController()
  let stopRouter = (): void => {}
  const close = async (): Promise<void> => {
    closed.abort(new GlynError('SHUTTING_DOWN', 'this client is closed'))
    stopRouter()
    rpc.close()
    await mesh.stop()
  }
  try {
    const contact = await withDeadline(clock, connectTimeoutMs, signal =>
      connectFirst(mesh, [options.peer].flat(), signal),
    )
    const describe = async (peerId: string, timeoutMs = connectTimeoutMs): Promise<ClusterDescription> =>
      decodeJson<ClusterDescription>(
        await rpc.request(peerId, describeMethod, new Uint8Array(), { timeoutMs }),
      )
    const described = await describe(contact)
    let { settings } = described
    let nodes: readonly ClusterNode[] = described.nodes
    let describedAtMs = clock.now()
    const addressesOf = new Map(nodes.map(node => [node.peerId, node.addresses]))
    const members = (): readonly string[] => {
      const others = nodes.filter(node => node.state !== 'removed' && node.peerId !== contact)
      return [contact, ...others.map(node => node.peerId)]
    }

    let turn = 0
    let learning = Promise.resolve()
    /** Refreshes the member list, asking the connected members in turn. */
    function learnMembers(everyMs: number): Promise<void> {
      if (clock.now() - describedAtMs < everyMs) return learning
      const connected = members().filter(peerId => mesh.isConnected(peerId))
      const known = connected[turn % connected.length]
      if (known === undefined) return learning
      turn += 1
      describedAtMs = clock.now()
      learning = describe(known, learnTimeoutMs).then(
        found => {
          if (found.settings.clusterId !== settings.clusterId) return
          settings = found.settings
          nodes = found.nodes
          for (const { peerId, addresses } of nodes) addressesOf.set(peerId, addresses)
        },
        (error: unknown) =>
          log.debug({ peerId: known, error: String(error) }, 'client: could not refresh the member list'),
      )
      return learning
    }
    const lookedUpAtMs = new Map<number, number>()
    const table = createLeaderTable({ fromConsensus: () => undefined })
    const router = createRouter({
      self: '',
      table,
      clock,
      random: Math.random,
      candidates: members,
    })
    stopRouter = () => router.stop()
    /** If this client cannot reach the leader, other members may relay the call. */
    const detours = createDetours({
      rpc,
      mesh,
      clock,
      onChange() {},
      isMember: () => false,
      ways: () => members().filter(peerId => mesh.isConnected(peerId)),
    })
    const remote = createRemoteAggregates(detours)
    const reach = createReachMembers({ clock, isConnected: peerId => mesh.isConnected(peerId), dial })
    const calls = createPeerCalls({
      calls: createClientCalls(rpc),
      members() {
        void learnMembers(learnMembersMs)
        return members()
      },
      reach: reach.to,
      isClosed: () => closed.signal.aborted,
      closed: closed.signal,
    })

    /** Retries an empty result, because a new client may not know any DHT peer yet. */
    async function findRecord(key: string, signal: AbortSignal): Promise<Uint8Array | undefined> {
      for (let attempt = 1; ; attempt += 1) {
        const value = await mesh.getRecord(key, { signal })
        if (value !== undefined || attempt === lookupAttemptsMax || signal.aborted) return value
        await pause(clock, lookupPauseMs, signal)
      }
    }

    /** Fetches the DHT's leader hint for later calls, at most once a second. No call waits for it. */
    async function lookUp(partition: number): Promise<void> {
      if (table.leaderOf(partition).leader !== null) return
      if (clock.now() - (lookedUpAtMs.get(partition) ?? Number.NEGATIVE_INFINITY) < 1000) return
      lookedUpAtMs.set(partition, clock.now())
      const key = placementKey(scope, partition)
      try {
        const value = await withDeadline(
          clock,
          lookupTimeoutMs,
          signal => findRecord(key, signal),
          closed.signal,
        )
        if (value === undefined) {
          log.debug({ partition }, 'client: the DHT has no record; asking members instead')
          return
        }
        const record = await openPlacementRecord(key, value, { scope, mesh })
        if (record.clusterId !== settings.clusterId) return
        addressesOf.set(record.leader, record.addresses)
        table.learn(partition, { leader: record.leader, term: record.term })
        log.debug({ partition, leader: record.leader, term: record.term }, 'client: the DHT names the leader')
      } catch (error) {
        log.debug(
          { partition, error: String(error) },
          'client: the DHT has no answer; asking members instead',
        )
      }
    }

    async function dial(peerId: string): Promise<void> {
      await learnMembers(learnAddressMs)
      const peer = { peerId, addresses: addressesOf.get(peerId) ?? [] }
      const isLeaf = (id: string): boolean => nodes.some(node => node.peerId === id && node.role === 'query')
      const via = members().toSorted((a, b) => Number(isLeaf(a)) - Number(isLeaf(b)))
      await withDeadline(clock, connectTimeoutMs, signal => mesh.reach(peer, { via, signal }), closed.signal)
    }

    async function route<T>(
      aggregate: { readonly type: string; readonly id: string },
      request: {
        readonly timeoutMs: number | undefined
        readonly signal: AbortSignal | undefined
        readonly ask: (peerId: string, partition: number, attempt: Attempt) => Promise<T>
      },
    ): Promise<{ readonly value: T; readonly partition: number }> {
      void learnMembers(learnMembersMs)
      checkAggregateKey(aggregate)
      const timeoutMs = checkPositive('timeoutMs', request.timeoutMs ?? executeTimeoutMs)
      const deadline = clock.now() + timeoutMs
      const isGrouped = isGroupedType(settings, aggregate.type)
      return await inPartition(partitionOf(aggregate, settings.partitions, isGrouped), partition =>
        routeTo(partition, deadline, request),
      )
    }

    async function routeTo<T>(
      partition: number,
      deadline: number,
      request: Parameters<typeof route<T>>[1],
    ): Promise<{ readonly value: T; readonly partition: number }> {
      const { signal } = request
      void lookUp(partition)
      const value = await router.route({
        partition,
        timeoutMs: Math.max(1, Math.ceil(deadline - clock.now())),
        signal,
        here: () => Promise.reject(new GlynError('NOT_LEADER', 'a client does not lead any partition')),
        async there(peerId, attempt) {
          const isAlone = !members().some(other => other !== peerId && mesh.isConnected(other))
          await reach.to(peerId).catch((error: unknown) => {
            if (isAlone) throw error
          })
          const askedAtMs = clock.now()
          try {
            const answer = await request.ask(peerId, partition, attempt)
            reach.answered(peerId)
            return answer
          } catch (error) {
            if (hasCode(error, 'TIMEOUT') && members().length > 1) reach.silent(peerId, askedAtMs)
            throw error
          }
        },
      })
      return { value, partition }
    }

    return {
      ...calls,
      watch: createMeshWatch({ rpc, clock, members, reach: reach.to, closed: closed.signal }),
      async execute(type, id, command, options = {}) {
        const { timeoutMs, signal } = options
        const envelope = toEnvelope({ type, id }, command, options)
        const sent = route(envelope.aggregate, {
          timeoutMs,
          signal,
          ask: (peerId, partition, attempt) =>
            remote.execute(peerId, partition, asRetry(envelope, attempt.isRetry), attempt.timeoutMs),
        })
        const typed = { UNKNOWN_AGGREGATE_TYPE: type, UNKNOWN_COMMAND: command.type }
        return (await suggesting(typed, sent)).value
      },
      async loadAggregate(type, id, options = {}) {
        // Replay needs the aggregate's code, which only a node has.
        if (options.at !== undefined) return await calls.loadAggregate(type, id, options)
        const { timeoutMs, signal } = options
        const aggregate = { type, id }
        const { value, partition } = await route(aggregate, {
          timeoutMs,
          signal,
          ask: (peerId, target, { timeoutMs: left }) => remote.load(peerId, target, aggregate, left),
        })
        return {
          aggregate,
          sequence: value.sequence,
          state: value.state,
          position: { partition, index: value.index },
        }
      },
      async loadEvents(type, id, { timeoutMs, signal, fromSequence = 1, limit = defaultEventsLimit } = {}) {
        const aggregate = { type, id }
        const range = {
          fromSequence: checkPositive('fromSequence', fromSequence),
          limit: checkPositive('limit', limit),
        }
        const wanted = checkPositive('timeoutMs', timeoutMs ?? executeTimeoutMs)
        const until = clock.now() + wanted
        const rows = await collectPages(range, async page => {
          const { value } = await route(aggregate, {
            timeoutMs: Math.max(1, Math.ceil(until - clock.now())),
            signal,
            ask: (peerId, target, { timeoutMs: left }) =>
              remote.loadEvents(peerId, target, { aggregate, ...page }, left),
          })
          return value
        })
        return rows.map(toExactEnvelope)
      },
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}
