// All handlers and processes of one node: they run where the partition leads, and follow the leadership.
import { GlynError } from '../core/errors.ts'
import type { LastError } from '../plugin/error-text.ts'
import type { PluginFile } from '../plugin/plugin-files.ts'
import type { StartThread } from '../plugin/start-thread.ts'
import type { Truncation } from '../store/shared-log.ts'
import { createHeadHistory } from '../time/head-history.ts'
import { within } from '../time/waiting.ts'
import type { StoredConsumer } from './consumer.ts'
import { type ConsumerHost, createConsumerHost } from './consumer-host.ts'
import { handlerKey } from './handler-reaction.ts'
import {
  createHostedReactions,
  type HostedHandler,
  type HostedProcess,
  type HostedReactions,
} from './hosted-reactions.ts'
import { handleLeft, type LeftBehindOrder } from './left-behind.ts'
import { processKeys, withLeftBehind } from './names.ts'
import { type LastEvent, whatIsUndone, whoIsNotThrough } from './not-through.ts'
import { allOf, type ParkedOwner } from './parked-events.ts'
import { createPartitionReactions, type LastReader, type PartitionReactions } from './partition-reactions.ts'
import { processOf } from './process-aggregate.ts'
import type { ReactionEnvironment } from './reaction.ts'
import { byName, createStatusOf, type OwnReactionStatus, type ReactionStatus } from './reaction-status.ts'
import type { StuckTimers } from './timers.ts'

export interface ReactionsInit {
  readonly environment: ReactionEnvironment
  readonly handlers: readonly HostedHandler[]
  readonly processes: readonly HostedProcess[]
  /** Starts the thread of a handler file. Defaults to a worker thread. */
  readonly startThread?: StartThread | undefined
  /** Names of processes that have taken steps in a log that rests here. None when left out. */
  readonly stepsOf?: () => readonly string[]
}

export interface Reactions
  extends Pick<
    HostedReactions,
    'aggregates' | 'start' | 'reads' | 'ending' | 'timings' | 'sentByHandlers' | 'instancesOf'
  > {
  /** This node serves the partition in this term, and `commitIndex` was committed when it began to. */
  lead(
    partition: number,
    facts: {
      readonly term: number
      readonly commitIndex: number
      /** The last loss of events that this node has noticed, on a shared store. */
      readonly truncation?: Truncation | undefined
    },
  ): void
  /** This node does not lead the partition. */
  leave(partition: number): void
  /** Committed and durable here. */
  committed(partition: number, index: number): void
  /**
   * For a restore point: nothing reacts to what is committed in this partition from now on, until the returned function is called. Throws
   * UNAVAILABLE where this node does not lead it.
   */
  hold(partition: number): () => void
  /** Resolves when the log has the places of all that was performed before. */
  logPlaces(partition: number): Promise<void>
  /** How far a process, by its first name, was told of the events of a partition. Undefined where this node does not know. */
  toldOf(
    process: string,
    partition: number,
  ): { readonly position: number; readonly commitIndex: number } | undefined
  /** Of a partition that this node leads. Undefined while it does not know. */
  lastReader(partition: number): LastReader | undefined
  /** Sorted by kind and name. */
  status(): readonly OwnReactionStatus[]
  /** Sorted by name. `formerly`: the first one, which may be the same. Unlike `status`, it looks at no partition. */
  processNames(): readonly { readonly name: string; readonly formerly: string }[]
  /** Timers of the partitions that this node leads, which do not fire. */
  stuckTimers(): readonly StuckTimers[]
  /**
   * Who has not handled all events of an aggregate, or steps of an instance, a line each. For the leader of its partition. `consumers`: all there are.
   */
  notThrough(last: LastEvent, consumers: readonly StoredConsumer[]): Promise<readonly string[]>
  /** Finishes what is under way, within a bound, and writes down how far everything is. Nothing new is begun. */
  drain(): Promise<void>
  close(): Promise<void>
  /** The file of a handler is new, or has changed: a thread loads it. */
  reloadHandler(file: PluginFile): void
  /** A new process, or other code for one whose instances go on where they are. Throws INVALID_ARGUMENT for a name that is taken. */
  reloadProcess(process: HostedProcess): void
  /** All files of processes that cannot be loaded now. Nobody knows which events they want, so none are removed. */
  setUnloadedProcesses(files: readonly string[]): void
  /** Programs outside of the cluster that share its events. */
  readonly consumers: ConsumerHost
  /**
   * Who has events that a handler has parked, or that `correlate` of a process threw at: by partition that this node leads. Throws
   * ENTITY_NOT_FOUND that names those it runs.
   */
  owners(kind: ReactionStatus['kind'], name: string): ReadonlyMap<number, ParkedOwner>
  /** What has no file any more, on the partitions that this node leads. Throws UNAVAILABLE while a file may turn out to be its own. */
  leftBehind(order: LeftBehindOrder): ReturnType<typeof handleLeft>
}

