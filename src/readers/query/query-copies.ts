// The copies of queries on this node, for a cluster that places them. A query whose copy was dropped is on standby: it has no
// thread and no read model, but keeps its name and describes its definition.
import { invariant } from '../../core/assert.ts'
import type { CopyState } from './copy-state.ts'
import { haveCommonName } from './host/name-claims.ts'
import type { QueryLifecycle } from './host/query-lifecycle.ts'
import type { QueryStatus } from './query.ts'
import type { QueryNames } from './query-declaration.ts'

/** A query that has loaded on this node. Members send it to each other. */
export interface LocalCopy extends QueryNames {
  /** The number of copies that its newest code asks for. Undefined if it runs everywhere. */
  readonly copies?: number | undefined
  readonly state: CopyState
}

/** Every method accepts the current or the original name of a query. */
export interface QueryCopies {
  list(): readonly LocalCopy[]
  /** Whether a file is loading, so that `list` may be incomplete. */
  isLoading(): boolean
  /** Also finds a query that has not loaded, under the name of its file. */
  find(name: string): Pick<LocalCopy, 'formerly' | 'copies'> | undefined
  stateOf(name: string): CopyState
  /** The query must exist. On standby, this is the status with which it stopped. */
  statusOf(name: string): QueryStatus
  /** Puts the query on standby, and deletes its read model. If the deletion throws, the next call retries it. */
  drop(name: string): Promise<void>
  /** Starts a query that is on standby. */
  build(name: string): Promise<void>
  /** Calls the listener when a query that asks for copies has first opened its read model. There is at most one listener. */
  onOpened(listener: () => void): void
}

export interface QueryCopiesInit {
  readonly running: ReadonlySet<QueryLifecycle>
  findRunning(name: string): QueryLifecycle | undefined
  /** Runs the change after all earlier changes to the set of queries, unless the host is closing. */
  serialize(change: () => Promise<void> | void): Promise<void>
  /** Removes the query from `running` at once, and resolves when it has closed. */
  stop(lifecycle: QueryLifecycle): Promise<void>
  deleteData(lifecycle: QueryLifecycle): void
  /** Restarts a closed query. */
  restart(lifecycle: QueryLifecycle): void
}

export interface HostedCopies extends QueryCopies {
  /** The closed lifecycles of the queries on standby. The host removes one when its file disappears. */
  readonly standbys: Set<QueryLifecycle>
  findStandby(name: string): QueryLifecycle | undefined
  /** Starts a query on standby from its changed file. Call it only within a serialized change. */
  reload(lifecycle: QueryLifecycle): Promise<void>
  /** Resolves when the threads of all dropped copies have exited. */
  whenStopped(): Promise<unknown>
  /** Call this when the state of a query has changed. */
  changed(lifecycle: QueryLifecycle): void
}

const copiesOf = (lifecycle: QueryLifecycle): number | undefined =>
  (lifecycle.nextReads() ?? lifecycle.reads())?.copies

export function createQueryCopies(init: QueryCopiesInit): HostedCopies {
  const standbys = new Set<QueryLifecycle>()
  const deleted = new WeakSet<QueryLifecycle>()
  const opened = new WeakSet<QueryLifecycle>()
  let stopped: Promise<unknown> = Promise.resolve()
  let notifyOpened = (): void => {}

  const findStandby = (name: string): QueryLifecycle | undefined =>
    standbys.size === 0
      ? undefined
      : standbys.values().find(one => haveCommonName({ name, formerly: name }, one))
  const find = (name: string): QueryLifecycle | undefined => findStandby(name) ?? init.findRunning(name)
  const stateOf = (lifecycle: QueryLifecycle | undefined): CopyState =>
    lifecycle === undefined || standbys.has(lifecycle) ? 'none' : lifecycle.copyState()

  async function reload(lifecycle: QueryLifecycle | undefined): Promise<void> {
    // The old thread must have closed the read model.
    await stopped
    if (lifecycle !== undefined && standbys.delete(lifecycle)) init.restart(lifecycle)
  }

  return {
    reload,
    whenStopped: () => stopped,
    standbys,
    findStandby,
    list: () =>
      [...init.running, ...standbys]
        .filter(one => one.reads() !== null)
        .map(one => ({ name: one.name, formerly: one.formerly, copies: copiesOf(one), state: stateOf(one) })),
    isLoading: () => init.running.values().some(one => one.reads() === null && one.copyState() === 'opening'),
    find(name) {
      const lifecycle = find(name)
      return lifecycle && { formerly: lifecycle.formerly, copies: copiesOf(lifecycle) }
    },
    stateOf: name => stateOf(find(name)),
    statusOf(name) {
      const lifecycle = find(name)
      invariant(lifecycle !== undefined, () => `query ${name} is hosted`)
      return lifecycle.status()
    },
    async drop(name) {
      const lifecycle = find(name)
      if (lifecycle === undefined || deleted.has(lifecycle)) return
      // The caller's decision holds only now, so the query stops without waiting for other changes.
      if (!standbys.has(lifecycle)) {
        standbys.add(lifecycle)
        stopped = Promise.all([stopped, init.stop(lifecycle)]).then(() => {})
      }
      await init.serialize(async () => {
        await stopped
        if (!standbys.has(lifecycle)) return
        init.deleteData(lifecycle)
        deleted.add(lifecycle)
      })
    },
    build: name => init.serialize(() => reload(findStandby(name))),
    onOpened(listener) {
      notifyOpened = listener
    },
    changed(lifecycle) {
      if (opened.has(lifecycle) || copiesOf(lifecycle) === undefined || lifecycle.copyState() === 'opening')
        return
      opened.add(lifecycle)
      notifyOpened()
    },
  }
}
