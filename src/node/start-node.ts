// The only way to build a node, for production, the simulator and tests. A start has four steps: open the storage, assemble the
// parts, enter the cluster, and start the features. Each resource is registered with `shutdown`, which closes them in reverse order.

import { definitionName } from '../aggregates/code-calls.ts'
import { checkPositive, checkSharedSettings } from '../api/check-arguments.ts'
import { type ClusterStanding, nameCluster, standingField } from '../api/cluster-standing.ts'
import { type GlynNode, withDefinitions } from '../api/glyn-node.ts'
import type { NodeApi } from '../api/node-api.ts'
import { routesField } from '../api/routes-api.ts'
import { serveClients } from '../client/client-calls.ts'
import type { ClusterSettings } from '../cluster/cluster-state.ts'
import { awaitClusterState, formCluster, joinCluster, waitsForOthers } from '../cluster/enter-cluster.ts'
import {
  forgetRemoval,
  logRecoveryAudit,
  readClusterSettings,
  readContacts,
  readHistory,
  readRemoval,
  rememberRemoval,
} from '../cluster/node-settings.ts'
import { removedError } from '../cluster/removed-peers.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { faultOf } from '../core/faults.ts'
import { thisRelease } from '../core/level.ts'
import { checkName } from '../core/names.ts'
import { startStallDetector } from '../core/stall-detector.ts'
import { hints } from '../core/terminal-hints.ts'
import type { UnsentBytes } from '../core/unsent-bytes.ts'
import { watchReadiness } from '../diagnosis/readiness.ts'
import {
  checkKeepLocal,
  checkNothingOffloaded,
  connectOffloadedHistory,
  type ObjectStore,
  type OffloadedHistory,
  oldEventsOfNode,
  openArchive,
  openKeyLocation,
} from '../features/archive/index.ts'
import { claimsSubject } from '../features/claims/index.ts'
import { attachStore } from '../features/glyn-store/index.ts'
import { startQueries } from '../features/queries/index.ts'
import { type RunningRoutes, startRoutes } from '../features/routes/index.ts'
import { checkStoreMode, type SharedStart, startShared } from '../features/shared-store/index.ts'
import { whenAvailable } from '../log-engine/open-cache.ts'
import { toMachineError } from '../machine/diagnose-file.ts'
import { createClientQueues } from '../mesh/client-queues.ts'
import { createRpc } from '../mesh/create-rpc.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { CompleteNodeOptions } from '../options/node-defaults.ts'
import type { NodeOptions } from '../options/node-options.ts'
import type { DataDirectory } from '../platform/data-directory.ts'
import { freeReserve, keepReserve } from '../platform/disk-reserve.ts'
import { limitHeapGrowth, releaseMemoryWhenIdle } from '../plugin/release-memory.ts'
import { openPluginThreads, type PluginThreads } from '../plugin/sharing/plugin-threads.ts'
import { learnHeads } from '../pubsub/learn-heads.ts'
import { instanceType } from '../readers/process/process-aggregate.ts'
import { defaultTiming } from '../replication/raft-engine.ts'
import { levelSetting } from '../store/check-write.ts'
import { type CodeGuard, createCodeGuard, unguarded } from '../time/code-guard.ts'
import { createStampClock, noStamps } from '../time/stamp-clock.ts'
import { type ApplicationCode, loadApplicationCode } from './application-code.ts'
import { assembleNode } from './assemble-node.ts'
import type { NodeParts } from './node-parts.ts'
import { type NodePorts, systemPorts } from './node-ports.ts'
import { createNodeShutdown, finishWork, type NodeShutdown, storeCommitIndexes } from './node-shutdown.ts'
import type { NodeTuning } from './node-tuning.ts'
import { endWhenMistaken, guardApi, guardMistaken } from './read-guard.ts'
import { type BaseContext, startFeatures } from './start-features.ts'
import { refuseCache, type StartedLog, startLog } from './start-log.ts'
import { startUnsentBytes } from './start-unsent-bytes.ts'
import { type ChosenStore, chooseStore } from './store-choice.ts'

/** Supervisors kill a process soon after they asked it to stop; Docker waits ten seconds. Closing takes some time, too. */
const finishMsMax = 5000
/** The final copy to the archive gets this long even if the rest has used up its time. */
const finalCopyMsMin = 2000
const codeTimeoutMsDefault = 10_000

