// The handlers and activities of a node. Loads them, gives each file a thread, and builds their reactions.

import { GlynError } from '../../core/errors.ts'
import { passesFilter } from '../../core/events/event-filter.ts'
import { checkFilterTypes } from '../../core/events/filter-types.ts'
import { createPairCounts, createTimings, type PairCounts, type Timings } from '../../core/meters/timings.ts'
import type { AggregateFile } from '../../plugin/aggregate-files.ts'
import { hashOfDefinition } from '../../plugin/code-hash.ts'
import { type PluginFile, stemOf } from '../../plugin/plugin-files.ts'
import type { StartThread } from '../../plugin/start-thread.ts'
import type { WhyKept } from '../../store/derived-subjects.ts'
import { within } from '../../time/waiting.ts'
import {
  activityInstance,
  activityOf,
  activityProcess,
  endedInstancesKeptFor,
} from '../activity/activity-steps.ts'
import type { AnyActivity } from '../activity/define-activity.ts'
import { whyResultIsKept } from '../activity/why-kept.ts'
import { checkUpcastersAreCurrent } from '../handler/check-upcasters.ts'
import type { HandlerSettings } from '../handler/define-handler.ts'
import { type AnyHandler, type AnyHandlerFunction, normalizeHandler } from '../handler/define-handler.ts'
import { handlerKey, handlerReaction } from '../handler/handler-reaction.ts'
import { createHandlerRuntime, type HandlerRuntime } from '../handler/handler-runtime.ts'
import { createHandlerThread, type HandlerThread } from '../handler/handler-thread.ts'
import type { CallHandler } from '../handler/run-handler.ts'
import { runHandler } from '../handler/run-handler.ts'
import { Halted } from '../reactions/concurrent/lane-turn.ts'
import type { Reaction, ReactionEnvironment } from '../reactions/reaction.ts'
import type { ReactionStatus } from './reaction-status.ts'
import { createRegistry, type Drain, type HostedKind } from './registry.ts'

/** A handler file, which runs on its own thread, or a definition in code, which runs on the main thread. */
export type HostedHandler = PluginFile | AnyHandler | AnyHandlerFunction | AnyActivity

export interface HostedHandlers {
  /**
   * Resolves when every handler file has loaded or failed, or after a few seconds. Slower files keep loading in the
   * background.
   */
  start(): Promise<void>
  close(): Promise<void>
  /** Returns the reactions of those files that have loaded. The reactions do not depend on a partition. */
  reactionsOfFiles(files: ReadonlySet<string>): readonly Reaction[]
  /** Loads or reloads a handler file on its thread. */
  loadHandler(file: PluginFile): void
  /** Forgets the handler of a deleted file at once. Its thread ends after `drain`. */
  unloadHandler(file: string, drain: Drain): Promise<void>
  /** Returns the handler files that have not loaded yet, or cannot load. */
  unloadedFiles(): readonly string[]
  /** Returns the process name under which each loaded activity stores its results and its refused commands. */
  activityProcesses(): readonly string[]
  readonly whyKept: WhyKept
  readonly runtime: Pick<HandlerRuntime, 'handlerCalls' | 'calls' | 'serveReads' | 'read' | 'closed'>
  /** The timings of handlers, by name. */
  readonly timings: Timings
  /** Counts the commands of handlers, by handler name and target aggregate type. */
  readonly sentByHandlers: PairCounts
}

export interface HostedHandlersInit {
  readonly environment: ReactionEnvironment
  readonly handlers: readonly HostedHandler[]
  readonly startThread?: StartThread | undefined
  readonly isDevelopment: boolean
  readonly aggregateFiles?: (() => readonly AggregateFile[]) | undefined
  /** Called once a file has reported its handler's name and version. */
  readonly onHandlerLoaded: (file: string) => void
}

/** `start()` waits at most this long for slow files. */
const startMsMax = 3000
const activityMark = (settings: HandlerSettings | undefined): Pick<ReactionStatus, 'isActivity'> =>
  settings?.activity === undefined ? {} : { isActivity: true }

