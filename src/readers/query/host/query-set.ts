// Which queries a node has, under which names. `../query-host.ts` explains their states.
import { basename } from 'node:path'
import { invariant } from '../../../core/assert.ts'
import { GlynError } from '../../../core/errors.ts'
import { hashOfDefinition } from '../../../plugin/code-hash.ts'
import { within } from '../../../time/waiting.ts'
import type { QueryPlugin } from '../load-queries.ts'
import { createQueryCopies, type HostedCopies } from '../query-copies.ts'
import type { QueryNames } from '../query-declaration.ts'
import { isOfAnotherFile } from '../rebuild-rule.ts'
import { listReadModels, readModelPaths, removeReadModels } from '../thread/read-model/read-model-files.ts'
import { nearestFirst } from '../unknown-question.ts'
import { createLifecycle, type LifecycleOwner } from './create-lifecycle.ts'
import type { HostedQuery, HostServices } from './host-services.ts'
import { haveCommonName, NameClaims } from './name-claims.ts'
import type { QueryLifecycle } from './query-lifecycle.ts'
import type { Disk } from './query-version.ts'
import { createReadModelSweeper, type ReadModelSweeper } from './read-model-sweeper.ts'
import type { ClaimedPaths } from './supervisor-types.ts'

type HostState =
  | { readonly type: 'new' }
  /** At least one of the `initial` queries has neither loaded nor failed to load. */
  | { readonly type: 'starting'; readonly initial: ReadonlySet<QueryLifecycle> }
  | { readonly type: 'started' }
  | { readonly type: 'closing'; readonly closed: Promise<void> }

/** {@link QueryHost} documents the methods that have the same name there. */
export class QuerySet implements LifecycleOwner {
  readonly copies: HostedCopies
  onLoaded: () => void = () => {}
  onChange: () => void = () => {}
  readonly #services: HostServices
  readonly #sweeper: ReadModelSweeper
  readonly #running = new Set<QueryLifecycle>()
  /** A query that is leaving keeps its claim until it has closed its read model. */
  readonly #names = new NameClaims()
  /** Holds only running queries. */
  readonly #lastFound = new Map<string, QueryLifecycle>()
  /** What a query on standby starts from again. */
  readonly #sources = new WeakMap<QueryLifecycle, HostedQuery>()
  /** The hashes of the queries that were passed in code. Unlike their content hashes, these cover the answers too. */
  readonly #inlineHashes = new WeakMap<QueryLifecycle, string>()
  #state: HostState = { type: 'new' }
  /** Resolves when the last queued change is over, and never rejects. */
  #changes: Promise<void> = Promise.resolve()
  #unsubscribe = (): void => {}

