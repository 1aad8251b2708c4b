// All queries of one node: each on its own, asked by name, exchanged while it runs.

import { createHash } from 'node:crypto'
import { basename, join, resolve } from 'node:path'
import { InvariantError } from '../core/assert.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { decodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { QueryMessage } from '../core/query-message.ts'
import { type StartThread, startThread } from '../plugin/start-thread.ts'
import { type StartTurns, startTurns } from '../plugin/start-turns.ts'
import { createHeadHistory } from '../time/head-history.ts'
import { within } from '../time/waiting.ts'
import {
  type AnyQuery,
  type AnyQueryFunction,
  type NormalQuery,
  normalizeQuery,
  type QueryNames,
  type QueryReads,
} from './define-query.ts'
import { type AskOptions, nearestFirst } from './host/ask-queue.ts'
import { createQueryLife, type FailingPartition, type Place, type QueryLife } from './host/query-life.ts'
import { openQueryNotes } from './host/query-notes.ts'
import { type BatchTracing, createQuerySupervisor } from './host/query-supervisor.ts'
import type { Disk } from './host/query-version.ts'
import { type SpawnRunner, spawnInline, spawnInThread } from './host/spawn-runner.ts'
import type { QueryPlugin } from './load-queries.ts'
import type { EventSource, QueryStatus } from './query.ts'
import { type QueryLimits, queryLimits } from './query-limits.ts'
import { type ConnectReadModel, removeFiles } from './thread/read-model.ts'
import { listReadModels, placesOf, removeReadModels } from './thread/read-model-files.ts'

/** A file, or a definition that came as an object or function: that one runs on the main thread, without isolation. */
export type HostedQuery = QueryPlugin | AnyQuery | AnyQueryFunction

export interface QueryHostInit {
  readonly queries: readonly HostedQuery[]
  /** Read models are `<dataDirectory>/queries/<name>.db`; null keeps them in memory. */
  readonly dataDirectory: string | null
  readonly source: EventSource
  readonly clock: Clock
  readonly log: Log
  /** Names the history that events come from (the cluster id): a read model of another one is built again. */
  readonly history?: string
  readonly limits?: Partial<QueryLimits>
  /** For threads. Those of the process when left out. */
  readonly turns?: StartTurns
  /** Starts the thread of a query file. Defaults to a worker thread. */
  readonly startThread?: StartThread
  /** How the read models of definitions given in code are opened: as files when left out. For the simulator. */
  readonly connect?: ConnectReadModel
  readonly tracing?: BatchTracing
}

export interface QueryHost {
  /** Resolves when each query has loaded, or failed to, or after `startMsMax`. Throws INVALID_ARGUMENT for a definition that is no query. */
  start(): Promise<void>
  /**
   * Throws UNKNOWN_QUERY, UNKNOWN_QUESTION, INVALID_ARGUMENT, QUERY_LAGGING (`after` was not reached in time), TIMEOUT,
   * QUERY_FAILED (the answer threw, or the query is stopped), OVERLOADED, SHUTTING_DOWN, or the signal's reason.
   */
  ask(
    name: string,
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: AskOptions,
  ): Promise<unknown>
  /** The same as JSON in UTF-8. It may be large: whoever only hands it on need not read it. */
  askJson: (...question: Parameters<QueryHost['ask']>) => Promise<Uint8Array>
  /** To every query that has an `onMessage`. */
  deliver(message: QueryMessage): void
  /** Sorted by name. */
  status(): readonly QueryStatus[]
  /** What each query hears that has loaded, sorted by name. `next`: a version that is being built. */
  reads(): readonly ({ readonly name: string; readonly next?: QueryReads } & QueryReads)[]
  /** What queries fail at now, by name. */
  failing(): readonly ({ readonly name: string } & FailingPartition)[]
  /** As {@link QueryLife.urge}. Throws UNKNOWN_QUERY. */
  urge(name: string, partition: number, action: 'retry' | 'park'): boolean
  /** Files of read models that belong to no query that runs. They are removed when their time is up. */
  unclaimedReadModels(): readonly string[]
  /** As {@link QueriesApi}: throws UNKNOWN_QUERY and what that says. */
  rebuild(name: string): QueryStatus
  pause(name: string): Promise<QueryStatus>
  resume(name: string): QueryStatus
  /**
   * The files are these from now on: new ones start, changed ones are built beside what they were, those that are gone stop.
   * Queries given in code stay. Resolves when what stops has stopped.
   */
  setFiles(files: readonly QueryPlugin[], disk: Disk): Promise<void>
  /** The files that queries were loaded from. */
  parts(): readonly string[]
  /** Calls the listener when `parts` may have changed. One listener at most. */
  onLoaded(listener: () => void): void
  /** The database file of the read model that answers; null in memory. Throws UNKNOWN_QUERY. */
  readModelOf(name: string): string | null
  /** Finishes the batches under way. Idempotent. */
  close(): Promise<void>
}