/** What all steps of a start share. */
interface Start {
  readonly options: CompleteNodeOptions
  readonly tuning: NodeTuning
  readonly ports: NodePorts
  readonly shutdown: NodeShutdown
  readonly code: ApplicationCode
  readonly startedAt: number
  readonly unsent: UnsentBytes
  readonly shortages: BaseContext['shortages']
  /** True if the data directory must get a new identity. */
  readonly renewsIdentity: boolean
  /** Undefined until the node belongs to a cluster. */
  settings: ClusterSettings | undefined
  /** True once this process has joined an existing cluster with an empty data directory. */
  isNewMember?: boolean
}

interface Storage {
  readonly directory: DataDirectory
  readonly archive: ObjectStore | undefined
  readonly keysTo: ObjectStore | undefined
  readonly offloadedHistory: OffloadedHistory | undefined
  readonly sharing: SharedStart
  /** Undefined if Raft commits the log. */
  readonly startedLog: StartedLog | undefined
  readonly threads: PluginThreads
}

/** Implements `createNode`. Tests pass `tuning` to shorten intervals, and `ports` to run on virtual time. */
export async function startNode(
  input: NodeOptions,
  tuning: NodeTuning = {},
  ports: NodePorts = systemPorts,
): Promise<GlynNode> {
  const choice = chooseStore(input)
  try {
    return await attemptStart(choice, { tuning, ports, renewsIdentity: false })
  } catch (error) {
    // A cache holds no votes, so a removed node can return as a new member, and keep its cache.
    if (choice.logChoice === undefined || !hasCode(error, 'MEMBER_REMOVED')) throw error
    choice.options.log.info({}, 'node: the cluster has removed this node, so it takes a new identity')
    return await attemptStart(choice, { tuning, ports, renewsIdentity: true })
  }
}

async function attemptStart(
  { options: chosen, shared, logChoice, wrapper }: ChosenStore,
  { tuning, ports, renewsIdentity }: Pick<Start, 'tuning' | 'ports' | 'renewsIdentity'>,
): Promise<GlynNode> {
  checkOptions(chosen)
  checkKeepLocal(chosen, shared)
  const options = { ...chosen, bootstrap: chosen.bootstrap.map(ports.parseContactAddress) }
  const startedAt = ports.clock.now()
  const shutdown = createNodeShutdown(options, ports.clock)
  // Filling a cache leaves as much garbage as a burst of commands does.
  if (options.ownProcess === true && logChoice !== undefined) limitHeapGrowth()
  try {
    const shortages = ports.watchMachine?.(options.log) ?? (() => [])
    const code = await loadApplicationCode(options, shared)
    const unsent = startUnsentBytes(ports.clock, options.log, tuning.unsentLimits)
    const start: Start = {
      options,
      tuning,
      ports,
      shutdown,
      code,
      startedAt,
      unsent,
      shortages,
      renewsIdentity,
      settings: undefined,
    }
    const storage = await openStorage(start, { shared, logChoice })
    // Routes need nothing of the cluster, so their threads start meanwhile. A failure is thrown below.
    const loadingRoutes = loadRoutes(start, storage)
    const settledRoutes = loadingRoutes.catch(() => undefined)
    shutdown.onClose(async () => await (await settledRoutes)?.close())
    const { mesh, parts, clients } = await startParts(start, storage)
    const { settings, unknownHeads } = await enterCluster(start, storage, parts)
    const context = await createContext(start, storage, { mesh, parts, settings })
    const routes = await loadingRoutes
    // They must close before the parts that they call.
    if (routes !== undefined) shutdown.onClose(routes.close)
    const { api, finish, retryProcess } = serve(start, storage, context, { unknownHeads, routes })
    if (wrapper !== undefined)
      shutdown.onClose(
        attachStore(wrapper, { ...context, append: api.append }, store =>
          guardMistaken(guardApi(store, parts.logEngine), () => parts.membership.refusal() !== null),
        ),
      )
    shutdown.started(finish)
    clients.attach(api)
    parts.membership.onRefusal(clients.endStreams)
    ports.onStarted?.({ parts, queries: context.queries })
    parts.reactions.holds.onResumed(name => retryProcess(name, true))
    for (const { name } of parts.reactions.processNames()) retryProcess(name, false)
    return { ...withDefinitions(api), control: null, http: null }
  } catch (error) {
    // A fatal error explains the failure only if it came before the clean-up.
    try {
      shutdown.throwIfFailed()
      throw toMachineError(error)
    } finally {
      await shutdown.abortStart()
    }
  }
}

