// One machine of the simulation: a disk that stays, and the processes that come and go on it. It starts and stops as a real
// node does, from the same parts; only the mesh, the disk, the clock and the dice are simulated.

import type { Database } from 'better-sqlite3'
import { type ClusterSettings, checkMember, levelForCuts } from '../../cluster/cluster-state.ts'
import type { CopyLimits } from '../../cluster/copying.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { GlynError, hasCode, isGlynError } from '../../core/errors.ts'
import { type ReleaseLevels, thisRelease } from '../../core/level.ts'
import { silentLog } from '../../core/log.ts'
import { createRpc } from '../../mesh/create-rpc.ts'
import type { MemoryNetwork } from '../../mesh/memory/memory-mesh.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { RaftTiming } from '../../partition/raft-engine.ts'
import { readClusterSettings, readContacts, readHistory } from '../../platform/node-settings.ts'
import type { AnyQuery } from '../../query/define-query.ts'
import { createQueryHost, type QueryHost } from '../../query/query-host.ts'
import type { AnyHandler } from '../../reaction/define-handler.ts'
import type { AnyProcess } from '../../reaction/define-process.ts'
import { formCluster, joinCluster, settle, waitsForOthers, waitUntil } from '../../runtime/enter-cluster.ts'
import { eventSource } from '../../runtime/node-queries.ts'
import { assembleNode } from '../../runtime/parts/assemble-node.ts'
import type { NodeParts } from '../../runtime/parts/node-parts.ts'
import { createCopies } from '../../runtime/removal/copies.ts'
import { placesOfQueries } from '../../runtime/removal/holders.ts'
import { startRemovals } from '../../runtime/removal/start-removals.ts'
import type { LocalStore } from '../../store/store.ts'
import type { RaftWatch, WatchedReplica } from './raft-watch.ts'
import { createRunningNode, type RunningNode } from './running-node.ts'
import type { Dice } from './seeded-random.ts'
import { createSimulatedDisk, type SimulatedDisk, simulatedPace } from './simulated-disk.ts'
import { createSimulatedMesh } from './simulated-mesh.ts'
import { createSimulatedProcess, type SimulatedProcess } from './simulated-process.ts'
import { createSimulatedReadModels } from './simulated-read-models.ts'
import type { Story } from './story.ts'
import type { VirtualTime } from './virtual-time.ts'

/** What a node shares with the others of its simulation. */
export interface SimulatedWorld {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly story: Story
  readonly network: MemoryNetwork
  readonly watch: RaftWatch
  readonly violated: (text: string) => void
  readonly aggregates: readonly AnyAggregate[]
  readonly queriesOf: (peerId: string) => readonly AnyQuery[]
  readonly handlersOf: (peerId: string) => readonly AnyHandler[]
  readonly processes: readonly AnyProcess[]
  /** Some of these say that events are to go. */
  readonly removes: boolean
  readonly settings: Omit<ClusterSettings, 'clusterId'>
  readonly timing: RaftTiming
  /** Clocks run so much faster or slower, at most. */
  readonly clockDriftMax: number
  /** Few, so that states are thrown away and loaded again. */
  readonly actorsMax: number
  readonly copyLimits: CopyLimits
  readonly caughtUpEntriesMax: number
  readonly gossipDelaysMs: () => readonly number[]
  /** Partitions whose replicas do not hear each other. */
  readonly silent: ReadonlySet<number>
  /** A node belongs to this cluster, by what is on its disk. */
  readonly entered: (peerId: string, cluster: ClusterSettings) => void
  /** A process ends, whyever. */
  readonly ends: (parts: NodeParts) => void
}