export function createQueryHost(init: QueryHostInit): QueryHost {
  const { source, clock, log, history = '' } = init
  const dataDirectory = init.dataDirectory === null ? null : resolve(init.dataDirectory)
  const folder = dataDirectory === null ? null : join(dataDirectory, 'queries')
  /** Simulated read models are on no disk. */
  const realFolder = init.connect === undefined ? folder : null
  const limits: QueryLimits = { ...queryLimits, ...init.limits }
  const notes = openQueryNotes(realFolder)
  const headHistory = createHeadHistory({ clock, heads: () => source.heads() })
  const lives = new Set<QueryLife>()
  /** By query: the names it has said, for as long as it says no others. */
  const names = new Map<QueryLife, QueryNames>()
  /** Names that others have, and who wants them. */
  const wanted = new Map<QueryLife, QueryNames>()
  /** Those that the host was started with, until each has loaded or failed to. */
  let starting: ReadonlySet<QueryLife> | null = new Set()
  let tellLoaded = (): void => {}
  let changes: Promise<void> = Promise.resolve()
  const listening: (() => void)[] = []
  let cancelSweep: () => void = () => {}
  let closing: Promise<void> | undefined

  /** The first name stays that of the files. */
  const placeOf = ({ formerly }: QueryNames): Place => {
    if (folder === null) return { path: ':memory:', nextPath: null }
    const { path, nextPath } = placesOf(folder, formerly)
    return { path, nextPath: realFolder === null ? null : nextPath }
  }

  /** Of two that were there at the start none is the first; else the one that runs goes on, and only the other one fails. */
  const claim = (life: QueryLife, { name, formerly }: QueryNames): Place => {
    const own = { name, formerly }
    // For those of the start at once: all files are looked at then.
    if (starting === null) tellLoaded()
    const twins = [...names].filter(([other, theirs]) => other !== life && isShared(own, theirs))
    const shared = twins.some(([, theirs]) => isShared({ name, formerly: name }, theirs)) ? name : formerly
    const isOfStart = (one: QueryLife): boolean => starting?.has(one) === true
    const incumbent = twins.find(
      ([twin]) => twin.isEstablished() && !(isOfStart(life) && isOfStart(twin)),
    )?.[0]
    if (incumbent !== undefined) {
      wanted.set(life, own)
      throw new Error(
        `query ${shared} is also defined by ${whereOf(incumbent)}, which was there first and goes on; this one does not run`,
      )
    }
    const before = names.get(life)
    names.set(life, own)
    if (before !== undefined && !isShared(before, own)) retryWhoWants(before)
    if (twins.length > 0) {
      const files = twins.map(([twin]) => whereOf(twin)).join(', ')
      for (const [twin] of twins)
        twin.fail(`query ${shared} is also defined by ${whereOf(life)}; none of them runs`)
      throw new Error(`query ${shared} is also defined by ${files}; none of them runs`)
    }
    wanted.delete(life)
    tidying(() => notes.unretire(formerly))
    // What was to be swept while this one's name was unknown is swept now.
    if (starting === null) scheduleSweep(0)
    return placeOf(own)
  }

  /** Whoever failed because the name was another's. */
  const retryWhoWants = (free: QueryNames): void => {
    for (const [life, theirs] of [...names, ...wanted]) if (isShared(theirs, free)) life.retryNow()
  }

  const retire = (old: QueryNames): void => {
    retryWhoWants(old)
    if ([...names.values()].some(({ formerly }) => formerly === old.formerly)) return
    tidying(() => notes.retire(old.formerly, clock.wallTime()))
    scheduleSweep()
  }

  /** A disk that is full, or takes nothing, is no reason to end anything: what is not tidied away now is at a later sweep. */
  const tidying = (action: () => void): void => {
    try {
      action()
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error)
      log.warn({}, `read models without a file cannot be tidied away: ${why}; tried again later`)
    }
  }

  const storedNames = (): ReadonlySet<string> => new Set([...names.values()].map(({ formerly }) => formerly))

  /** Read models that nobody claims are removed when their time is up. One whose file does not load may be anybody's. */
  const sweep = (): void => {
    if (realFolder === null) return
    const claimed = storedNames()
    const isEveryNameKnown = [...lives].every(life => names.has(life))
    for (const name of listReadModels(realFolder)) {
      if (!claimed.has(name) && isEveryNameKnown && !notes.retired().has(name))
        tidying(() => notes.retire(name, clock.wallTime()))
    }
    for (const [name, timeMs] of [...notes.retired()]) {
      if (claimed.has(name) || clock.wallTime() - timeMs < limits.graceMs || !isEveryNameKnown) continue
      tidying(() => {
        removeReadModels(placesOf(realFolder, name))
        log.info({ query: name }, `query ${name}: its file is gone for long; its read model is removed`)
        notes.unretire(name)
        notes.setPaused(name, false)
      })
    }
  }

  const scheduleSweep = (overdueMs = sweepAgainMs): void => {
    cancelSweep()
    if (realFolder === null || closing !== undefined) return
    const restsMs = [...notes.retired().values()].map(timeMs => timeMs + limits.graceMs - clock.wallTime())
    if (restsMs.length === 0) return
    const nextMs = Math.min(...restsMs)
    // What is over and still there could not be removed yet, or may belong to a file that has not loaded.
    const waitMs = nextMs > 0 ? nextMs : overdueMs
    cancelSweep = clock.after(waitMs, () => {
      sweep()
      scheduleSweep()
    })
  }

  const begin = (hosted: HostedQuery): QueryLife => {
    const plugin = typeof hosted === 'object' && 'file' in hosted ? hosted : null
    const inline = plugin === null ? inlinePlan(hosted as AnyQuery | AnyQueryFunction) : null
    const name = inline?.name ?? plugin?.name ?? ''
    const life: QueryLife = createQueryLife({
      name,
      file: plugin?.file ?? null,
      plugin,
      createVersion: (version, options) =>
        createQuerySupervisor({
          ...(version === null ? (inline ?? missingPlan()) : planOf(version)),
          ...options,
          history,
          count: () => lives.size,
          // On this thread the host has a way to read already.
          mayReadLog: plugin !== null,
          turns: plugin === null ? null : (init.turns ?? startTurns),
          source,
          headHistory,
          tracing: init.tracing,
          clock,
          log,
          limits,
        }),
      claim: wish => claim(life, wish),
      retire(old) {
        if (names.get(life)?.formerly === old.formerly) names.delete(life)
        retire(old)
      },
      isPaused: ({ formerly }) => notes.isPaused(formerly),
      removeNext(old) {
        const { nextPath } = placeOf(old)
        if (nextPath !== null) removeFiles(nextPath)
      },
      clock,
      log,
      limits,
    })
    lives.add(life)
    return life
  }

  const planOf = (plugin: QueryPlugin): Plan => {
    const { name, file, contentHash } = plugin
    return {
      name,
      file,
      contentHash,
      spawn: spawnInThread(plugin, { dataDirectory, limits, startThread: init.startThread ?? startThread }),
    }
  }

  const inlinePlan = (hosted: AnyQuery | AnyQueryFunction): Plan => {
    const query = normalizeQuery(hosted)
    const spawn = spawnInline(query, clock, init.connect)
    return { name: query.name, file: null, contentHash: codeHash(query), spawn }
  }

  const end = async (life: QueryLife): Promise<void> => {
    const own = names.get(life)
    const { name } = own ?? life
    lives.delete(life)
    wanted.delete(life)
    await life.close('its file is gone')
    names.delete(life)
    const file = life.file === null ? '' : basename(life.file)
    const kept =
      own === undefined ? '' : `; its read model is kept for ${Math.round(limits.graceMs / 3_600_000)} h`
    log.info({ query: name, file: life.file }, `query ${name}: ${file} is gone, it stops${kept}`)
    if (own !== undefined) retire(own)
  }

  const applyFiles = async (files: readonly QueryPlugin[], disk: Disk): Promise<void> => {
    const byFile = new Map(files.map(plugin => [plugin.file, plugin]))
    const gone = [...lives].filter(
      ({ file }) => file !== null && !byFile.has(file) && !disk.unreadable.has(file),
    )
    await Promise.all(gone.map(end))
    if (closing !== undefined) return
    for (const plugin of files) {
      const life = [...lives].find(({ file }) => file === plugin.file)
      if (life !== undefined) {
        life.update(plugin, disk)
        continue
      }
      log.info(
        { query: plugin.name, file: plugin.file },
        `query ${plugin.name}: ${basename(plugin.file)} is new, it starts`,
      )
      void begin(plugin).start()
    }
  }

  /** The first name goes, too: programs may still know that one. So does a new one whose version is only being built. */
  const find = (name: string): QueryLife => {
    const own = [...lives].filter(life => life.name === name)
    const found =
      own.length > 0
        ? own
        : [...lives].filter(life => isShared({ name, formerly: name }, names.get(life) ?? life))
    const [first] = found
    if (first !== undefined) return found.find(life => life.isEstablished()) ?? first
    const allowed = nearestFirst(name, [...new Set([...lives].map(life => life.name))])
    const text = allowed.length === 0 ? 'no query is loaded' : `allowed: ${allowed.join(', ')}`
    throw new GlynError('UNKNOWN_QUERY', `there is no query ${JSON.stringify(name)}; ${text}`, {
      details: { allowed },
    })
  }

  const askJson: QueryHost['askJson'] = async (name, question, parameters, options) => {
    if (closing !== undefined) throw new GlynError('SHUTTING_DOWN', 'the node is stopping')
    return await find(name).ask(question, parameters, options)
  }

  return {
    async start() {
      const begun = init.queries.map(begin)
      starting = new Set(begun)
      const onAdvance = (): void => {
        headHistory.advance()
        for (const life of lives) life.advance()
      }
      listening.push(source.onAdvance(onAdvance))
      const stop = source.onTruncated?.(({ partition, keptIndex }) => {
        for (const life of lives) life.truncated(partition, keptIndex)
      })
      if (stop !== undefined) listening.push(stop)
      const loaded = Promise.all(begun.map(life => life.start())).then(() => {
        starting = null
        tellLoaded()
        if (closing !== undefined) return
        sweep()
        scheduleSweep()
      })
      await within(clock, limits.startMsMax, loaded)
    },
    ask: async (...question) => decodeJson(await askJson(...question)),
    askJson,
    deliver(message) {
      for (const life of lives) life.deliver(message)
    },
    status: () => [...lives].map(life => life.status()).sort((a, b) => (a.name < b.name ? -1 : 1)),
    reads: () =>
      [...lives]
        .flatMap(life => {
          const reads = life.reads()
          const next = life.nextReads()
          return reads === null ? [] : [{ name: life.name, ...reads, ...(next === null ? {} : { next }) }]
        })
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
    failing: () => [...lives].flatMap(life => life.failing().map(one => ({ ...one, name: life.name }))),
    urge: (name, partition, action) => find(name).urge(partition, action),
    unclaimedReadModels() {
      if (realFolder === null) return []
      // One that is closing keeps its name, and is in `status` no more.
      const claimed = new Set([...lives].map(life => names.get(life)?.formerly))
      const unclaimed = listReadModels(realFolder).filter(name => !claimed.has(name))
      return unclaimed.map(name => placesOf(realFolder, name).path)
    },
    readModelOf: name => (folder === null ? null : placeOf(find(name)).path),
    rebuild(name) {
      const life = find(name)
      if (init.connect !== undefined) {
        throw new GlynError(
          'INVALID_ARGUMENT',
          `query ${name} has a simulated read model: it is not built again`,
        )
      }
      life.rebuild()
      return life.status()
    },
    async pause(name) {
      const life = find(name)
      notes.setPaused(life.formerly, true)
      await life.pause()
      return life.status()
    },
    resume(name) {
      const life = find(name)
      notes.setPaused(life.formerly, false)
      life.resume()
      return life.status()
    },
    setFiles(files, disk) {
      if (closing !== undefined) return closing
      const applied = changes.then(() => (closing === undefined ? applyFiles(files, disk) : undefined))
      changes = applied.catch(() => undefined)
      return applied
    },
    onLoaded(listener) {
      tellLoaded = listener
    },
    parts: () => [...new Set([...lives].flatMap(life => life.parts()))],
    close() {
      closing ??= (async () => {
        for (const stop of listening) stop()
        cancelSweep()
        await changes
        await Promise.all([...lives].map(life => life.close()))
      })()
      return closing
    },
  }
}

/** Between two looks at a read model whose time is up while some file has not said its name. */
const sweepAgainMs = 60_000

const isShared = (own: QueryNames, theirs: QueryNames): boolean =>
  [own.name, own.formerly].some(name => name === theirs.name || name === theirs.formerly)

const whereOf = (life: QueryLife): string => life.file ?? 'a definition given in code'

function missingPlan(): never {
  throw new InvariantError('a query has a file or a definition')
}

interface Plan {
  readonly name: string
  readonly file: string | null
  readonly contentHash: string
  readonly spawn: SpawnRunner
}

/**
 * The identity of the code of a query that came as an object: there is no file to hash. SHA-256, hex, over the texts of what
 * fills the read model. What the functions close over is not in it: raise `version` when that changes.
 */
function codeHash({ formerly, definition, call }: NormalQuery): string {
  const { filter = null, init, handle, onMessage, order } = definition ?? {}
  // Added later: the code of a query without them keeps its identity.
  const later = [onMessage, order].filter(part => part !== undefined)
  const parts = [formerly, filter, init, handle, call, ...later]
  const texts = parts.map(part => (typeof part === 'function' ? String(part) : JSON.stringify(part ?? null)))
  return createHash('sha256').update(JSON.stringify(texts)).digest('hex')
}