/** Opens the archive, the data directory and the shared store, and checks that they fit the options and each other. */
async function openStorage(
  start: Start,
  { shared, logChoice }: Pick<ChosenStore, 'shared' | 'logChoice'>,
): Promise<Storage> {
  const { options, tuning, ports, shutdown } = start
  const { log, onProgress, compressAfter } = options
  const { clock } = ports
  const { signal } = shutdown
  await ports.refuseDuplicate?.(options, signal)
  const archive = await openArchive(options.archive, shared, ports)
  const keysTo = await openKeyLocation(options.keysTo, archive, ports)
  const opening = ports.openDirectory({
    path: options.dataDirectory,
    log,
    signal,
    onProgress,
    onTaken: shutdown.fail,
    isCache: logChoice !== undefined,
    renewsIdentity: start.renewsIdentity,
    packing: compressAfter === undefined ? undefined : { ...tuning.blocks, newestEvents: compressAfter },
  })
  // The HTTP server loads while the writer thread starts. If loading fails, the error is thrown where the module is used.
  const hasServer = options.certificateEnds !== undefined
  await Promise.allSettled([opening, hasServer && import('../server/control-server.ts')])
  const directory = await opening
  shutdown.onClose(() => directory.close())
  shutdown.onClose(keepReserve(directory.path, { clock, log }))
  const { store } = directory
  if (start.renewsIdentity) await forgetRemoval(store)
  if (logChoice === undefined) refuseCache(directory, readClusterSettings(store))
  const startedLog = logChoice && (await startLog(logChoice, directory, start))
  shutdown.throwIfFailed()
  if (startedLog !== undefined) start.isNewMember = startedLog.isNewMember
  const settings = readClusterSettings(store)
  start.settings = settings
  if (archive === undefined) checkNothingOffloaded(store, settings)
  await start.code.bindTo(store)
  await logRecoveryAudit(store, log)
  // Offloaded events stay readable until all parts have stopped.
  const closed = abortOnClose(shutdown)
  const cluster = (): string => start.settings?.clusterId ?? ''
  const offloadedHistory = archive && connectOffloadedHistory({ archive, clock, log, store, closed, cluster })
  checkSettings(options, settings)
  checkStoreMode(options, settings, shared)
  const removedFrom = readRemoval(store)
  if (removedFrom !== undefined) throw removedError(directory.identity.peerId, removedFrom)
  await offloadedHistory?.offloaded.checkAtStart()

  const sharing = startShared({
    shared,
    store,
    clock,
    log,
    onProgress,
    signal,
    createClusterId: ports.createClusterId,
  })
  if (shared !== undefined) shutdown.onClose(() => shared.close())
  const connect: SharedStart['connect'] = async binding => {
    await sharing.connect(binding)
    if (shared?.file !== undefined) await directory.keep(shared.file)
  }
  // A node that joins must first learn the number of partitions.
  if (settings !== undefined || !waitsForOthers(options)) await connect(settings ?? options)
  const threads = openPluginThreads({
    sharedThreads: options.sharedThreads,
    threadPreload: options.threadPreload,
    dataDirectory: directory.path,
    startThread: ports.startThread,
    limits: tuning.sharedThreads,
    clock,
    log,
  })
  shutdown.onClose(() => threads.close())
  return {
    directory: startedLog?.directory ?? directory,
    archive,
    keysTo,
    offloadedHistory,
    sharing: { ...sharing, connect },
    startedLog,
    threads,
  }
}

function startCodeGuard({ options, ports, shutdown }: Start): CodeGuard {
  const { codeTimeoutMs = codeTimeoutMsDefault, log, logsToStderr = false } = options
  const watchdog = codeTimeoutMs === 0 ? undefined : ports.startWatchdog?.(log, { logsToStderr })
  if (watchdog === undefined) return unguarded
  shutdown.onClose(() => watchdog.close())
  return createCodeGuard({ watchdog, limitMs: codeTimeoutMs, clock: ports.clock, log })
}