export interface SimulatedNode {
  readonly peerId: string
  readonly role: 'full' | 'query'
  /** It is no member any more: it left, or was removed. For ever. */
  readonly isGone: boolean
  /** It runs, or ran last, a release that knows no order of all events. */
  readonly isOlder: boolean
  readonly disk: SimulatedDisk
  /** `failed`: it ended by itself, `failure` says why. */
  readonly state: 'down' | 'starting' | 'ready' | 'paused' | 'stopping' | 'failed'
  readonly failure: string | undefined
  /** Also while it starts. */
  readonly parts: NodeParts | undefined
  readonly running: RunningNode | undefined
  /** The read model of a query that runs here. */
  database(query: string): Database | undefined
  /** As `glyn-node start`; without a cluster on its disk it forms one, alone or as one of `expect`, or joins through these. */
  start(bootstrap: readonly string[], expect?: number): void
  /** Starts the release before from now on, until it is upgraded. Only before its first start. */
  installOlder(): void
  /** Counts from its next start on. */
  upgrade(): void
  /** Its wall clock jumps. */
  setClockOff(ms: number): void
  crash(): void
  pause(): void
  resume(): void
  /** As SIGTERM: hands leaderships over, finishes, closes. */
  stop(): void
  /** Asks the process for something, as a client does. Throws UNAVAILABLE when it does not serve, and OUTCOME_UNKNOWN when it dies before it answers. */
  call<T>(action: (running: RunningNode) => Promise<T>): Promise<T>
}

const handOverTimeoutMs = 5000
const finishTimeoutMs = 5000
/** Short, so that a fault of some seconds is long enough. */
const replacing = { byNameMs: 1500, backMs: 500 }
/** Few: a seed has no time for many. */
const checkpointsPerPartMax = 3
/** The code of today at a lower level, and without queries that ask for the order. */
const olderRelease: ReleaseLevels = { understood: levelForCuts - 1, needed: levelForCuts - 1, wayBackMs: 0 }
/** Nobody goes back. */
const newRelease: ReleaseLevels = { ...thisRelease, wayBackMs: 0 }
/** When a simulation begins. The clocks of its nodes are up to a minute off. */
export const firstWallTimeMs = Date.UTC(2026, 0, 1)

