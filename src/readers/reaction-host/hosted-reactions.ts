// The registry of a node's handlers and process managers, from files or defined in code. It tracks their names and
// builds each partition's reactions. `reactions.ts` decides where and when they run.

import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { createSeenFields, type OwnedFields } from '../../core/code/unknown-fields.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { type EventFilter, passesFilter } from '../../core/events/event-filter.ts'
import { createPairCounts, createTimings, type PairCounts, type Timings } from '../../core/meters/timings.ts'
import type { AggregateFile } from '../../plugin/aggregate-files.ts'
import { type DefinitionCode, hashOfDefinition } from '../../plugin/code-hash.ts'
import { type PluginFile, stemOf } from '../../plugin/plugin-files.ts'
import type { StartThread } from '../../plugin/start-thread.ts'
import { within } from '../../time/waiting.ts'
import { WorkMeter } from '../../time/work-meter.ts'
import { activityInstance, activityProcess, endedInstancesKeptFor } from '../activity/activity-steps.ts'
import type { AnyActivity } from '../activity/define-activity.ts'
import { consumersAggregate } from '../consumer/consumer.ts'
import { parkedAggregate } from '../dead-letters/parked-events.ts'
import { refusedAggregate } from '../dead-letters/refused-commands.ts'
import { findDefinitionFields } from '../definition-fields.ts'
import { checkUpcastersAreCurrent } from '../handler/check-upcasters.ts'
import type { HandlerSettings } from '../handler/define-handler.ts'
import { type AnyHandler, type AnyHandlerFunction, normalizeHandler } from '../handler/define-handler.ts'
import { handlerKey, handlerReaction } from '../handler/handler-reaction.ts'
import { createHandlerRuntime, type HandlerRuntime } from '../handler/handler-runtime.ts'
import { createHandlerThread, type HandlerThread } from '../handler/handler-thread.ts'
import type { CallHandler } from '../handler/run-handler.ts'
import { runHandler } from '../handler/run-handler.ts'
import { watchActionFields } from '../process/action-fields.ts'
import { versionAddingTimers, versionOf } from '../process/define-migrations.ts'
import { type AnyProcess, checkProcess } from '../process/define-process.ts'
import { createOwnChains, type OwnChains } from '../process/own-chains.ts'
import { processAggregate } from '../process/process-aggregate.ts'
import { instanceOf, processReactions } from '../process/process-reactions.ts'
import { createSilentLosses, type SilentLosses } from '../process/silent-losses.ts'
import { createTimerNotices, type TimerNotices } from '../process/timer-notices.ts'
import { doneAggregate } from '../reactions/backlogs/done-records.ts'
import { checkpointAggregate, resumedAggregate } from '../reactions/checkpoint-aggregate.ts'
import { Halted } from '../reactions/lane-turn.ts'
import { processKeys } from '../reactions/names.ts'
import type { Reaction, ReactionEnvironment } from '../reactions/reaction.ts'
import type { LeadershipContext } from './partition-reactions.ts'
import {
  type ActiveVersions,
  createProcessHolds,
  type LoadedProcess,
  type ProcessHolds,
} from './process-holds.ts'
import type { DescribedReaction, ReactionStatus } from './reaction-status.ts'

/** A handler file, which runs on its own thread, or a definition in code, which runs on the main thread. */
export type HostedHandler = PluginFile | AnyHandler | AnyHandlerFunction | AnyActivity

export interface HostedProcess {
  readonly definition: AnyProcess
  /** The file's path, or null for a definition in code. */
  readonly file: string | null
  /** The hash of the file and its imports. */
  readonly codeHash?: string
}

/** Stops the reactions with these keys, and waits a limited time for their current work. */
export type Drain = (keys: readonly string[]) => Promise<unknown>

/** Whether no file defines the process with this original name any more. `file` is the one that it was loaded from. */
export type IsGone = (process: string, file: string) => boolean