/** Listens on the mesh, and starts the parts that run before the node belongs to a cluster. */
async function startParts(
  start: Start,
  { directory, keysTo, threads, startedLog, sharing: { gate } }: Storage,
): Promise<{
  readonly mesh: Mesh
  readonly parts: NodeParts
  readonly clients: ReturnType<typeof serveClients>
}> {
  const { options, tuning, ports, shutdown, code } = start
  const { log, onProgress } = options
  const { clock } = ports
  const { store } = directory
  const codeGuard = startCodeGuard(start)
  const mesh = await ports.startMesh({ options, directory, clock })
  shutdown.onClose(() => mesh.stop())
  const stallDetector = tuning.refusesLateRequests === false ? undefined : startStallDetector(clock)
  shutdown.onClose(() => stallDetector?.stop())
  const isMember = (peerId: string): boolean => parts.lookup.isMember(peerId)
  const clientQueues = createClientQueues({ mesh, clock, unsent: start.unsent, isMember })
  const stamps = gate === undefined ? createStampClock(clock) : noStamps
  const rpc = createRpc({
    mesh,
    clock,
    log,
    clientQueues,
    stamps: { clock: stamps, isMember, clusterId: () => start.settings?.clusterId ?? '' },
    ...(stallDetector && { stallDetector }),
  })
  const clients = serveClients(rpc, clock, log, start.unsent)
  mesh.onPeerChange(clients.onPeerChange)
  shutdown.onClose(clients.close)
  const parts = assembleNode({
    mesh,
    rpc,
    store,
    ...(gate === undefined ? {} : { shared: gate.store }),
    database: startedLog?.database,
    externalKeys: startedLog?.externalKeys,
    nodesAtStart: startedLog?.view.nodes,
    keys: directory.keys,
    clock,
    stamps,
    random: ports.random,
    createSubjectKey: ports.createSubjectKey,
    ...(ports.claimSecret === undefined ? {} : { claimSecret: ports.claimSecret }),
    log,
    timing: options.timing ?? defaultTiming,
    startThread: threads.start,
    codeGuard,
    ...tuning.limits,
    ...(tuning.release === undefined ? {} : { release: tuning.release }),
    topic: options.topic,
    scope: options.scope,
    name: nameOf(options, mesh),
    role: options.role,
    zone: options.zone,
    holdLevel: options.holdLevel,
    oldEvents: oldEventsOfNode(options, store, start.settings?.partitions),
    aggregates: code.aggregates,
    aggregateProblems: code.aggregateProblems,
    aggregateFiles: code.aggregateFiles,
    unloadedFiles: (): number => countUnloadedFiles(start, parts),
    codeMayChange: options.reload === true,
    handlers: code.handlers,
    processes: code.processes,
    settings: () => start.settings,
    ...(ports.watchGroup === undefined ? {} : { watch: ports.watchGroup }),
    onFatal(error) {
      ports.onClosing?.(error, 'failed')
      shutdown.fail(error)
    },
    onStoreFailed(error) {
      if (!hasCode(error, 'STORE_FULL')) return
      const bytes = freeReserve(directory.path)
      if (bytes > 0) log.info({ bytes }, 'node: released the disk space that was reserved for a full disk')
    },
    onRemoved(error, { hasLeft }) {
      // Closing the store waits for this write.
      rememberRemoval(store, start.settings?.clusterId ?? '').catch((reason: unknown) =>
        log.warn(
          { error: String(reason), fault: faultOf(reason) },
          'node: could not record its removal from the cluster',
        ),
      )
      ports.onClosing?.(error, 'removed')
      shutdown.removed(error, { hasLeft })
    },
    isolationWarning: {
      warn(text) {
        if (shutdown.isServing() || onProgress === undefined) log.warn({}, `cluster: ${text}`)
        else onProgress(text)
      },
    },
  })
  shutdown.onClose(() => parts.stop())
  if (keysTo !== undefined) parts.erasure.recoveryGate.enable({ permanentSubject: claimsSubject })
  ports.onAssembled?.(parts)
  parts.reactions.setUnloadedProcesses(code.unloadedProcesses)
  // Reactions start before this node can lead, so that a new handler begins at what was committed earlier.
  await parts.reactions.start()
  shutdown.throwIfFailed()
  parts.start()
  return { mesh, parts, clients }
}