export function createHostedHandlers(
  init: HostedHandlersInit,
): HostedKind & { readonly own: HostedHandlers; reactions(): readonly Reaction[] } {
  const { environment } = init
  const { clock } = environment
  const inline: { readonly settings: HandlerSettings; readonly reaction: Reaction; readonly hash: string }[] =
    []
  const threads: HandlerThread[] = []
  const timings = createTimings()
  const runtime = createHandlerRuntime(environment)
  const { read } = runtime
  const sentByHandlers = createPairCounts()
  const registry = createRegistry('handler', clock, () => loadedHandlers())

  for (const hosted of init.handlers) {
    if (typeof hosted === 'object' && 'contentHash' in hosted) addThread(hosted)
    else addInline(hosted)
  }

  function addThread(plugin: PluginFile): HandlerThread {
    const thread = createHandlerThread({
      plugin,
      clock,
      log: environment.log,
      startThread: init.startThread,
      read,
      onLoaded(info) {
        if (info.isWorkflow)
          throw new GlynError('PLUGIN_FAILED', 'it defines a workflow; move it to processes/')
        // Under `dev`, the node reloads the aggregates too.
        if (thread.settings() === undefined && !init.isDevelopment)
          checkUpcastersAreCurrent(init.aggregateFiles?.() ?? [], info.filter)
        if (!init.isDevelopment) checkFilterTypes(info.filter, environment.definitionOf)
        registry.add(info, handlerKey(info), thread.file)
        init.onHandlerLoaded(thread.file)
      },
      onSent: (handler, aggregateType) => sentByHandlers.add(handler, aggregateType),
    })
    threads.push(thread)
    return thread
  }

  async function unloadHandler(file: string, drain: Drain): Promise<void> {
    const thread = threads.find(one => one.file === file)
    if (thread === undefined) return
    threads.splice(threads.indexOf(thread), 1)
    const settings = thread.settings()
    if (settings !== undefined) {
      registry.remove(settings.formerly)
      await drain([handlerKey(settings)])
    }
    // A call that is cut off has not failed, so its event must be neither skipped nor parked.
    await thread.close(new Halted())
  }

  function addInline(hosted: Exclude<HostedHandler, PluginFile>): void {
    const handler = normalizeHandler(hosted)
    checkFilterTypes(handler.filter, environment.definitionOf)
    registry.add(handler, handlerKey(handler), null)
    const onSent = (aggregateType: string): void => sentByHandlers.add(handler.name, aggregateType)
    const handle = timed(handler, (call, signal, _, onLoad) =>
      runHandler(handler, call, { signal, clock, onSent, read: request => read(request, onLoad) }),
    )
    const reaction = handlerReaction(() => handler, handle, environment, runtime)
    inline.push({ settings: handler, reaction, hash: hashOfDefinition(hosted) })
  }

  /** Wraps a handler to record its duration and its cost. */
  function timed(
    { name, formerly }: Pick<HandlerSettings, 'name' | 'formerly'>,
    handle: CallHandler,
  ): CallHandler {
    const meter = registry.meterOf(formerly)
    return async (call, signal, readmit, onLoad) => {
      if (call.task !== undefined) return await meter.time(0, () => handle(call, signal))
      const startedMs = clock.now()
      let end: 'done' | 'failed' = 'failed'
      try {
        // The later pages of an activity belong to the same event.
        const result = await meter.time(call.cursor === undefined ? 1 : 0, () =>
          handle(call, signal, readmit, onLoad),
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
    const reaction = handlerReaction(
      () => thread.settings() ?? info,
      timed(info, thread.call),
      environment,
      runtime,
    )
    return [{ ...reaction, file: thread.file }]
  }

  const loadedHandlers = (): readonly HandlerSettings[] => [
    ...threads.flatMap(thread => thread.settings() ?? []),
    ...inline.map(({ settings }) => settings),
  ]

  const activities = (): readonly HandlerSettings[] =>
    loadedHandlers().filter(({ activity }) => activity !== undefined)
  const activityProcesses = (): readonly string[] =>
    activities().map(({ formerly }) => activityProcess(formerly))

  const own: HostedHandlers = {
    runtime,
    timings,
    sentByHandlers,
    activityProcesses,
    async start() {
      const loaded = Promise.all(threads.map(thread => thread.start()))
      if (threads.length > 0) await within(clock, startMsMax, loaded)
    },
    async close() {
      runtime.close()
      await Promise.all(threads.map(thread => thread.close()))
    },
    reactionsOfFiles: files => threads.filter(({ file }) => files.has(file)).flatMap(threadReaction),
    loadHandler(plugin) {
      const known = threads.find(({ file }) => file === plugin.file)
      if (known === undefined) void addThread(plugin).start()
      else known.reload()
    },
    unloadHandler,
    unloadedFiles: () => threads.flatMap(thread => (thread.settings() === undefined ? [thread.file] : [])),
    async whyKept(holder, keys) {
      const formerly = activityOf(holder.type)
      const activity = activities().find(one => one.formerly === formerly)
      // A removed activity sends nothing any more, but a file that has not loaded may define it.
      if (formerly === undefined || (activity === undefined && own.unloadedFiles().length === 0))
        return undefined
      const search = {
        name: activity?.name ?? formerly,
        formerly,
        filter: activity?.filter ?? {},
        keys: new Set(keys),
        signal: runtime.closed,
      }
      return await whyResultIsKept(environment, holder, search)
    },
  }

  return {
    own,
    registry,
    reactions: () => [...inline.map(({ reaction }) => reaction), ...threads.flatMap(threadReaction)],
    describe() {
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
          meter: registry.meterOf(formerly),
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
        meter: registry.meterOf(formerly),
        own: { state: 'running', lastError: null } as const,
      }))
      return [...ofThreads, ...ofInline]
    },
    code: () => [
      ...threads.map(thread => ({
        kind: 'handler' as const,
        name: thread.settings()?.formerly ?? stemOf(thread.file),
        hash: thread.codeHash(),
      })),
      ...inline.map(({ settings, hash }) => ({ kind: 'handler' as const, name: settings.formerly, hash })),
    ],
    reads: () =>
      loadedHandlers().map(({ name, formerly, filter = {}, handlesRemoved, activity }) => ({
        kind: 'handler' as const,
        ...(activity !== undefined && { isActivity: true as const }),
        name,
        formerly,
        filter,
        handlesRemoved,
      })),
    ending: () => activityProcesses().map(name => ({ name, formerly: name, keepFor: endedInstancesKeptFor })),
    instancesOf: event =>
      activities().flatMap(({ formerly, filter }) => {
        if (!passesFilter(filter, event, environment.renamed)) return []
        const stored = activityProcess(formerly)
        return { name: stored, stored, id: activityInstance(formerly, event).id }
      }),
  }
}
