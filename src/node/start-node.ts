// The life of a node: open, listen, form or join or come back, serve. It closes in the reverse order, see `node-shutdown.ts`; the
// order among its parts is in `parts/parts-lifecycle.ts`.
import { join } from 'node:path'
import type { AggregateBinding } from '../aggregates/aggregate-host.ts'
import { gatherAggregates } from '../aggregates/loaded-aggregates.ts'
import { nameLinkedCode } from '../aggregates/name-linked-code.ts'
import { checkPositive, checkSharedSettings } from '../api/check-arguments.ts'
import { type GlynNode, withDefinitions } from '../api/glyn-node.ts'
import type { NodeApi } from '../api/node-api.ts'
import { serveClients } from '../client/client-calls.ts'
import type { ClusterSettings } from '../cluster/cluster-state.ts'
import {
  awaitClusterState,
  formCluster,
  joinCluster,
  waitsForOthers,
  waitUntil,
} from '../cluster/enter-cluster.ts'
import {
  logRecoveryAudit,
  readClusterSettings,
  readContacts,
  readHistory,
  readRemoval,
  rememberRemoval,
} from '../cluster/node-settings.ts'
import { removedError } from '../cluster/removed-peers.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { thisRelease } from '../core/level.ts'
import type { Log } from '../core/log.ts'
import { checkName } from '../core/names.ts'
import { startStallDetector } from '../core/stall-detector.ts'
import { coverageProblems, uncoveredKinds } from '../diagnosis/history-coverage.ts'
import { watchReadiness } from '../diagnosis/readiness.ts'
import { openKeyLocation } from '../features/archive/keys/node-key-copy.ts'
import { checkKeepLocal, checkNothingOffloaded, openArchive } from '../features/archive/node-archive.ts'
import { createOffloadBounds, oldEventsOfNode } from '../features/archive/offload/offload-bounds.ts'
import { connectOffloadedHistory } from '../features/archive/offload/offloaded-history.ts'
import { startArchiveServices } from '../features/archive/start-archive.ts'
import { retryAfterReload } from '../features/dead-letters/retry-after-reload.ts'
import { attachNode, type GlynStore } from '../features/glyn-store/glyn-store.ts'
import { replicatedStoreOfNode, sharedStoreOfNode } from '../features/glyn-store/store-of-node.ts'
import { startQueries } from '../features/queries/start-queries.ts'
import { watchCode } from '../features/reload/watch-code.ts'
import { checkShareable, checkStoreMode, startShared } from '../features/shared-store/shared-start.ts'
import type { StoreGate } from '../features/shared-store/store-gate.ts'
import { createRpc } from '../mesh/create-rpc.ts'
import { freeReserve, keepReserve } from '../platform/disk-reserve.ts'
import { releaseMemoryWhenIdle } from '../plugin/release-memory.ts'
import { learnHeads } from '../pubsub/learn-heads.ts'
import { decryptingFeed } from '../readers/decrypt-events.ts'
import type { HostedHandler, HostedProcess } from '../readers/reactions/hosted-reactions.ts'
import { loadReactions } from '../readers/reactions/load-reactions.ts'
import { canPark } from '../readers/reactions/reaction.ts'
import { defaultTiming } from '../replication/raft-engine.ts'
import { levelSetting } from '../store/check-write.ts'
import type { LocalStore } from '../store/store.ts'
import { pause } from '../time/waiting.ts'
import { assembleNode } from './assemble-node.ts'
import { createNodeApi } from './create-node-api.ts'
import type { CompleteNodeOptions, NodeOptions } from './node-options.ts'
import type { NodeParts } from './node-parts.ts'
import { type NodePorts, systemPorts } from './node-ports.ts'
import { createNodeShutdown } from './node-shutdown.ts'
import type { NodeTuning } from './node-tuning.ts'
import { chooseStore } from './store-choice.ts'

