// What the host of queries takes from its node, and the services that all its queries share.
import { join, resolve } from 'node:path'
import type { Clock } from '../../../core/clock.ts'
import type { DefinitionOf } from '../../../core/events/filter-types.ts'
import type { Log } from '../../../core/log.ts'
import type { StartThread } from '../../../plugin/start-thread.ts'
import type { StartTurns } from '../../../plugin/start-turns.ts'
import { createHeadHistory, type HeadHistory } from '../../../time/head-history.ts'
import type { AnyQuery, AnyQueryFunction } from '../define-query.ts'
import type { QueryPlugin } from '../load-queries.ts'
import type { AggregateFolder } from '../own-upcasters.ts'
import type { EventSource } from '../query.ts'
import type { QueryDeclaration, QueryNames } from '../query-declaration.ts'
import { type QueryLimits, queryLimits } from '../query-limits.ts'
import type { ConnectReadModel } from '../thread/read-model/read-model.ts'
import { readModelPaths } from '../thread/read-model/read-model-files.ts'
import { Verifier } from '../verify/verifier.ts'
import { ErasedFiles } from './erased-files.ts'
import { openQueryNotes, type QueryNotes } from './query-notes.ts'
import type { DueRebuildSettings, Membership } from './query-version.ts'
import { type CodeStore, openCodeStore } from './stored-code.ts'
import type { BatchTracing, ClaimedPaths } from './supervisor-types.ts'

/**
 * A query file, or a definition passed as an object or function. The latter runs on the main thread, without isolation.
 */
export type HostedQuery = QueryPlugin | AnyQuery | AnyQueryFunction

export interface QueryHostInit {
  /** Undefined under `dev`, where a query may load before the aggregate that was saved with it. */
  readonly definitionOf?: DefinitionOf | undefined
  readonly queries: readonly HostedQuery[]
  /** Read models are stored as `<dataDirectory>/queries/<name>.db`. Null keeps them in memory. */
  readonly dataDirectory: string | null
  readonly source: EventSource
  /** Lets each version of a query file bring its own upcasters. Undefined if there is no config directory. */
  readonly aggregates?:
    | {
        folder(): AggregateFolder
        /** Returns what one version of a query file reads instead of `source`. */
        createSource(): EventSource
      }
    | undefined
  readonly clock: Clock
  readonly log: Log
  /** Identifies the event history (the cluster id). A read model from another history is rebuilt. */
  readonly history?: string
  readonly limits?: Partial<QueryLimits>
  /** Limits how many threads start at once. Defaults to the limiter that the whole process shares. */
  readonly turns?: StartTurns
  /** Starts the thread of a query file. Defaults to a worker thread. */
  readonly startThread?: StartThread
  /** The module that the thread of slow answers loads first. */
  readonly preloadUrl?: string | undefined
  /** Opens the read models of definitions passed in code. Defaults to files. The simulator overrides it. */
  readonly connect?: ConnectReadModel
  /** Deletes a read model that `connect` has opened. */
  readonly remove?: ((path: string) => void) | undefined
  /** Names the nodes that run a query, by its original name, for errors. */
  readonly holdersOf?: (name: string) => readonly string[]
  /** While it is true, function queries receive no events, because they can call outside services. */
  readonly areCallsPaused?: () => boolean
  readonly tracing?: BatchTracing
  readonly dueRebuilds?: DueRebuildSettings
  readonly membership?: Membership
}

export class HostServices {
  readonly init: QueryHostInit
  readonly dataDirectory: string | null
  /** The folder of the read models. Null if they have no files, because they are in memory or simulated. */
  readonly folder: string | null
  readonly limits: QueryLimits
  readonly notes: QueryNotes
  readonly codeStore: CodeStore | null
  readonly headHistory: HeadHistory
  readonly verifier: Verifier
  readonly erasedFiles: ErasedFiles
  /** Simulated read models have paths too. */
  readonly #pathPrefix: string | null

  constructor(init: QueryHostInit) {
    const { source, clock, log, history = '' } = init
    this.init = init
    this.dataDirectory = init.dataDirectory === null ? null : resolve(init.dataDirectory)
    this.#pathPrefix = this.dataDirectory === null ? null : join(this.dataDirectory, 'queries')
    const folder = init.connect === undefined ? this.#pathPrefix : null
    this.folder = folder
    this.limits = { ...queryLimits, ...init.limits }
    this.notes = openQueryNotes(folder)
    this.codeStore = folder === null ? null : openCodeStore({ folder, history, log })
    this.headHistory = createHeadHistory({ clock, heads: () => source.heads() })
    this.verifier = new Verifier({ folder, clock, log, limits: this.limits })
    this.erasedFiles = new ErasedFiles({ folder, clock, log })
  }

  /** Files always keep the original name of the query. */
  pathsOf({ formerly }: QueryNames): ClaimedPaths {
    if (this.#pathPrefix === null) return { path: ':memory:', nextPath: null }
    return readModelPaths(this.#pathPrefix, formerly)
  }

  /** Whether queries of this form are paused together with the cluster's calls to outside services. */
  isHeld(form: QueryDeclaration['form'] | undefined): boolean {
    return form === 'function' && this.init.areCallsPaused?.() === true
  }
}