export interface HostedReactions {
  /** The system aggregates that the node must host for them, by type. */
  readonly aggregates: ReadonlyMap<string, AnyAggregate>
  /**
   * Resolves when every handler file has loaded or failed, or after a few seconds. Slower files keep loading in the
   * background.
   */
  start(): Promise<void>
  close(): Promise<void>
  /** Returns the reactions for a partition that this node begins to lead. */
  reactionsOf(context: LeadershipContext): readonly Reaction[]
  /** Returns the reactions of those files that have loaded. The reactions do not depend on a partition. */
  reactionsOfFiles(files: ReadonlySet<string>): readonly Reaction[]
  /** Loads or reloads a handler file on its thread. */
  loadHandler(file: PluginFile): void
  /** Forgets the handler of a deleted file at once. Its thread ends after `drain`. */
  unloadHandler(file: string, drain: Drain): Promise<void>
  unloadProcesses(isGone: IsGone, drain: Drain): Promise<void>
  /** Returns `known` if this replaces the code of an existing process. Throws INVALID_ARGUMENT if the name is taken. */
  addProcess(process: HostedProcess): 'new' | 'known'
  /** Looks the process up by its original name. */
  hasProcess(name: string): boolean
  /** Returns the loaded processes with their versions, in the order in which they were added. */
  processes(): readonly LoadedProcess[]
  /** Returns the version of each process by its original name, or undefined if there is none. It is the same object until a reload. */
  loadedVersions(): Readonly<Record<string, number>> | undefined
  readonly holds: ProcessHolds
  /** Returns the meter of a process, by its original name. It outlasts reloads and leaderships. */
  meterOfProcess(name: string): WorkMeter
  /** Whether this is the new name of a renamed process. */
  isLaterName(process: string): boolean
  /** Returns all names in use with their kind, such as `handler mail`. */
  names(): readonly string[]
  /** Throws ENTITY_NOT_FOUND, which lists the known names. */
  find(kind: ReactionStatus['kind'], name: string): { readonly formerly: string; readonly key: string }
  /** Returns the handler files that have not loaded yet, or cannot load. */
  unloadedFiles(): readonly string[]
  /** Returns the identity, checkpoint keys and load state of each handler and process. */
  describe(): readonly DescribedReaction[]
  /** Returns the hash of each handler's and process manager's code. */
  code(): readonly DefinitionCode[]
  /** Returns the filter of each loaded handler and process. */
  reads(): readonly (Pick<ReactionStatus, 'kind' | 'name' | 'isActivity'> & {
    readonly formerly: string
    readonly filter: EventFilter
    readonly handlesRemoved: boolean
  })[]
  /** Returns the unknown fields of the loaded definitions, and of the actions that their code has returned here. */
  unknownFields(): readonly OwnedFields[]
  /** Returns the processes whose instances never restart, with their retention period. */
  ending(): readonly {
    readonly name: string
    readonly formerly: string
    readonly keepFor?: string | undefined
  }[]
  /** Returns the process name under which each loaded activity stores its results and its refused commands. */
  activityProcesses(): readonly string[]
  readonly runtime: Pick<HandlerRuntime, 'handlerCalls' | 'calls' | 'serveReads'>
  /** The timings of handlers, by name. */
  readonly timings: Timings
  /** Counts the commands of handlers, by handler name and target aggregate type. */
  readonly sentByHandlers: PairCounts
  /** Counts the events that arrived for ended instances, by process. */
  readonly passedOver: ReadonlyMap<string, number>
  /** Like `instancesOf`, for the instances that hold the results of activities. */
  readonly activityInstancesOf: HostedReactions['instancesOf']
  /** Returns the process instances that this event correlates to. `stored` is the process's original name. */
  instancesOf(
    event: EventEnvelope,
  ): readonly { readonly name: string; readonly stored: string; readonly id: string }[]
}

/** `start()` waits at most this long for slow files. */
const startMsMax = 3000
const activityMark = (settings: HandlerSettings | undefined): Pick<ReactionStatus, 'isActivity'> =>
  settings?.activity === undefined ? {} : { isActivity: true }

function timersMark({ migrations }: AnyProcess): Pick<ReactionStatus, 'addsTimersIn'> {
  const addsTimersIn = versionAddingTimers(migrations)
  return addsTimersIn === undefined ? {} : { addsTimersIn }
}

const inCode = 'a definition given in code'

