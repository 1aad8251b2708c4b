// Connects one query to the services of its host, and decides where its code runs: a file gets a thread, and a definition that
// was passed in code stays on the main thread.
import { invariant } from '../../../core/assert.ts'
import { checkFilterTypes } from '../../../core/events/filter-types.ts'
import { startThread } from '../../../plugin/start-thread.ts'
import { startTurns } from '../../../plugin/start-turns.ts'
import type { AnyQuery, AnyQueryFunction } from '../define-query.ts'
import type { QueryPlugin } from '../load-queries.ts'
import { normalizeQuery, type QueryNames } from '../query-declaration.ts'
import { hashFunctions } from '../rebuild-rule.ts'
import { startInProcess } from '../slow-answers/start-in-process.ts'
import { removeFiles } from '../thread/read-model/read-model.ts'
import type { HostedQuery, HostServices } from './host-services.ts'
import { QueryLifecycle } from './query-lifecycle.ts'
import { QuerySupervisor } from './query-supervisor.ts'
import { spawnInline, spawnInThread } from './spawn-runner.ts'
import type { ClaimedPaths, SupervisorInit } from './supervisor-types.ts'

/** What concerns the other queries of the node too. */
export interface LifecycleOwner {
  count(): number
  /** Throws if another query has one of these names. */
  claim(lifecycle: QueryLifecycle, names: QueryNames): ClaimedPaths
  /** The query no longer has these names. */
  retire(lifecycle: QueryLifecycle, old: QueryNames): void
  /** One of the query's versions has changed its state. */
  changed(lifecycle: QueryLifecycle): void
}

/** How one version runs. */
type Plan = Pick<
  SupervisorInit,
  'name' | 'file' | 'contentHash' | 'spawn' | 'spawnProcess' | 'mayReadLog' | 'turns' | 'source'
>

/** `knownName` replaces the name of the file until the query has loaded. Throws INVALID_ARGUMENT for an invalid definition. */
export function createLifecycle(
  services: HostServices,
  owner: LifecycleOwner,
  hosted: HostedQuery,
  knownName: string | undefined,
): QueryLifecycle {
  const { init, limits, notes, verifier, codeStore, headHistory } = services
  const { clock, log, tracing, dueRebuilds, membership, history = '' } = init
  const plugin = typeof hosted === 'object' && 'file' in hosted ? hosted : null
  const inline = plugin === null ? inlinePlan(services, hosted as AnyQuery | AnyQueryFunction) : null
  const lifecycle: QueryLifecycle = new QueryLifecycle({
    file: plugin?.file ?? null,
    plugin,
    createVersion(version, options) {
      const plan = version === null ? inline : filePlan(services, version, options.isServing)
      invariant(plan !== null, 'a query has a file or a definition')
      return new QuerySupervisor({
        ...plan,
        name: knownName ?? plan.name,
        ...options,
        whyWithheld: () => lifecycle.whyWithheld(),
        isBeingRepaired: () => lifecycle.isBeingRepaired(),
        onChange() {
          options.onChange()
          owner.changed(lifecycle)
        },
        count: () => owner.count(),
        history,
        headHistory,
        tracing,
        clock,
        log,
        limits,
      })
    },
    claim({ name, formerly, filter }) {
      checkFilterTypes(filter, init.definitionOf ?? (() => undefined))
      return owner.claim(lifecycle, { name, formerly })
    },
    retire: old => owner.retire(lifecycle, old),
    isPaused: ({ formerly, form = lifecycle.reads()?.form }) =>
      notes.isPaused(formerly) || services.isHeld(form),
    pathOf: own => services.pathsOf(own).path,
    destroyReadModel: old => services.erasedFiles.add(services.pathsOf(old).path),
    removeNext(old) {
      const { nextPath } = services.pathsOf(old)
      if (nextPath !== null) (init.remove ?? removeFiles)(nextPath)
    },
    codeStore,
    notes,
    verifier,
    dueRebuilds,
    membership,
    clock,
    log,
    limits,
  })
  return lifecycle
}

function filePlan(services: HostServices, plugin: QueryPlugin, isServing: boolean): Plan {
  const { init, dataDirectory, folder, limits } = services
  const { aggregates } = init
  const { name, file, contentHash } = plugin
  const spawn = spawnInThread(plugin, {
    dataDirectory,
    limits,
    startThread: init.startThread ?? startThread,
    upcasters: aggregates && (() => ({ ...aggregates.folder(), canWait: !isServing })),
  })
  const spawnProcess =
    folder === null
      ? undefined
      : spawnInThread(plugin, {
          dataDirectory,
          limits,
          startThread: (code, events) => startInProcess(code, events, init.preloadUrl),
          upcasters: undefined,
        })
  const source = aggregates?.createSource() ?? init.source
  return {
    name,
    file,
    contentHash,
    spawn,
    spawnProcess,
    source,
    mayReadLog: true,
    turns: init.turns ?? startTurns,
  }
}

function inlinePlan({ init }: HostServices, definition: AnyQuery | AnyQueryFunction): Plan {
  const query = normalizeQuery(definition)
  return {
    name: query.name,
    file: null,
    contentHash: hashFunctions(query),
    spawn: spawnInline(query, init.clock, init.connect),
    source: init.source,
    // It reads through the host, which already has a connection on this thread.
    mayReadLog: false,
    turns: null,
  }
}