/** Forms, joins or returns to the cluster, and waits until this node knows enough of it to serve. */
async function enterCluster(
  start: Start,
  { directory: { store }, sharing, startedLog }: Storage,
  parts: NodeParts,
): Promise<{ readonly settings: ClusterSettings; readonly unknownHeads: () => number }> {
  const { options, shutdown } = start
  const entry = { ...options, signal: shutdown.signal, storeMode: sharing.mode, clock: start.ports.clock }
  const isNew = start.settings === undefined
  if (start.settings === undefined) {
    if (waitsForOthers(options)) {
      start.settings = await joinCluster(parts, entry, store)
      start.isNewMember = start.settings !== undefined
      await sharing.connect(start.settings ?? options)
    }
    start.settings ??= await formCluster(parts, sharing.claim, entry)
  } else {
    if (startedLog === undefined) options.onProgress?.(`rejoining cluster ${start.settings.clusterId}`)
    parts.membership.learn(readContacts(store))
  }
  parts.membership.greet(options.bootstrap, { wasTried: isNew })
  const { settings } = start
  shutdown.throwIfFailed()
  parts.startMembership()
  // A restore can require a higher level than this release otherwise needs.
  const release = start.tuning.release ?? thisRelease
  const needed = Math.max(release.needed, Number(store.settings().get(levelSetting) ?? 0))
  await awaitClusterState(parts, settings, { ...entry, release: { ...release, needed } })
  shutdown.throwIfFailed()
  parts.reactions.activeVersionsChanged()
  const heads = parts.sharedFeed === undefined ? await learnHeads(parts, entry) : undefined
  if (heads !== undefined) shutdown.onClose(heads.stop)
  if (parts.sharedFeed !== undefined) await sharing.awaitHeads(parts.sharedFeed)
  // Data that was forgotten while this node was down must not be served again.
  await parts.erasure.whenReady()
  if (startedLog !== undefined) {
    const context = { ...entry, onProgress: options.onProgress }
    // The keys were loaded before this node was a member, so `forget` may have passed it over since.
    await whenAvailable(context, parts.erasure.loadAll)
    // Nor must removed events be served, which a returning cache still holds.
    await whenAvailable(context, parts.removalMarks.scanAll)
  }
  return { settings, unknownHeads: () => heads?.unknown() ?? 0 }
}

/** Starts the queries, which most features read, and gathers what features can ask for. */
async function createContext(
  { options, ports, shutdown, code, unsent, shortages, isNewMember = false }: Start,
  { directory, threads, sharing: { gate } }: Storage,
  { mesh, parts, settings }: Pick<BaseContext, 'mesh' | 'parts' | 'settings'>,
): Promise<BaseContext> {
  const { store, keys } = directory
  shutdown.throwIfFailed()
  const history = readHistory(store, settings.clusterId)
  const queries = await startQueries({
    ...parts,
    mesh,
    options,
    directory,
    history,
    log: options.log,
    clock: ports.clock,
    startThread: threads.start,
    readModels: ports.readModels,
    aggregates: code.aggregates,
    aggregateProblems: code.aggregateProblems,
    aggregateFiles: code.aggregateFiles,
    store,
    keys,
    isNewMember,
    unsent,
  })
  shutdown.onClose(() => queries.close())
  shutdown.onClose(parts.inbox.onMessage(message => queries.deliver(message)))
  return {
    ...parts,
    parts,
    mesh,
    name: nameOf(options, mesh),
    clock: ports.clock,
    random: ports.random,
    createCommandId: ports.createCommandId,
    log: options.log,
    directory,
    store,
    keys,
    gate,
    isShared: gate !== undefined,
    sharedLocation: gate?.store.location ?? null,
    settings,
    partitions: settings.partitions,
    aggregates: code.aggregates,
    queries,
    shortages,
    isServing: shutdown.isServing,
    whenClosed: shutdown.whenClosed,
    closed: abortOnClose(shutdown),
  }
}

/** Without a public listener, a `routes` folder is not even listed, because a released application may have one of its own. */
async function loadRoutes(
  { options, ports, code }: Start,
  { threads }: Storage,
): Promise<RunningRoutes | undefined> {
  const from = ports.routes ?? (options.web === undefined ? null : options.configDirectory)
  if (from === null) return undefined
  return await startRoutes({
    from,
    hasUsers: code.users !== undefined,
    clock: ports.clock,
    log: options.log,
    startThread: threads.start,
  })
}