  constructor(services: HostServices) {
    const { init, folder, notes, limits } = services
    this.#services = services
    this.#sweeper = createReadModelSweeper({
      folder,
      notes,
      clock: init.clock,
      log: init.log,
      graceMs: limits.graceMs,
      claimed: () => this.#names.storedNames(),
      isEveryNameKnown: () => this.running().every(lifecycle => this.#names.of(lifecycle) !== undefined),
    })
    this.copies = createQueryCopies({
      running: this.#running,
      findRunning: name => this.findRunning(name),
      serialize: change => this.#serialize(change),
      stop: lifecycle => {
        this.#remove(lifecycle)
        return lifecycle.close('its copy on this node was dropped').then(() => this.onChange())
      },
      deleteData: lifecycle => {
        if (folder === null) init.remove?.(services.pathsOf(lifecycle).path)
        else removeReadModels(readModelPaths(folder, lifecycle.formerly))
        notes.setPaused(lifecycle.formerly, false)
        this.#deleteUnusedCode()
      },
      restart: lifecycle => {
        const source = this.#sources.get(lifecycle)
        invariant(source !== undefined, 'a query has a file or a definition')
        this.#names.release(lifecycle)
        if (!this.isClosing()) void this.#add(source, lifecycle.name).start()
      },
    })
  }

  isClosing(): boolean {
    return this.#state.type === 'closing'
  }

  running(): readonly QueryLifecycle[] {
    return [...this.#running]
  }

  /** Includes the queries on standby. */
  all(): readonly QueryLifecycle[] {
    return [...this.#running, ...this.copies.standbys]
  }

  count(): number {
    return this.#running.size
  }

  hashOf(lifecycle: QueryLifecycle): string | null {
    return this.#inlineHashes.get(lifecycle) ?? lifecycle.codeHash()
  }

  /** Every question looks up its query, so the lookup must not depend on the number of queries. */
  findRunning(name: string): QueryLifecycle | undefined {
    const known = this.#lastFound.get(name)
    if (known?.name === name && known.isEstablished()) return known
    const found = this.#search(name)
    if (found !== undefined) this.#lastFound.set(name, found)
    return found
  }

  /** Like `findRunning`, but throws an error that says why no running query has this name. */
  find(name: string): QueryLifecycle {
    const found = this.findRunning(name)
    if (found !== undefined) return found
    const standby = this.copies.findStandby(name)
    if (standby !== undefined) {
      const nodes = this.#services.init.holdersOf?.(standby.formerly) ?? []
      const text = `query ${name} has no copy on this node, and this call concerns a single copy. Send it to a node that runs the query: ${nodes.join(', ')}`
      throw new GlynError('INVALID_ARGUMENT', text, { details: { nodes } })
    }
    const loading = this.running().flatMap(one =>
      one.file !== null && one.isLoading() ? basename(one.file) : [],
    )
    if (loading.length > 0) {
      const text = `query ${JSON.stringify(name)} may be defined by a file that is still loading: ${loading.join(', ')}. Try again`
      throw new GlynError('UNAVAILABLE', text)
    }
    const allowed = nearestFirst(name, [...new Set(this.all().map(lifecycle => lifecycle.name))])
    const text = allowed.length === 0 ? 'no query is loaded' : `allowed: ${allowed.join(', ')}`
    throw new GlynError('UNKNOWN_QUERY', `there is no query ${JSON.stringify(name)}; ${text}`, {
      details: { allowed },
    })
  }

  /** Also matches the original name, which clients may still use, and a new name whose version is still being built. */
  #search(name: string): QueryLifecycle | undefined {
    const own = this.running().filter(lifecycle => lifecycle.name === name)
    const found =
      own.length > 0
        ? own
        : this.running().filter(one => haveCommonName({ name, formerly: name }, this.#names.of(one) ?? one))
    return found.find(lifecycle => lifecycle.isEstablished()) ?? found[0]
  }

  unclaimedReadModels(): readonly string[] {
    const { folder } = this.#services
    if (folder === null) return []
    // A query that is leaving still has its claim, but no longer appears in `status`.
    const claimed = new Set(this.running().map(lifecycle => this.#names.of(lifecycle)?.formerly))
    const unclaimed = listReadModels(folder).filter(name => !claimed.has(name))
    return unclaimed.map(name => readModelPaths(folder, name).path)
  }

  async start(): Promise<void> {
    if (this.isClosing()) return
    const { init, limits, erasedFiles, headHistory, verifier } = this.#services
    const initial = init.queries.map(hosted => this.#add(hosted))
    this.#state = { type: 'starting', initial: new Set(initial) }
    this.#deleteUnusedCode()
    erasedFiles.start('erased')
    this.#unsubscribe = init.source.onAdvance(() => headHistory.advance())
    const loaded = Promise.all(initial.map(lifecycle => lifecycle.start())).then(() => {
      if (this.isClosing()) return
      this.#state = { type: 'started' }
      this.onLoaded()
      this.#sweeper.sweep()
    })
    await Promise.all([verifier.removeFiles(), within(init.clock, limits.startMsMax, loaded)])
  }

  setFiles(files: readonly QueryPlugin[], disk: Disk): Promise<void> {
    return this.#serialize(async () => {
      const present = new Set(files.map(({ file }) => file)).union(disk.unreadable)
      const gone = this.all().filter(({ file }) => file !== null && !present.has(file))
      // A renamed file can claim its query's name only after the old query has left.
      await Promise.all(gone.map(lifecycle => this.#leave(lifecycle)))
      if (this.isClosing()) return
      for (const plugin of files) {
        const lifecycle = this.all().find(({ file }) => file === plugin.file)
        if (lifecycle === undefined) {
          const { name, file } = plugin
          const text = `query ${name}: ${basename(file)} is new, so the query starts`
          this.#services.init.log.info({ query: name, file }, text)
          void this.#add(plugin).start()
          continue
        }
        this.#sources.set(lifecycle, plugin)
        if (!this.copies.standbys.has(lifecycle)) lifecycle.update(plugin, disk)
        // Only loading the new code shows whether the query is still placed.
        else if (!lifecycle.isOnDisk(plugin, disk)) await this.copies.reload(lifecycle)
      }
    })
  }

  close(): Promise<void> {
    if (this.#state.type !== 'closing') this.#state = { type: 'closing', closed: this.#closeAll() }
    return this.#state.closed
  }

  claim(lifecycle: QueryLifecycle, own: QueryNames): ClaimedPaths {
    const state = this.#state
    if (state.type === 'started') this.onLoaded()
    this.#names.claim(lifecycle, own, state.type === 'starting' ? state.initial : null)
    this.#sweeper.unretire(own.formerly)
    // Run the sweep that was postponed while this query's name was unknown.
    if (state.type === 'started') this.#sweeper.schedule(0)
    const { owner } = this.#services.notes.originOf(own.formerly)
    const isForeign = isOfAnotherFile(owner, { file: lifecycle.file, ...own })
    return { ...this.#services.pathsOf(own), ...(isForeign && { isOfAnotherFile: true }) }
  }

  retire(lifecycle: QueryLifecycle, old: QueryNames): void {
    if (this.#names.of(lifecycle)?.formerly === old.formerly) this.#names.release(lifecycle)
    this.#names.retryWaitingFor(old)
    if (!this.#names.storedNames().has(old.formerly)) this.#sweeper.retire(old.formerly)
  }

  changed(lifecycle: QueryLifecycle): void {
    if (this.#running.has(lifecycle)) this.copies.changed(lifecycle)
    this.#services.verifier.recheck()
    lifecycle.changed()
    this.onChange()
  }

  /** Runs the change after all earlier ones, unless the host is closing by then. */
  #serialize(change: () => Promise<void> | void): Promise<void> {
    if (this.#state.type === 'closing') return this.#state.closed
    const applied = this.#changes.then(() => (this.isClosing() ? undefined : change()))
    this.#changes = applied.catch(() => undefined)
    return applied
  }

  #add(hosted: HostedQuery, knownName?: string): QueryLifecycle {
    const lifecycle = createLifecycle(this.#services, this, hosted, knownName)
    this.#running.add(lifecycle)
    this.#sources.set(lifecycle, hosted)
    if (lifecycle.file === null) this.#inlineHashes.set(lifecycle, hashOfDefinition(hosted))
    return lifecycle
  }

  #remove(lifecycle: QueryLifecycle): void {
    this.#running.delete(lifecycle)
    this.#lastFound.clear()
  }

  /** Stops a query whose file was deleted. */
  async #leave(lifecycle: QueryLifecycle): Promise<void> {
    const { init, limits } = this.#services
    const own = this.#names.of(lifecycle)
    const { name } = own ?? lifecycle
    const { file } = lifecycle
    this.#remove(lifecycle)
    const wasOnStandby = this.copies.standbys.delete(lifecycle)
    this.onChange()
    this.#names.stopWaiting(lifecycle)
    await lifecycle.close('its file was deleted')
    this.#names.release(lifecycle)
    this.#deleteUnusedCode()
    const graceHours = Math.round(limits.graceMs / 3_600_000)
    const kept = own === undefined || wasOnStandby ? '' : `; its read model is kept for ${graceHours} h`
    const text = `query ${name}: ${basename(file ?? '')} was deleted, so the query stops${kept}`
    init.log.info({ query: name, file }, text)
    if (own !== undefined) this.retire(lifecycle, own)
  }

  #deleteUnusedCode(): void {
    this.#services.codeStore?.keepOnly(this.running().flatMap(({ file }) => file ?? []))
  }

  async #closeAll(): Promise<void> {
    const { verifier, erasedFiles } = this.#services
    this.#unsubscribe()
    this.#sweeper.close()
    await this.#changes
    await Promise.all([
      verifier.close(),
      erasedFiles.close(),
      this.copies.whenStopped(),
      ...this.running().map(lifecycle => lifecycle.close()),
    ])
  }
}
