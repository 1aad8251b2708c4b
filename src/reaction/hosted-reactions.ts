// The handlers and processes that a node has: files in threads of their own, and definitions given in code. What they are called, and which
// reactions each partition gets. Where they run, and from when on, is the job of `reactions.ts`.
import type { AnyAggregate } from '../core/aggregate.ts'
import { GlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/event.ts'
import { type EventFilter, passesFilter } from '../core/event-filter.ts'
import { createPairCounts, createTimings, type PairCounts, type Timings } from '../core/timings.ts'
import { type PluginFile, stemOf } from '../plugin/plugin-files.ts'
import type { StartThread } from '../plugin/start-thread.ts'
import { within } from '../time/waiting.ts'
import { checkpointAggregate, resumedAggregate } from './checkpoint-aggregate.ts'
import { consumersAggregate } from './consumer.ts'
import { type AnyHandler, type AnyHandlerFunction, normalizeHandler } from './define-handler.ts'
import { type AnyProcess, checkProcess } from './define-process.ts'
import { type HandlerFacts, handlerKey, handlerReaction } from './handler-reaction.ts'
import { createHandlerThread, type HandlerThread } from './handler-thread.ts'
import { processKeys } from './names.ts'
import { parkedAggregate } from './parked-events.ts'
import type { Led } from './partition-reactions.ts'
import { processAggregate } from './process-aggregate.ts'
import { instanceOf, processReactions } from './process-reactions.ts'
import { canPark, type Reaction, type ReactionEnvironment } from './reaction.ts'
import type { OwnReactionStatus, ReactionStatus } from './reaction-status.ts'
import { refusedAggregate } from './refused-commands.ts'
import { type HandlerCall, runHandler } from './run-handler.ts'

/** A file, which runs in a thread of its own, or a definition given in code, which runs on this one. */
export type HostedHandler = PluginFile | AnyHandler | AnyHandlerFunction

export interface HostedProcess {
  readonly definition: AnyProcess
  /** Null: given in code. */
  readonly file: string | null
}

export interface HostedReactions {
  /** What the node must host for them, by type. */
  readonly aggregates: ReadonlyMap<string, AnyAggregate>
  /** Resolves when each handler file has loaded, or failed to, or after some seconds: those go on beside the node. */
  start(): Promise<void>
  close(): Promise<void>
  /** Those of a partition that this node begins to lead. */
  reactionsOf(context: Led): readonly Reaction[]
  /** A thread loads the file, for the first time or anew. */
  loadHandler(file: PluginFile): void
  /** Says whether its instances go on with other code. Throws INVALID_ARGUMENT for a name that is taken. */
  addProcess(process: HostedProcess): 'new' | 'known'
  /** By its first name. */
  hasProcess(name: string): boolean
  /** That name was given to a process with another first name. */
  isLaterName(process: string): boolean
  /** All names that are taken, with their kind: `handler mail`. */
  names(): readonly string[]
  /** Throws ENTITY_NOT_FOUND that names those there are. */
  find(kind: ReactionStatus['kind'], name: string): { readonly formerly: string; readonly key: string }
  /** Files of handlers that have not loaded yet, or cannot. */
  unloadedFiles(): readonly string[]
  /** What each of them is, the keys of its places, and how its file is. */
  facts(): readonly {
    readonly facts: Pick<OwnReactionStatus, 'name' | 'kind' | 'file'> & { readonly formerly: string }
    readonly keys: readonly string[]
    readonly own: Pick<OwnReactionStatus, 'state' | 'lastError'>
  }[]
  /** Which events each of them wants that has loaded. */
  reads(): readonly (Pick<ReactionStatus, 'kind' | 'name'> & {
    readonly formerly: string
    readonly filter: EventFilter
  })[]
  /** Those whose instances never start again, and how long each says that they stay after their end. */
  ending(): readonly {
    readonly name: string
    readonly formerly: string
    readonly keepFor?: string | undefined
  }[]
  /** Of handlers, by name. */
  readonly timings: Timings
  /** Commands of handlers, by the name of the handler and the type of the aggregate that they went to. */
  readonly sentByHandlers: PairCounts
  /** Events that came for instances that have ended, by process. */
  readonly passedOver: ReadonlyMap<string, number>
  /** Instances of processes that are told of this event, or were; `stored`: the first name of the process. */
  instancesOf(
    event: EventEnvelope,
  ): readonly { readonly name: string; readonly stored: string; readonly id: string }[]
}

/** `start()` waits no longer for files that load slowly. */
const startMsMax = 3000
const inCode = 'a definition given in code'

/** Throws INVALID_ARGUMENT for a definition given in code that is none, or a name given twice. */
export function createHostedReactions(init: {
  readonly environment: ReactionEnvironment
  readonly handlers: readonly HostedHandler[]
  readonly processes: readonly HostedProcess[]
  readonly startThread?: StartThread | undefined
  /** A file says what its handler is called, and which version it is. */
  readonly onHandlerLoaded: (facts: HandlerFacts, file: string) => void
}): HostedReactions {
  const { environment } = init
  const { clock } = environment
  const inline: { readonly facts: HandlerFacts; readonly reaction: Reaction }[] = []
  const threads: HandlerThread[] = []
  /** By the first name, which is also that of the definition here: everything is stored under it. `name`: that of now. */
  const processes = new Map<string, HostedProcess & { readonly name: string }>()
  // The list of a process may be led by any node, also by one without its file.
  const aggregates = new Map<string, AnyAggregate>(
    [refusedAggregate, resumedAggregate, checkpointAggregate, consumersAggregate, parkedAggregate].map(
      one => [one.type, one],
    ),
  )
  const names = new Map<string, string>()
  const passedOver = new Map<string, number>()
  const timings = createTimings()
  const sentByHandlers = createPairCounts()

  for (const hosted of init.handlers) {
    if (typeof hosted === 'object' && 'contentHash' in hosted) addThread(hosted)
    else addInline(hosted)
  }
  for (const hosted of init.processes) addProcess(hosted)

  function addThread(plugin: PluginFile): HandlerThread {
    const thread = createHandlerThread({
      plugin,
      clock,
      log: environment.log,
      startThread: init.startThread,
      onLoaded(facts) {
        claim('handler', facts, plugin.file)
        init.onHandlerLoaded(facts, plugin.file)
      },
      onSent: (handler, aggregateType) => sentByHandlers.add(handler, aggregateType),
    })
    threads.push(thread)
    return thread
  }

  function addInline(hosted: AnyHandler | AnyHandlerFunction): void {
    const handler = normalizeHandler(hosted)
    claim('handler', handler, inCode)
    const onSent = (aggregateType: string): void => sentByHandlers.add(handler.name, aggregateType)
    const handle = timed(handler.name, (call, signal) => runHandler(handler, call, { signal, clock, onSent }))
    inline.push({ facts: handler, reaction: handlerReaction(() => handler, handle, environment) })
  }

  function addProcess(hosted: HostedProcess): 'new' | 'known' {
    const { name, formerly = name } = hosted.definition
    const known = processes.get(formerly)
    if (known !== undefined && known.file !== null && known.file === hosted.file) {
      Object.setPrototypeOf(known.definition, hosted.definition)
      processes.set(formerly, { ...known, name })
      return 'known'
    }
    checkProcess(hosted.definition)
    claim('process', { name, formerly }, hosted.file ?? inCode)
    // Whoever holds it finds the code of now behind it.
    const definition = Object.create(hosted.definition, { name: { value: formerly } }) as AnyProcess
    processes.set(formerly, { ...hosted, definition, name })
    const aggregate = processAggregate(definition, { canRepeat: () => canPark(environment) })
    aggregates.set(aggregate.type, aggregate)
    return 'new'
  }

  /** The same file may say its names again. The first name of one is no name for another. */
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

  /** With how long it takes. */
  function timed(
    name: string,
    handle: (call: HandlerCall, signal: AbortSignal) => Promise<void>,
  ): typeof handle {
    return async (call, signal) => {
      const startedMs = clock.now()
      let end: 'done' | 'failed' = 'failed'
      try {
        await handle(call, signal)
        end = 'done'
      } finally {
        timings.add(name, clock.now() - startedMs, end)
      }
    }
  }

  const threadReaction = (thread: HandlerThread, facts: HandlerFacts): Reaction =>
    handlerReaction(
      () => thread.facts() ?? facts,
      timed(facts.name, (call, signal) => thread.call(call, signal)),
      environment,
    )

  /** Mostly that is how it should be, so the log says it once. */
  function passOver(process: string, instance: string, event: EventEnvelope): void {
    const count = (passedOver.get(process) ?? 0) + 1
    passedOver.set(process, count)
    if (count > 1) return
    const text = `process/${process}: instance ${instance} has ended, and ${event.type} (${event.id}) is passed over. If it should start the instance again, say so with restartOn; status counts further ones`
    environment.log.info({ process, instance, event: event.id }, text)
  }

  const loadedHandlers = (): readonly HandlerFacts[] => [
    ...threads.flatMap(thread => thread.facts() ?? []),
    ...inline.map(({ facts }) => facts),
  ]

  return {
    aggregates,
    async start() {
      const loaded = Promise.all(threads.map(thread => thread.start()))
      if (threads.length > 0) await within(clock, startMsMax, loaded)
    },
    async close() {
      await Promise.all(threads.map(thread => thread.close()))
    },
    reactionsOf(context) {
      const fromFiles = threads.flatMap(thread => {
        const facts = thread.facts()
        return facts === undefined ? [] : [threadReaction(thread, facts)]
      })
      const ofProcesses = [...processes.values()].flatMap(({ definition: process, name }) => {
        const onPassedOver = (instance: string, event: EventEnvelope): void => passOver(name, instance, event)
        return processReactions({ name, process, environment, onPassedOver }, context)
      })
      return [...inline.map(({ reaction }) => reaction), ...fromFiles, ...ofProcesses]
    },
    loadHandler(plugin) {
      const known = threads.find(({ file }) => file === plugin.file)
      if (known === undefined) void addThread(plugin).start()
      else known.reload()
    },
    addProcess,
    hasProcess: name => processes.has(name),
    isLaterName: process =>
      !processes.has(process) && [...processes.values()].some(one => one.name === process),
    names: () => [...names.keys()],
    find(kind, name) {
      const keys = new Map(
        kind === 'handler'
          ? loadedHandlers().map(facts => [facts.name, { formerly: facts.formerly, key: handlerKey(facts) }])
          : [...processes].map(([formerly, each]) => [
              each.name,
              { formerly, key: processKeys(formerly).in },
            ]),
      )
      // Either name goes: a member may have the file of before.
      const found = keys.get(name) ?? [...keys.values()].find(({ formerly }) => formerly === name)
      if (found !== undefined) return found
      const allowed = [...keys.keys()]
      const text = `no ${kind} ${JSON.stringify(name)}; loaded: ${allowed.join(', ') || 'none'}`
      throw new GlynError('ENTITY_NOT_FOUND', text, { details: { allowed } })
    },
    unloadedFiles: () => threads.flatMap(thread => (thread.facts() === undefined ? [thread.file] : [])),
    facts() {
      const running = { state: 'running', lastError: null } as const
      const ofThreads = threads.map(thread => {
        const stem = stemOf(thread.file)
        const { name, formerly, version } = thread.facts() ?? { name: stem, formerly: stem, version: 1 }
        return {
          facts: { name, formerly, kind: 'handler', file: thread.file } as const,
          keys: [handlerKey({ formerly, version })],
          own: { state: thread.state(), lastError: thread.lastError() },
        }
      })
      const ofInline = inline.map(({ facts: { name, formerly, version } }) => ({
        facts: { name, formerly, kind: 'handler', file: null } as const,
        keys: [handlerKey({ formerly, version })],
        own: running,
      }))
      const ofProcesses = [...processes].map(([formerly, { name, file }]) => ({
        facts: { name, formerly, kind: 'process', file } as const,
        keys: Object.values(processKeys(formerly)),
        own: running,
      }))
      return [...ofThreads, ...ofInline, ...ofProcesses]
    },
    reads: () => [
      ...loadedHandlers().map(({ name, formerly, filter = {} }) => ({
        ...{ kind: 'handler' as const, name, formerly, filter },
      })),
      ...[...processes].map(([formerly, { name, definition }]) => ({
        ...{ kind: 'process' as const, name, formerly, filter: definition.filter ?? {} },
      })),
    ],
    ending: () =>
      [...processes].flatMap(([formerly, { name, definition }]) =>
        definition.restartOn === undefined ? [{ name, formerly, keepFor: definition.keepFor }] : [],
      ),
    timings,
    sentByHandlers,
    passedOver,
    instancesOf: event =>
      [...processes].flatMap(([stored, { name, definition }]) => {
        if (!passesFilter(definition.filter ?? {}, event, environment.renamed)) return []
        try {
          const id = instanceOf(definition, event)
          return id === null ? [] : [{ name, stored, id }]
        } catch {
          // It fails there, too, and is told by whoever leads.
          return []
        }
      }),
  }
}