/** Starts the features. `finish` is what a graceful stop does before anything closes. */
function serve(
  start: Start,
  storage: Storage,
  context: BaseContext,
  {
    unknownHeads,
    routes,
  }: { readonly unknownHeads: () => number; readonly routes: RunningRoutes | undefined },
): {
  readonly api: NodeApi
  readonly finish: () => Promise<void>
  retryProcess(name: string, isNewCode: boolean): void
} {
  const { options, shutdown } = start
  const { clock, log, gate, queries, feed, reactions } = context
  log.info(
    {
      peerId: context.self,
      clusterId: context.settings.clusterId,
      addresses: context.mesh.addresses(),
      ...hints({ subject: 'node', isRoutine: true }),
    },
    'node: ready',
  )
  const isStoreDown = (): boolean => gate !== undefined && gate.problem() !== null
  const { readiness, stop } = watchReadiness({
    isAboutToStop: shutdown.isAboutToStop,
    ...context,
    queries: queries.status,
    undeployedQueries: queries.host.undeployed,
    unloadedFiles: () => countUnloadedFiles(start, context) + (routes?.health().problems.length ?? 0),
    outdatedProcesses: () =>
      (options.role === 'full' ? reactions.processes() : []).flatMap(({ name, version, activeVersion }) =>
        version < activeVersion ? [name] : [],
      ),
    isStoreDown,
    unknownHeads,
  })
  shutdown.onClose(stop)
  const { api, finalCopy, ...features } = startFeatures(context, { ...start, ...storage, readiness, routes })
  // Code that is not active yet cannot handle parked events. They are retried when its hold ends.
  const retryProcess = (name: string, isNewCode: boolean): void => {
    if (!reactions.holds.isHeld(reactions.originalName('process', name)))
      features.retryProcess(name, isNewCode)
  }
  const onProcessReloaded = (name: string): void => {
    context.codeGuard.forget(definitionName(instanceType(reactions.originalName('process', name))))
    retryProcess(name, true)
  }
  shutdown.onClose(start.code.watch(context, onProcessReloaded))
  if (options.ownProcess === true) {
    limitHeapGrowth()
    const written = (): number => [...feed.heads().values()].reduce((sum, head) => sum + head, 0)
    shutdown.onClose(releaseMemoryWhenIdle({ log, written }))
  }
  const forOperator = guardApi(api, context.logEngine)
  const isMistaken = (): boolean => context.membership.refusal() !== null
  const name = nameCluster(context.settings, false)
  const standing: ClusterStanding = {
    name: () => (isMistaken() ? nameCluster(context.settings, true) : name),
    isMistaken,
    onMistaken: context.membership.onRefusal,
    forOperator,
  }
  const streams = endWhenMistaken(forOperator, standing.onMistaken, context.closed)
  const guarded = { ...guardMistaken({ ...forOperator, ...streams }, isMistaken), [standingField]: standing }
  return {
    api: {
      ...guarded,
      ...(routes && { [routesField]: routes.attach(guarded) }),
      unsentBytes: () => start.unsent,
      meshHandshakes: () => context.mesh.handshakes(),
      close: () => shutdown.close(),
    },
    async finish() {
      const deadline = clock.now() + finishMsMax
      // The commands of routes still need this node's leaderships, or a connection to the other leaders.
      if (routes !== undefined) await routes.finish()
      await finishWork({ ...context, waitingQuestions: queries.waiting }, deadline)
      await finalCopy?.(Math.max(finalCopyMsMin, deadline - clock.now()))
      await storeCommitIndexes(context)
      await storage.threads.flush()
    },
    retryProcess,
  }
}

/** A query node runs no handlers and process managers, but it needs the aggregates for their upcasts. */
function countUnloadedFiles(
  { code, options }: { readonly code: ApplicationCode; readonly options: CompleteNodeOptions },
  { reactions }: Pick<NodeParts, 'reactions'>,
): number {
  const reactionFiles = code.unreadableHandlers + reactions.unloadedFiles().length
  return code.aggregateProblems().length + (options.role === 'full' ? reactionFiles : 0)
}

const nameOf = (options: CompleteNodeOptions, mesh: Mesh): string => options.name ?? mesh.peerId.slice(-6)

/** Returns a signal that is aborted after all resources that are registered later have closed. */
function abortOnClose(shutdown: NodeShutdown): AbortSignal {
  const controller = new AbortController()
  shutdown.onClose(() => controller.abort(new GlynError('SHUTTING_DOWN', 'this node is stopping')))
  return controller.signal
}

/** Throws INVALID_ARGUMENT and NON_POSITIVE_ARGUMENT. */
function checkOptions(options: CompleteNodeOptions): void {
  checkName('topic', options.topic)
  checkName('scope', options.scope)
  checkPositive('partitions', options.partitions)
  checkPositive('replicas', options.replicas)
  if (options.expect !== undefined) checkPositive('expect', options.expect)
  if (options.replaceAfterMs !== undefined) checkSharedSettings({ replaceAfterMs: options.replaceAfterMs })
}

/** Throws CLUSTER_MISMATCH if the data directory belongs to a cluster with another topic or scope. */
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