/** Throws INVALID_ARGUMENT for an invalid definition in code or a duplicate name. */
export function createHostedReactions(init: {
  readonly environment: ReactionEnvironment
  readonly handlers: readonly HostedHandler[]
  readonly processes: readonly HostedProcess[]
  readonly activeVersions: ActiveVersions
  readonly startThread?: StartThread | undefined
  readonly isDevelopment: boolean
  readonly aggregateFiles?: (() => readonly AggregateFile[]) | undefined
  /** Called once a file has reported its handler's name and version. */
  readonly onHandlerLoaded: (info: HandlerSettings, file: string) => void
}): HostedReactions {
  const { environment, activeVersions } = init
  const { clock } = environment
  const inline: { readonly settings: HandlerSettings; readonly reaction: Reaction; readonly hash: string }[] =
    []
  const threads: HandlerThread[] = []
  /**
   * Keyed by the original name, which the definition here also carries because all data is stored under it. `name` is
   * the current name.
   */
  const processes = new Map<
    string,
    HostedProcess & {
      readonly name: string
      readonly codeHash: string
      readonly notices: TimerNotices
      readonly chains: OwnChains
      readonly losses: SilentLosses
    }
  >()
  /** Loaded instances still refer to these definitions, so a process whose file returns must reuse its own. */
  const deletedProcesses: typeof processes = new Map()
  // Any node may lead a process's list of refused commands, even one without its file.
  const aggregates = new Map<string, AnyAggregate>(
    [
      refusedAggregate,
      resumedAggregate,
      checkpointAggregate,
      consumersAggregate,
      parkedAggregate,
      doneAggregate,
    ].map(one => [one.type, one]),
  )
  const names = new Map<string, string>()
  /** The loaded definitions by kind and name, under their current and their original names. */
  const found = new Map<string, ReturnType<HostedReactions['find']>>()
  /** Keyed by kind and original name. */
  const meters = new Map<string, WorkMeter>()
  const passedOver = new Map<string, number>()
  const closing = new AbortController()
  const actionFields = createSeenFields()
  const timings = createTimings()
  const runtime = createHandlerRuntime(environment)
  const { read } = runtime
  const sentByHandlers = createPairCounts()
  let loadedVersions: Readonly<Record<string, number>> | undefined
  const loadedProcesses = (): readonly LoadedProcess[] =>
    [...processes.keys()].flatMap(one => findProcess(one) ?? [])
  const holds = createProcessHolds({ log: environment.log, all: loadedProcesses, find: findProcess })

  for (const hosted of init.handlers) {
    if (typeof hosted === 'object' && 'contentHash' in hosted) addThread(hosted)
    else addInline(hosted)
  }
  for (const hosted of init.processes) addProcess(hosted)

  function findProcess(formerly: string): LoadedProcess | undefined {
    const known = processes.get(formerly)
    if (known === undefined) return undefined
    return {
      name: known.name,
      formerly,
      version: versionOf(known.definition),
      activeVersion: activeVersions.of(formerly),
    }
  }

  function addThread(plugin: PluginFile): HandlerThread {
    const thread = createHandlerThread({
      plugin,
      clock,
      log: environment.log,
      startThread: init.startThread,
      read,
      onLoaded(info) {
        // Under `dev`, the node reloads the aggregates too.
        if (thread.settings() === undefined && !init.isDevelopment)
          checkUpcastersAreCurrent(init.aggregateFiles?.() ?? [], info.filter)
        claim('handler', info, thread.file)
        index('handler', info, handlerKey(info))
        init.onHandlerLoaded(info, thread.file)
      },
      onSent: (handler, aggregateType) => sentByHandlers.add(handler, aggregateType),
    })
    threads.push(thread)
    return thread
  }

  function releaseNames(kind: ReactionStatus['kind'], formerly: string): void {
    for (const [key, known] of found) {
      if (known.formerly !== formerly || !key.startsWith(kind)) continue
      names.delete(key)
      found.delete(key)
    }
  }

  async function unloadHandler(file: string, drain: Drain): Promise<void> {
    const thread = threads.find(one => one.file === file)
    if (thread === undefined) return
    threads.splice(threads.indexOf(thread), 1)
    const settings = thread.settings()
    if (settings !== undefined) {
      releaseNames('handler', settings.formerly)
      await drain([handlerKey(settings)])
    }
    // A call that is cut off has not failed, so its event must be neither skipped nor parked.
    await thread.close(new Halted())
  }

  async function unloadProcesses(isGone: IsGone, drain: Drain): Promise<void> {
    const keys: string[] = []
    for (const [formerly, process] of processes) {
      if (process.file === null || !isGone(formerly, process.file)) continue
      releaseNames('process', formerly)
      processes.delete(formerly)
      deletedProcesses.set(formerly, process)
      // Tracking the timers runs no code of the process, and keeps their count right.
      const { timers: _, ...others } = processKeys(formerly)
      keys.push(...Object.values(others))
    }
    await drain(keys)
  }

  function addInline(hosted: Exclude<HostedHandler, PluginFile>): void {
    const handler = normalizeHandler(hosted)
    claim('handler', handler, inCode)
    index('handler', handler, handlerKey(handler))
    const onSent = (aggregateType: string): void => sentByHandlers.add(handler.name, aggregateType)
    const handle = timed(handler, (call, signal) =>
      runHandler(handler, call, { signal, clock, onSent, read }),
    )
    const settings = { ...handler, unknownFields: findDefinitionFields('handler', hosted) }
    const reaction = handlerReaction(() => handler, handle, environment, runtime)
    inline.push({ settings, reaction, hash: hashOfDefinition(hosted) })
  }

  function addProcess(hosted: HostedProcess): 'new' | 'known' {
    const { name, formerly = name } = hosted.definition
    const { codeHash = hashOfDefinition(hosted.definition) } = hosted
    const known = processes.get(formerly) ?? deletedProcesses.get(formerly)
    // The loader refuses two files with the same process, so another path means that the file was renamed.
    if (known !== undefined && known.file !== null && hosted.file !== null) {
      deletedProcesses.delete(formerly)
      for (const each of [name, formerly]) names.set(`process ${each}`, hosted.file)
      Object.setPrototypeOf(known.definition, hosted.definition)
      processes.set(formerly, { ...known, file: hosted.file, name, codeHash })
      found.delete(`process ${known.name}`)
      index('process', { name, formerly }, processKeys(formerly).in)
      actionFields.forget(formerly)
      known.notices.codeChanged()
      known.losses.codeChanged()
      loadedVersions = { ...loadedVersions, [formerly]: versionOf(hosted.definition) }
      return 'known'
    }
    checkProcess(hosted.definition)
    claim('process', { name, formerly }, hosted.file ?? inCode)
    index('process', { name, formerly }, processKeys(formerly).in)
    // The prototype lets existing references see reloaded code.
    const definition = Object.create(hosted.definition, { name: { value: formerly } }) as AnyProcess
    const notices = createTimerNotices(formerly, environment)
    const chains = createOwnChains(formerly, environment)
    const losses = createSilentLosses(definition, environment, closing.signal)
    processes.set(formerly, { ...hosted, definition, name, codeHash, notices, chains, losses })
    const watched = watchActionFields(
      definition,
      fields => actionFields.add(formerly, fields),
      init.isDevelopment ? notices.noteActions : undefined,
    )
    const aggregate = processAggregate(watched, {
      level: environment.level,
      membersLevel: environment.membersLevel,
      definitionOf: environment.definitionOf,
      activeVersion: () => activeVersions.of(formerly),
      onNewerInstance: version => activeVersions.foundStored(formerly, version),
      observer: losses,
      queuedInputs: environment.backlogs.limits.queuedInputs,
    })
    aggregates.set(aggregate.type, aggregate)
    loadedVersions = { ...loadedVersions, [formerly]: versionOf(hosted.definition) }
    return 'new'
  }

  /** Reserves the current and the original name. Only the same file may reserve them again. */
  function claim(
    kind: 'handler' | 'process',
    { name, formerly }: { readonly name: string; readonly formerly: string },
    by: string,
  ): void {
    const keys = [...new Set([name, formerly])].map(each => `${kind} ${each}`)
    for (const key of keys) {
      const other = names.get(key)
      if (other !== undefined && (other !== by || by === inCode))
        throw new GlynError('INVALID_ARGUMENT', `${key} is also defined by ${other}; ${by} is not used`)
    }
    for (const key of keys) names.set(key, by)
  }

  /** Both names are accepted, because a member may still have the old file. */
  function index(
    kind: ReactionStatus['kind'],
    { name, formerly }: { readonly name: string; readonly formerly: string },
    key: string,
  ): void {
    for (const each of [name, formerly]) found.set(`${kind} ${each}`, { formerly, key })
  }

  function meterOf(kind: ReactionStatus['kind'], formerly: string): WorkMeter {
    const meter = meters.get(`${kind} ${formerly}`) ?? new WorkMeter(clock)
    meters.set(`${kind} ${formerly}`, meter)
    return meter
  }

  /** Wraps a handler to record its duration and its cost. */
  function timed(
    { name, formerly }: Pick<HandlerSettings, 'name' | 'formerly'>,
    handle: CallHandler,
  ): CallHandler {
    const meter = meterOf('handler', formerly)
    return async (call, signal, readmit) => {
      if (call.task !== undefined) return await meter.time(0, () => handle(call, signal))
      const startedMs = clock.now()
      let end: 'done' | 'failed' = 'failed'
      try {
        // The later pages of an activity belong to the same event.
        const result = await meter.time(call.cursor === undefined ? 1 : 0, () =>
          handle(call, signal, readmit),
        )
        end = 'done'
        return result
      } finally {
        timings.add(name, clock.now() - startedMs, end)
      }
    }
  }

  /** A file that has not loaded has no reaction. */
  function threadReaction(thread: HandlerThread): readonly Reaction[] {
    const info = thread.settings()
    if (info === undefined) return []
    return [handlerReaction(() => thread.settings() ?? info, timed(info, thread.call), environment, runtime)]
  }

  /** Counts an event for an ended instance. That is usually intended, so it is logged only once. */
  function countIgnored(process: string, instance: string, event: EventEnvelope): void {
    const count = (passedOver.get(process) ?? 0) + 1
    passedOver.set(process, count)
    if (count > 1) return
    const text = `process/${process}: instance ${instance} has ended, so ${event.type} (${event.id}) is ignored. Further ignored events are only counted, in status`
    environment.log.info({ process, instance, event: event.id }, text)
  }

  const loadedHandlers = (): readonly HandlerSettings[] => [
    ...threads.flatMap(thread => thread.settings() ?? []),
    ...inline.map(({ settings }) => settings),
  ]

  const activities = (): readonly HandlerSettings[] =>
    loadedHandlers().filter(({ activity }) => activity !== undefined)
  const activityProcesses = (): readonly string[] =>
    activities().map(({ formerly }) => activityProcess(formerly))

  return {
    aggregates,
    runtime,
    activityProcesses,
    async start() {
      const loaded = Promise.all(threads.map(thread => thread.start()))
      if (threads.length > 0) await within(clock, startMsMax, loaded)
    },
    async close() {
      closing.abort()
      runtime.close()
      await Promise.all(threads.map(thread => thread.close()))
    },
    reactionsOf(context) {
      const ofProcesses = [...processes.values()].flatMap(
        ({ definition: process, name, notices, chains, losses }) => {
          function onPassedOver(instance: string, event: EventEnvelope): void {
            countIgnored(name, instance, event)
            losses.ignored(instance, event)
          }
          const meter = meterOf('process', process.name)
          const all = processReactions(
            { name, process, environment, onPassedOver, notices, chains, meter },
            context,
          )
          return all.map(reaction => holds.applyTo(process.name, reaction))
        },
      )
      return [...inline.map(({ reaction }) => reaction), ...threads.flatMap(threadReaction), ...ofProcesses]
    },
    reactionsOfFiles: files => threads.filter(({ file }) => files.has(file)).flatMap(threadReaction),
    loadHandler(plugin) {
      const known = threads.find(({ file }) => file === plugin.file)
      if (known === undefined) void addThread(plugin).start()
      else known.reload()
    },
    unloadHandler,
    unloadProcesses,
    addProcess,
    hasProcess: name => processes.has(name),
    processes: loadedProcesses,
    loadedVersions: () => loadedVersions,
    holds,
    meterOfProcess: name => meterOf('process', name),
    isLaterName: process =>
      !processes.has(process) && [...processes.values()].some(one => one.name === process),
    names: () => [...names.keys()],
    find(kind, name) {
      const known = found.get(`${kind} ${name}`)
      if (known !== undefined) return known
      const allowed = (kind === 'handler' ? loadedHandlers() : [...processes.values()]).map(one => one.name)
      const text = `no ${kind} ${JSON.stringify(name)}; loaded: ${allowed.join(', ') || 'none'}`
      throw new GlynError('ENTITY_NOT_FOUND', text, { details: { allowed } })
    },
    unloadedFiles: () => threads.flatMap(thread => (thread.settings() === undefined ? [thread.file] : [])),
    describe() {
      const running = { state: 'running', lastError: null } as const
      const ofThreads = threads.map(thread => {
        const stem = stemOf(thread.file)
        const { name, formerly, version } = thread.settings() ?? { name: stem, formerly: stem, version: 1 }
        return {
          facts: {
            name,
            formerly,
            kind: 'handler',
            file: thread.file,
            ...activityMark(thread.settings()),
          } as const,
          keys: [handlerKey({ formerly, version })],
          meter: meterOf('handler', formerly),
          own: {
            state: thread.state(),
            lastError: thread.lastError(),
            unhandledRejections: thread.unhandledRejections(),
          },
        }
      })
      const ofInline = inline.map(({ settings, settings: { name, formerly, version } }) => ({
        facts: { name, formerly, kind: 'handler', file: null, ...activityMark(settings) } as const,
        keys: [handlerKey({ formerly, version })],
        meter: meterOf('handler', formerly),
        own: running,
      }))
      const ofProcesses = [...processes].map(
        ([formerly, { name, file, notices, chains, losses, definition }]) => ({
          facts: {
            name,
            formerly,
            kind: 'process',
            file,
            version: versionOf(definition),
            activeVersion: activeVersions.of(formerly),
            ...timersMark(definition),
            ...notices.warnings(),
            ...chains.warnings(),
            ...losses.warnings(),
          } as const,
          keys: Object.values(processKeys(formerly)),
          meter: meterOf('process', formerly),
          own: running,
        }),
      )
      return [...ofThreads, ...ofInline, ...ofProcesses]
    },
    code: () => [
      ...threads.map(thread => ({
        kind: 'handler' as const,
        name: thread.settings()?.formerly ?? stemOf(thread.file),
        hash: thread.codeHash(),
      })),
      ...inline.map(({ settings, hash }) => ({ kind: 'handler' as const, name: settings.formerly, hash })),
      ...[...processes].map(([name, { codeHash }]) => ({ kind: 'process' as const, name, hash: codeHash })),
    ],
    reads: () => [
      ...loadedHandlers().map(({ name, formerly, filter = {}, handlesRemoved, activity }) => ({
        kind: 'handler' as const,
        ...(activity !== undefined && { isActivity: true as const }),
        name,
        formerly,
        filter,
        handlesRemoved,
      })),
      ...[...processes].map(([formerly, { name, definition }]) => ({
        kind: 'process' as const,
        name,
        formerly,
        filter: definition.filter ?? {},
        handlesRemoved: definition.handlesRemoved === true,
      })),
    ],
    unknownFields: () => [
      ...loadedHandlers().map(({ name, activity, unknownFields = [] }) => ({
        owner: `${activity === undefined ? 'handler' : 'activity'} ${name}`,
        fields: unknownFields,
      })),
      ...[...processes].map(([formerly, { name, definition }]) => ({
        owner: `process ${name}`,
        fields: [...findDefinitionFields('process', definition), ...actionFields.of(formerly)],
      })),
    ],
    ending: () => [
      ...[...processes].flatMap(([formerly, { name, definition }]) =>
        definition.restartOn === undefined ? [{ name, formerly, keepFor: definition.keepFor }] : [],
      ),
      ...activityProcesses().map(name => ({ name, formerly: name, keepFor: endedInstancesKeptFor })),
    ],
    timings,
    sentByHandlers,
    passedOver,
    activityInstancesOf: event =>
      activities().flatMap(({ formerly, filter }) => {
        if (!passesFilter(filter, event, environment.renamed)) return []
        const stored = activityProcess(formerly)
        return { name: stored, stored, id: activityInstance(formerly, event).id }
      }),
    instancesOf: event =>
      [...processes].flatMap(([stored, { name, definition }]) => {
        if (!passesFilter(definition.filter ?? {}, event, environment.renamed)) return []
        try {
          const id = instanceOf(definition, event, environment.codeGuard)
          return id === null ? [] : [{ name, stored, id }]
        } catch {
          // `correlate` also fails during delivery, where the leader reports it.
          return []
        }
      }),
  }
}