/** Implements `createNode`. Tests pass `pace` to shorten intervals, and `ports` to run on virtual time. */
export async function startNode(
  given: NodeOptions,
  pace: NodeTuning = {},
  ports: NodePorts = systemPorts,
): Promise<GlynNode> {
  const { options: chosen, shared, wrapper } = chooseStore(given)
  checkOptions(chosen)
  checkKeepLocal(chosen, shared)
  const options = { ...chosen, bootstrap: chosen.bootstrap.map(ports.parseContactAddress) }
  const { log, onProgress } = options
  const { clock } = ports
  const startedAt = clock.now()
  const ending = createNodeShutdown(options)
  const { signal } = ending

  try {
    // The code that it runs, and what it remembers.
    const loaded = await gatherAggregates({
      configDirectory: options.configDirectory,
      aggregates: options.aggregates ?? [],
    })
    checkShareable(loaded.bindings, shared)
    const archive = await openArchive(options.archive, shared, ports)
    const keysTo = await openKeyLocation(options.keysTo, archive, ports)
    const reacting = await gatherReactions(options)
    const pluginProblems = [...loaded.problems, ...reacting.problems]
    let aggregateProblems = loaded.problems
    for (const problem of pluginProblems) log.warn({}, problem)
    const { compressAfter } = options
    const opening = ports.openDirectory({
      path: options.dataDirectory,
      log,
      signal,
      onProgress,
      onTaken: ending.fail,
      packing: compressAfter === undefined ? undefined : { ...pace.blocks, newestEvents: compressAfter },
    })
    // The HTTP server loads while the writer thread starts. If loading fails, the error is thrown where the module is used.
    const hasServer = options.certificateEnds !== undefined
    await Promise.allSettled([opening, hasServer && import('../server/control-server.ts')])
    const directory = await opening
    ending.onClose(() => directory.close())
    ending.onClose(keepReserve(directory.path, { clock, log }))
    const { store } = directory
    if (archive === undefined) checkNothingOffloaded(store, readClusterSettings(store))
    // In a shared store, a new node finds snapshots of others, whose rules it does not know.
    const hasOlder = shared === undefined || readClusterSettings(store) !== undefined
    await nameLinkedCode(loaded, store, { hasOlder })
    await logRecoveryAudit(store, log)
    const historyProblems = coverageProblems(uncoveredKinds(store, loaded.bindings), loaded.bindings)
    for (const problem of historyProblems) log.error({}, `history: ${problem}`)
    let settings = readClusterSettings(store)
    // Whoever still works reads old events.
    const readable = new AbortController()
    ending.onClose(() => readable.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping')))
    const offloadedHistory =
      archive === undefined
        ? undefined
        : connectOffloadedHistory({
            archive,
            clock,
            log,
            store,
            closed: readable.signal,
            cluster: () => settings?.clusterId ?? '',
          })
    checkSettings(options, settings)
    checkStoreMode(options, settings, shared)
    const removedFrom = readRemoval(store)
    if (removedFrom !== undefined) throw removedError(directory.identity.peerId, removedFrom)
    await offloadedHistory?.offloaded.checkAtStart()

    // The shared store, if there is one, and the others.
    const { gate, mode, claim, awaitHeads, ...start } = startShared({
      shared,
      store,
      clock,
      log,
      onProgress,
      signal,
      createClusterId: ports.createClusterId,
    })
    if (shared !== undefined) ending.onClose(() => shared.close())
    const connect: typeof start.connect = async binding => {
      await start.connect(binding)
      if (shared?.file !== undefined) await directory.keep(shared.file)
    }
    // One that joins is told first how many partitions there are.
    if (settings !== undefined || !waitsForOthers(options)) await connect(settings ?? options)
    const mesh = await ports.startMesh({ options, directory, clock })
    ending.onClose(() => mesh.stop())
    const standstill = pace.refusesLateRequests === false ? undefined : startStallDetector(clock)
    ending.onClose(() => standstill?.stop())
    const rpc = createRpc({ mesh, clock, log, ...(standstill === undefined ? {} : { standstill }) })
    const clients = serveClients(rpc, clock, log)
    const name = options.name ?? mesh.peerId.slice(-6)
    const parts = assembleNode({
      mesh,
      rpc,
      store,
      ...(gate === undefined ? {} : { shared: gate.store }),
      keys: directory.keys,
      clock,
      random: ports.random,
      createSubjectKey: ports.createSubjectKey,
      ...(ports.claimSecret === undefined ? {} : { claimSecret: ports.claimSecret }),
      log,
      timing: options.timing ?? defaultTiming,
      startThread: ports.startThread,
      ...pace.limits,
      ...(pace.release === undefined ? {} : { release: pace.release }),
      topic: options.topic,
      scope: options.scope,
      name,
      role: options.role,
      zone: options.zone,
      oldEvents: oldEventsOfNode(options, store, settings?.partitions),
      aggregates: loaded.bindings,
      aggregateProblems: () => aggregateProblems,
      codeMayChange: options.reload === true,
      handlers: reacting.handlers,
      processes: reacting.processes,
      settings: () => settings,
      ...(ports.watchGroup === undefined ? {} : { watch: ports.watchGroup }),
      onFatal(error) {
        ports.onClosing?.(error, 'failed')
        ending.fail(error)
      },
      onStoreFailed(error) {
        if (!hasCode(error, 'STORE_FULL')) return
        const bytes = freeReserve(directory.path)
        if (bytes > 0) log.info({ bytes }, 'node: the room that was kept for a full disk is free now')
      },
      onRemoved(error, { hasLeft }) {
        // Closing waits for what is being written.
        rememberRemoval(store, settings?.clusterId ?? '').catch((reason: unknown) =>
          log.warn({ error: String(reason) }, 'node: that it was removed could not be written down'),
        )
        ports.onClosing?.(error, 'removed')
        ending.removed(error, { hasLeft })
      },
      isolationWarning: {
        warn(text) {
          if (ending.isServing() || onProgress === undefined) log.warn({}, `cluster: ${text}`)
          else onProgress(text)
        },
      },
    })
    ending.onClose(() => parts.stop())
    ports.onAssembled?.(parts)
    parts.reactions.setUnloadedProcesses(reacting.unloaded)
    // Before this node leads anything: what a handler starts from is what was committed before.
    await parts.reactions.start()
    parts.start()

    // Its cluster.
    const entry = { ...options, signal, storeMode: mode }
    if (settings === undefined) {
      if (waitsForOthers(options)) {
        settings = await joinCluster(parts, entry, store)
        await connect(settings ?? options)
      }
      settings ??= await formCluster(parts, claim, entry)
    } else {
      onProgress?.(`coming back to cluster ${settings.clusterId}`)
      parts.membership.learn(readContacts(store))
      parts.membership.greet(options.bootstrap)
    }
    const { clusterId, partitions } = settings
    parts.startMembership()
    // A restore can require a higher level than this release otherwise needs.
    const release = pace.release ?? thisRelease
    const needed = Math.max(release.needed, Number(store.settings().get(levelSetting) ?? 0))
    await awaitClusterState(parts, settings, { ...entry, clock, release: { ...release, needed } })
    const heads = parts.sharedFeed === undefined ? await learnHeads(parts, { ...entry, clock }) : undefined
    if (heads !== undefined) ending.onClose(heads.stop)
    if (parts.sharedFeed !== undefined) await awaitHeads(parts.sharedFeed)
    // What was forgotten while this node was away must not be shown once more.
    await parts.erasure.whenReady()

    // What is asked of it.
    const history = readHistory(store, clusterId)
    const queries = await startQueries({ options, directory, parts, history, ports })
    ending.onClose(() => queries.close())
    ending.onClose(parts.inbox.onMessage(message => queries.deliver(message)))
    const closed = new AbortController()
    ending.onClose(() => closed.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping')))
    log.info({ peerId: mesh.peerId, clusterId, addresses: mesh.addresses() }, 'node: ready')
    const { keepLocalMs } = options
    const boundOf = createOffloadBounds({
      self: mesh.peerId,
      rpc: parts.rpc,
      parts,
      store,
      queries,
      newestEntries: pace.newestEntries,
      clock,
      consumers: () => api.consumers.list(),
      offloads: keepLocalMs !== undefined,
      isArchiveEnough: options.archiveAlone === true,
      isConnected: peerId => mesh.isConnected(peerId),
    })
    const backups = startArchiveServices({
      self: mesh.peerId,
      clock,
      random: ports.random,
      log,
      store,
      keys: directory.keys,
      parts,
      settings,
      archive,
      offloadedHistory,
      keysTo,
      boundOf,
      keepLocalMs,
      pace,
      isServing: ending.isServing,
      closed: closed.signal,
    })
    const aggregates = loaded.bindings
    /** Its code is new. */
    let tellProcess = (_: string): void => {}
    if (options.configDirectory !== null) {
      const stop = watchCode({
        options,
        configDirectory: options.configDirectory,
        clock,
        parts,
        store,
        bindings: aggregates,
        loaded: { aggregates: loaded.parts, processes: reacting.parts, handlers: reacting.handlers },
        check: bindings => checkShareable(bindings, shared),
        onProcess: process => tellProcess(process),
        onProblems(problems) {
          aggregateProblems = problems
          pluginProblems.splice(0, Number.POSITIVE_INFINITY, ...problems, ...reacting.problems)
          const uncovered = coverageProblems(uncoveredKinds(store, aggregates), aggregates)
          historyProblems.splice(0, Number.POSITIVE_INFINITY, ...uncovered)
        },
      })
      ending.onClose(stop)
    }
    if (options.ownProcess === true) {
      const written = (): number =>
        parts.feed
          .heads()
          .values()
          .reduce((sum, head) => sum + head, 0)
      ending.onClose(releaseMemoryWhenIdle({ log, written }))
    }
    const { isServing } = ending
    const isStoreDown = (): boolean => gate !== undefined && gate.problem() !== null
    const watch = watchReadiness({
      clock,
      log,
      store,
      parts,
      queries: queries.status,
      isServing,
      isStoreDown,
      unknownHeads: () => heads?.unknown() ?? 0,
    })
    ending.onClose(watch.stop)
    const { readiness } = watch
    const api: NodeApi = createNodeApi({
      mesh,
      rpc: parts.rpc,
      clock,
      log,
      parts,
      directory,
      gate,
      queries,
      aggregates,
      settings,
      name,
      startedAt,
      historyProblems,
      pluginProblems,
      ending,
      readiness,
      closed: closed.signal,
      certificateEnds: options.certificateEnds ?? (() => null),
      archive: backups.state,
      archiveApi: backups.api,
      createCommandId: ports.createCommandId,
      random: ports.random,
      addKeyCopy: backups.addKeyCopy,
    })
    if (wrapper !== undefined) {
      const { append } = api
      const node = { clusterId, partitions, parts, append, store, gate, aggregates, clock }
      ending.onClose(attachStore(wrapper, node))
    }
    ending.started(async () => {
      const deadline = clock.now() + finishMsMax
      await finishWork(parts, { clock, log, questions: queries.waiting })
      await backups.finalCopy?.(Math.max(finalCopyMsMin, deadline - clock.now()))
    })
    clients.attach(api)
    ports.onStarted?.({ parts, queries })
    const telling = { processes: api.processes, clock, log, signal: closed.signal }
    tellProcess = process => {
      if (canPark({ level: () => parts.state().level })) void retryAfterReload(process, telling)
    }
    for (const { name: process } of parts.reactions.processNames()) tellProcess(process)
    return { ...withDefinitions(api), control: null, http: null }
  } catch (error) {
    await ending.abortStart()
    throw error
  }
}

// What a node does before it closes in good order: it finishes what it accepted, and hands over what it leads.

/**
 * For all of it. Supervisors kill a process some time after they asked it to stop, Docker after ten seconds; closing takes some time,
 * too. Whoever still waits then, for a query that does not get there for instance, is told that the node stops.
 */
const finishMsMax = 5000
/** The final copy to the archive gets this long even if the rest has used up its time. */
const finalCopyMsMin = 2000
/** Between the last answer and hanging up, for a node that has handed something over. */
const lingerMs = 300
/** Leaderships may still arrive during the first. */
const handOverRoundsMax = 3

async function finishWork(
  parts: Pick<NodeParts, 'reactions' | 'host' | 'router' | 'leaderWait' | 'reconciler'>,
  { clock, log, questions }: { readonly clock: Clock; readonly log: Log; readonly questions: () => number },
): Promise<void> {
  const { reactions, host, router, leaderWait, reconciler } = parts
  const deadline = clock.now() + finishMsMax
  const leftMs = (): number => Math.max(0, deadline - clock.now())
  await reactions.drain()
  const isFinished = (): boolean =>
    host.pendingCount() + router.underWay() + leaderWait.waiting() + questions() === 0
  for (let round = 0; round < handOverRoundsMax; round += 1) {
    const { led, left } = await reconciler.handOver({ timeoutMs: leftMs() })
    if (left > 0) log.warn({ left }, 'node: some leaderships could not be handed over in time')
    const isDone = await waitUntil(isFinished, { clock, timeoutMs: leftMs() })
    if (led === left || !isDone) break
    // That this node hangs up costs the others some time, just when they take up what they were handed. And what was
    // on its way to this node when it said goodbye arrives meanwhile.
    await pause(clock, lingerMs)
  }
}

// The handlers and processes of a node: the files of the config directory and those given in code.

interface GatheredReactions {
  readonly handlers: readonly HostedHandler[]
  readonly processes: readonly HostedProcess[]
  /** Files that are not used, a line each: path and cause. */
  readonly problems: readonly string[]
  /** Files of processes that have failed. */
  readonly unloaded: readonly string[]
  /** All files of processes that were read. */
  readonly parts: Awaited<ReturnType<typeof loadReactions>>['parts']
}

async function gatherReactions({
  configDirectory,
  handlers = [],
  processes = [],
}: CompleteNodeOptions): Promise<GatheredReactions> {
  const inCode = processes.map(definition => ({ definition, file: null }))
  if (configDirectory === null) return { handlers, processes: inCode, problems: [], unloaded: [], parts: [] }
  const folders = {
    handlers: join(configDirectory, 'handlers'),
    processes: join(configDirectory, 'processes'),
  }
  const found = await loadReactions(folders)
  return {
    handlers: [...handlers, ...found.handlers],
    processes: [...inCode, ...found.processes],
    problems: found.problems,
    unloaded: found.unloaded,
    parts: found.parts,
  }
}

// What has to be so before a node starts: options that can be, and a data directory that belongs to the cluster they name.

/** Throws INVALID_ARGUMENT and NON_POSITIVE_ARGUMENT. */
function checkOptions(options: CompleteNodeOptions): void {
  checkName('topic', options.topic)
  checkName('scope', options.scope)
  checkPositive('partitions', options.partitions)
  checkPositive('replicas', options.replicas)
  if (options.expect !== undefined) checkPositive('expect', options.expect)
  if (options.replaceAfterMs !== undefined) checkSharedSettings({ replaceAfterMs: options.replaceAfterMs })
}

/** A directory that belongs to a cluster comes back to that cluster, or not at all: throws CLUSTER_MISMATCH. */
function checkSettings(options: CompleteNodeOptions, settings: ClusterSettings | undefined): void {
  if (settings === undefined) return
  for (const field of ['topic', 'scope'] as const) {
    if (settings[field] === options[field]) continue
    throw new GlynError(
      'CLUSTER_MISMATCH',
      `${options.dataDirectory ?? 'this node'} belongs to cluster ${settings.clusterId} with the ${field} ${settings[field]}, ` +
        `but ${field} is ${options[field]}; start it with --${field} ${settings[field]}, or use another data directory`,
    )
  }
}

// A `glynStore` learns of the node that runs on it: from then on its methods go through that node.

/** Throws ALREADY_RUNNING when another node runs on it. Returns how the node lets go of it. */
function attachStore(
  wrapper: GlynStore,
  init: {
    readonly clusterId: string
    readonly partitions: number
    readonly parts: NodeParts
    readonly clock: Clock
    readonly append: NodeApi['append']
    readonly store: LocalStore
    /** Undefined: the events rest on the nodes. */
    readonly gate: StoreGate | undefined
    readonly aggregates: ReadonlyMap<string, AggregateBinding>
  },
): () => void {
  const { clusterId, partitions, append, store, gate, aggregates } = init
  const { router, host, remote, sharedFeed, engine, feed, logCopy, erasure, partitionOf } = init.parts
  const facts = { clusterId, scope: wrapper.scope, partitions, partitionOf, router, host, remote, append }
  return attachNode(
    wrapper,
    gate !== undefined && sharedFeed !== undefined
      ? sharedStoreOfNode({ ...facts, store: gate.store, feed: sharedFeed })
      : replicatedStoreOfNode({
          ...facts,
          clock: init.clock,
          store,
          engine,
          logCopy,
          feed: decryptingFeed(feed, erasure.cipher),
          cipher: erasure.cipher,
          hasSubjects: type => aggregates.get(type)?.definition.subject !== undefined,
        }),
  )
}