export function createSimulatedNode(
  world: SimulatedWorld,
  {
    peerId,
    role,
    name = peerId,
    olderCopy,
  }: {
    readonly peerId: string
    readonly role: 'full' | 'query'
    readonly name?: string
    /** What is on its disk, an older copy of what this node had before, and who can know. */
    readonly olderCopy?: { readonly content: LocalStore; readonly knownTo: ReadonlySet<string> }
  },
): SimulatedNode {
  const { time, story } = world
  const dice = world.dice.apart(peerId)
  const storageId = `disk-of-${peerId}`
  const disk: SimulatedDisk = createSimulatedDisk({
    time,
    dice: dice.apart('disk'),
    storageId,
    content: olderCopy?.content,
    onHardening: batch => world.watch.hardening(replica, batch),
    onDurable: batch => world.watch.durable(replica, batch),
    onRefused: error => world.violated(`the disk of ${peerId} refused a write: ${String(error)}`),
  })
  const replica: WatchedReplica = {
    peerId,
    storageId,
    durable: disk.durable,
    isOldFor: olderCopy?.knownTo,
  }
  const readModels = createSimulatedReadModels(dice.apart('read models'))
  const rate = 1 + dice.between(-world.clockDriftMax, world.clockDriftMax)
  const wallTimeMs = firstWallTimeMs + dice.between(-60_000, 60_000)
  let clockOffMs = 0
  let installed = newRelease
  let release = installed
  let incarnation = 0
  let process: SimulatedProcess | undefined
  let parts: NodeParts | undefined
  let running: RunningNode | undefined
  let state: SimulatedNode['state'] = 'down'
  let failure: string | undefined
  let isGone = false
  /** By query. */
  const databases = new Map<string, Database>()
  let closeAll: (() => Promise<void>) | undefined

  function end(ending: SimulatedProcess, next: 'down' | 'failed'): void {
    if (process !== ending) return
    if (parts !== undefined) world.ends(parts)
    world.network.crash(peerId)
    ending.kill()
    disk.crash()
    readModels.crash()
    databases.clear()
    process = undefined
    parts = undefined
    running = undefined
    state = next
  }

  /** A query that runs here: its database is closed, as it is, when the process dies. */
  const held = (query: AnyQuery): AnyQuery => ({
    ...query,
    init(database: Database) {
      databases.set(query.name, database)
      query.init?.(database)
    },
  })

  async function run(
    own: SimulatedProcess,
    { bootstrap, expect }: { readonly bootstrap: readonly string[]; readonly expect: number | undefined },
  ): Promise<void> {
    const { clock } = own
    const random = dice.apart(`life ${incarnation}`).random
    const store = disk.open(own)
    const mesh: Mesh = createSimulatedMesh({
      mesh: world.network.createMesh({ peerId, scope: world.settings.scope }),
      process: own,
      gossipDelaysMs: world.gossipDelaysMs,
      silent: world.silent,
      onSend(to, channel, frame) {
        story.note(Math.round(time.now() * 1000) + frame.length)
        if (channel !== 'rpc') world.watch.sent(replica, to, frame)
      },
      after: (delayMs, action) => void time.after(delayMs, action),
    })
    await mesh.start()
    // Nobody refuses what is too old after a standstill: the promises must hold without that.
    const rpc = createRpc({ mesh, clock })
    let settings = readClusterSettings(store)
    const aggregates = new Map(
      world.aggregates.map(definition => [
        definition.type,
        { definition: withoutSubject(definition), definitionId: 'simulated' },
      ]),
    )
    const assembled = assembleNode({
      mesh,
      rpc,
      store,
      clock,
      random,
      log: silentLog,
      timing: world.timing,
      topic: world.settings.topic,
      scope: world.settings.scope,
      name,
      replacing,
      release,
      role,
      aggregates,
      handlers: world.handlersOf(peerId),
      processes: world.processes.map(definition => ({ definition, file: null })),
      actorsMax: world.actorsMax,
      copyLimits: world.copyLimits,
      paceLimits: simulatedPace,
      caughtUpEntriesMax: world.caughtUpEntriesMax,
      claimSecret: 'simulated',
      checkpointsPerPartMax,
      settings: () => settings,
      onFatal: error => onFatal(own, error),
      onRemoved: error => onRemoved(own, error),
      watch: (partition, listener) =>
        world.watch.listener(replica, partition, { listener, raft: () => assembled.engine.group(partition) }),
    })
    parts = assembled
    let queries: QueryHost | undefined
    const closed = new AbortController()
    closeAll = async () => {
      closed.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping'))
      await queries?.close()
      await assembled.stop()
      await mesh.stop()
      await store.close()
    }
    await assembled.reactions.start()
    assembled.start()
    const options = { ...world.settings, role, bootstrap, expect, log: silentLog } as const
    if (settings === undefined) {
      if (waitsForOthers(options)) settings = await joinCluster(assembled, options, store)
      settings ??= await formCluster(assembled, async () => `cluster-of-${peerId}`, options)
    } else {
      assembled.membership.learn(readContacts(store))
      assembled.membership.greet(bootstrap)
    }
    const found = settings
    world.entered(peerId, found)
    assembled.startMembership()
    await settle(assembled, found, { ...options, clock, release })
    queries = createQueryHost({
      queries: world
        .queriesOf(peerId)
        .filter(({ order }) => order === undefined || release !== olderRelease)
        .map(held),
      dataDirectory: `/${storageId}`,
      connect: readModels.connect,
      source: eventSource(assembled, null),
      clock,
      log: silentLog,
      history: readHistory(store, found.clusterId),
    })
    await queries.start()
    const started = createRunningNode({
      parts: assembled,
      clock,
      settings: found,
      queries,
      copies: createCopies({
        ...{ self: peerId, rpc, clock, log: silentLog },
        checkMember: from => checkMember(assembled.state(), from),
      }),
    })
    running = started
    if (world.removes)
      startRemovals({
        ...{
          self: peerId,
          rpc,
          clock,
          log: silentLog,
          parts: assembled,
          aggregates,
          store,
          closed: closed.signal,
        },
        here: {
          queries: (partition, wanted) => placesOfQueries(started.queries, partition, wanted),
          archive: () => null,
        },
        copies: started.copies,
        consumers: async () => [],
        consumersApi: { list: async () => [], parked: async () => [] },
      })
    state = 'ready'
    story.tell(`${peerId} is ready`)
  }

  /** It answers nobody any more, and ends. */
  function onRemoved(own: SimulatedProcess, error: Error): void {
    if (process !== own || isGone) return
    story.tell(`${peerId} ends: ${error.message}`)
    isGone = true
    failure = error.message
    state = 'stopping'
    running = undefined
    void closeAll?.().then(() => end(own, 'failed'))
  }

  function onFatal(own: SimulatedProcess, error: Error): void {
    if (process !== own) return
    const isExpected =
      hasCode(error, 'STORE_FULL', 'EVENT_STORE_ERROR') ||
      (olderCopy !== undefined && hasCode(error, 'STORE_OUTDATED'))
    if (!isExpected) {
      world.violated(`${peerId} stopped because of a broken invariant: ${error.message}`)
    }
    story.tell(`${peerId} stops by itself: ${error.message}`)
    failure = error.message
    state = 'stopping'
    running = undefined
    void closeAll?.().then(() => end(own, 'failed'))
  }

  return {
    peerId,
    role,
    disk,
    get state() {
      return process?.state === 'paused' ? 'paused' : state
    },
    get isGone() {
      return isGone
    },
    get isOlder() {
      return release === olderRelease
    },
    get failure() {
      return failure
    },
    get parts() {
      return parts
    },
    get running() {
      return running
    },
    database: query => databases.get(query),
    start(bootstrap, expect) {
      if (process !== undefined || isGone) return
      incarnation += 1
      release = installed
      const own = createSimulatedProcess({
        time,
        rate,
        wallTimeMs: () => wallTimeMs + clockOffMs,
        onUncaught(error) {
          const why = error instanceof Error ? (error.stack ?? error.message) : String(error)
          world.violated(`${peerId} ended by an error that nobody caught: ${why}`)
        },
      })
      process = own
      state = 'starting'
      failure = undefined
      story.tell(`${peerId} starts`)
      run(own, { bootstrap, expect }).catch((error: unknown) => {
        if (process !== own) return
        failure = error instanceof Error ? error.message : String(error)
        story.tell(`${peerId} cannot start: ${failure}`)
        if (!isGlynError(error)) world.violated(`${peerId} cannot start: ${failure}`)
        end(own, 'failed')
      })
    },
    installOlder() {
      installed = olderRelease
    },
    upgrade() {
      installed = newRelease
    },
    setClockOff(ms) {
      clockOffMs = ms
    },
    crash() {
      if (process === undefined) return
      story.tell(`${peerId} crashes`)
      end(process, 'down')
    },
    pause() {
      if (process?.state !== 'running') return
      story.tell(`${peerId} stands still`)
      process.pause()
    },
    resume() {
      if (process?.state !== 'paused') return
      story.tell(`${peerId} goes on`)
      process.resume()
    },
    stop() {
      const own = process
      const assembled = parts
      const close = closeAll
      if (own?.state !== 'running' || state !== 'ready' || assembled === undefined || close === undefined)
        return
      story.tell(`${peerId} is told to stop`)
      state = 'stopping'
      const leave = async (): Promise<void> => {
        await assembled.reactions.drain()
        await assembled.reconciler.handOver({ timeoutMs: handOverTimeoutMs })
        const isFinished = (): boolean => assembled.host.pendingCount() + assembled.router.underWay() === 0
        await waitUntil(isFinished, { clock: own.clock, timeoutMs: finishTimeoutMs })
        await close()
        story.tell(`${peerId} has stopped`)
        end(own, 'down')
      }
      own.take(() => {
        leave().catch((error: unknown) => world.violated(`${peerId} cannot stop: ${String(error)}`))
      })
    },
    call<T>(action: (running: RunningNode) => Promise<T>): Promise<T> {
      const own = process
      return new Promise<T>((resolve, reject) => {
        if (own === undefined) {
          reject(new GlynError('UNAVAILABLE', `${peerId} does not run`))
          return
        }
        own.onKill(() => reject(new GlynError('OUTCOME_UNKNOWN', `${peerId} died`)))
        own.take(() => {
          if (running === undefined) reject(new GlynError('UNAVAILABLE', `${peerId} does not serve yet`))
          else action(running).then(resolve, reject)
        })
      })
    },
  }
}

/** Ids of keys and what is made with them are random, and would make every run another one: data rest as they are here. */
function withoutSubject({ subject: _, ...rest }: AnyAggregate): AnyAggregate {
  return rest
}