interface Leadership {
  readonly term: number
  /** Committed when it began. */
  readonly firstIndex: number
  commitIndex: number
  /** Nobody is told of what is committed now. */
  isHeld: boolean
  readonly truncation: Truncation | undefined
}

/** A stop waits so long for what is under way, and so long for the checkpoints that follow. */
const finishMsMax = 1000
const flushMsMax = 1000

/** Throws INVALID_ARGUMENT for a definition given in code that is none, or a name given twice. */
export function createReactions(init: ReactionsInit): Reactions {
  const { environment } = init
  const { clock } = environment
  const leading = new Map<number, Leadership>()
  const led = new Map<number, PartitionReactions>()
  const heads = (): ReadonlyMap<number, number> =>
    new Map([...leading].map(([partition, { commitIndex }]) => [partition, commitIndex]))
  const headHistory = createHeadHistory({ clock, heads })
  /** What was committed when a file of a handler came or changed while this node ran. */
  const headsOfFile = new Map<string, ReadonlyMap<number, number>>()
  /** The same by reaction, as its code came first; undefined: it was there when the node started. */
  const headsOfKey = new Map<string, ReadonlyMap<number, number> | undefined>()
  /** By key: see `onMisnamed`. */
  const misnamed = new Map<string, LastError>()
  let unloadedProcesses: readonly string[] = []
  let isDraining = false
  const hosted = createHostedReactions({
    ...init,
    onHandlerLoaded(facts, file) {
      const key = handlerKey(facts)
      if (!headsOfKey.has(key)) headsOfKey.set(key, headsOfFile.get(file))
      clock.soon(refresh)
    },
  })
  const { passedOver } = hosted
  const statusOf = createStatusOf({ clock, led, heads, headHistory, misnamed, passedOver })

  /** Without handlers and processes nothing is begun before somebody asks for events of a consumer. */
  let isNeeded = init.handlers.length + init.processes.length > 0
  const consumers = createConsumerHost({
    clock,
    led() {
      need()
      return led
    },
  })

  function need(): void {
    if (isNeeded || isDraining) return
    isNeeded = true
    for (const [partition, leadership] of leading) begin(partition, leadership)
  }

  function begin(partition: number, leadership: Leadership): void {
    const { term, firstIndex, commitIndex, truncation, isHeld } = leadership
    led.get(partition)?.stop()
    const created = createPartitionReactions({
      environment,
      partition,
      term,
      firstIndex,
      addedAt: key => headsOfKey.get(key)?.get(partition),
      truncation,
      isKnownProcess: hosted.hasProcess,
      reactionsOf: hosted.reactionsOf,
      onMisnamed(key, message) {
        if (misnamed.has(key)) return
        environment.log.error({ reaction: key }, message)
        misnamed.set(key, { message, stack: null, time: new Date(clock.wallTime()).toISOString() })
      },
      onConsumerNews: consumers.news,
    })
    led.set(partition, created)
    if (commitIndex > firstIndex && !isHeld) created.committed(commitIndex)
  }

  function tell(partition: number, { commitIndex }: Leadership): void {
    led.get(partition)?.committed(commitIndex)
    consumers.news()
  }

  /** What a process did by its new name, before it said its first one, it does again under that: those timers have others in their place. */
  const isMissed = ({ process }: StuckTimers): boolean => !hosted.isLaterName(process)

  function refresh(): void {
    for (const partition of led.values()) partition.refresh()
  }

  return {
    aggregates: hosted.aggregates,
    reads: hosted.reads,
    ending: hosted.ending,
    timings: hosted.timings,
    sentByHandlers: hosted.sentByHandlers,
    instancesOf: hosted.instancesOf,
    start: hosted.start,
    lead(partition, { term, commitIndex, truncation }) {
      if (isDraining || leading.get(partition)?.term === term) return
      const leadership = { term, firstIndex: commitIndex, commitIndex, isHeld: false, truncation }
      leading.set(partition, leadership)
      headHistory.advance()
      if (isNeeded) begin(partition, leadership)
      // A process without a file may have timers here, which nobody would miss.
      else if (init.stepsOf?.().some(name => !hosted.hasProcess(name)) === true) need()
    },
    leave(partition) {
      leading.delete(partition)
      led.get(partition)?.stop()
      led.delete(partition)
    },
    committed(partition, index) {
      const leadership = leading.get(partition)
      if (leadership === undefined) return
      leadership.commitIndex = index
      headHistory.advance()
      if (!leadership.isHeld) tell(partition, leadership)
    },
    hold(partition) {
      const leadership = leading.get(partition)
      // A stopping node starts no reactions for a partition that it takes over, so there is nothing to hold.
      if (leadership === undefined && isDraining) return () => {}
      if (leadership === undefined)
        throw new GlynError('UNAVAILABLE', `nothing reacts to partition ${partition} on this node yet`)
      leadership.isHeld = true
      return () => {
        leadership.isHeld = false
        if (leading.get(partition) === leadership) tell(partition, leadership)
      }
    },
    logPlaces: async partition => await led.get(partition)?.logPlaces(),
    toldOf(process, partition) {
      const position = led.get(partition)?.cursor(processKeys(process).in)?.status().position
      const commitIndex = leading.get(partition)?.commitIndex
      return position === undefined || commitIndex === undefined ? undefined : { position, commitIndex }
    },
    lastReader(partition) {
      // So that there is an answer, also where nothing reacts.
      need()
      return led.get(partition)?.lastReader()
    },
    consumers: consumers.host,
    owners(kind, name) {
      const { key } = hosted.find(kind, name)
      const found = [...led].flatMap(([partition, { cursor, standIns }]) => {
        const owner = cursor(key)
        return owner === undefined ? [] : [[partition, allOf([owner, ...standIns(key)])] as const]
      })
      return new Map(found)
    },
    async leftBehind(order) {
      need()
      const [unknown] = hosted.unloadedFiles()
      if (unknown !== undefined)
        throw new GlynError(
          'UNAVAILABLE',
          `${unknown} has not loaded, and may be the handler of what seems to be left behind: correct or remove it first`,
        )
      return await handleLeft(order, {
        led: [...led.values()],
        owned: hosted.names(),
        find: ({ kind, name }) => hosted.find(kind, name),
      })
    },
    status() {
      const all = hosted
        .facts()
        .map(({ facts, keys, own }) => statusOf(facts, keys, own))
        .sort((a, b) => a.kind.localeCompare(b.kind) || byName(a, b))
      // A file that has not loaded may be that of any of them.
      if (all.some(({ state }) => state === 'loading' || state === 'failed')) return all
      return withLeftBehind(all, new Set([...led.values()].flatMap(one => one.formerOwners() ?? [])))
    },
    processNames: () =>
      hosted
        .facts()
        .flatMap(({ facts }) => (facts.kind === 'process' ? [facts] : []))
        .sort(byName),
    stuckTimers() {
      const all = Map.groupBy(
        [...led.values()].flatMap(partition => partition.stuckTimers()).filter(isMissed),
        ({ process, error }) => `${process} ${error === null}`,
      )
      return [...all.values()].flatMap(([first, ...others]) =>
        first === undefined
          ? []
          : [{ ...first, timers: others.reduce((sum, { timers }) => sum + timers, first.timers) }],
      )
    },
    async notThrough(last, consumers) {
      // Also without any: some may have been here before.
      need()
      const partition = led.get(last.partition)
      const process = processOf(last.aggregate.type)
      if (process !== undefined) return whatIsUndone(last, { partition, process })
      const readers = hosted.reads().map(one => ({ ...one, key: hosted.find(one.kind, one.name).key }))
      const unloaded = [...hosted.unloadedFiles(), ...unloadedProcesses]
      return [
        ...unloaded.map(file => `${file} has not loaded, and may want these events`),
        ...(await whoIsNotThrough(last, { partition, readers, consumers })),
      ]
    },
    reloadHandler(plugin) {
      headsOfFile.set(plugin.file, heads())
      need()
      hosted.loadHandler(plugin)
    },
    reloadProcess(process) {
      need()
      const { name, formerly = name } = process.definition
      if (hosted.addProcess(process) === 'new') headsOfKey.set(processKeys(formerly).in, heads())
      refresh()
    },
    setUnloadedProcesses(files) {
      unloadedProcesses = files
    },
    async drain() {
      isDraining = true
      const draining = [...led.values()].map(partition => partition.drain({ timeoutMs: finishMsMax }))
      await within(clock, finishMsMax + flushMsMax, Promise.all(draining))
    },
    async close() {
      isDraining = true
      for (const partition of led.values()) partition.stop()
      led.clear()
      leading.clear()
      await hosted.close()
    },
  }
}
