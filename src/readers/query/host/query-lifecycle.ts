// The lifecycle of one query across its versions. The next version is built alongside the serving one, and replaces it
// after catching up. A failure of the next version never affects the serving one.
import { basename } from 'node:path'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import type { QueryMessage } from '../../../core/query-message.ts'
import type { ErrorText } from '../../../plugin/error-text.ts'
import { within } from '../../../time/waiting.ts'
import { WorkMeter } from '../../../time/work-meter.ts'
import type { CopyState } from '../copy-state.ts'
import type { QueryNames, QueryReads } from '../define-query.ts'
import type { QueryPlugin } from '../load-queries.ts'
import type { QueryStatus } from '../query.ts'
import type { QueryLimits } from '../query-limits.ts'
import { whyRebuilt } from '../rebuild-rule.ts'
import { type AskOptions, isOperation } from './ask-queue.ts'
import { FailedAnswers } from './failed-answers.ts'
import { buildStatus, canContinue, type Disk, isOnDisk, isSame, type QueryVersion } from './query-version.ts'
import type { CodeStore, StoredVersion } from './stored-code.ts'
import type { QuerySupervisor } from './supervisor-types.ts'
import { createVersionSwap } from './version-swap.ts'

export interface QueryLifecycleInit {
  /** A provisional name for messages, used until a version is loaded. */
  readonly name: string
  readonly file: string | null
  readonly plugin: QueryPlugin | null
  /** Null if the read models have no files. */
  readonly codeStore: CodeStore | null
  createVersion(
    plugin: QueryPlugin | null,
    options: {
      readonly isServing: boolean
      readonly meter: WorkMeter
      claim(names: QueryNames): ClaimedPaths
      parkedAlongside(): number | null
      onChange(): void
      onAnswer(question: string, error: ErrorText | null): void
    },
  ): QuerySupervisor
  /** Returns the paths of the read model. Throws if another query has one of the names. */
  claim(names: QueryNames): { readonly path: string; readonly nextPath: string | null }
  /** Releases names that the query no longer has. */
  retire(names: QueryNames): void
  isPaused(names: QueryNames): boolean
  /** Deletes the read model that was being built for these names. */
  removeNext(names: QueryNames): void
  readonly clock: Clock
  readonly log: Log
  readonly limits: QueryLimits
}

export interface ClaimedPaths {
  readonly path: string
  readonly nextPath: string | null
}

/** A partition in which a query is failing and retrying. */
export type FailingPartition = ReturnType<QuerySupervisor['failing']>[number] & {
  /** The failing entry comes after this index. */
  readonly afterIndex: number
}

export interface QueryLifecycle extends QueryNames {
  readonly file: string | null
  /** Resolves when the first load of the query has succeeded or failed. */
  start(): Promise<void>
  /** Returns the answer as UTF-8 JSON. */
  ask(
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: AskOptions,
  ): Promise<Uint8Array>
  /** See {@link QuerySupervisor.catchUp}. */
  catchUp(): Promise<void> | undefined
  status(): QueryStatus
  /** Classifies the serving version. It is much cheaper than `status`. */
  copyState(): Exclude<CopyState, 'none'>
  /** Whether the newest version was loaded from the current files. It also works after `close`. */
  isOnDisk(plugin: QueryPlugin, disk: Disk): boolean
  /** The revision of the serving version. */
  revision(): symbol
  /** Identifies the newest code, even if it is still being built. Null while that code is loading. */
  codeHash(): string | null
  /** What the serving version reads. Null until it is loaded. */
  reads(): QueryReads | null
  /** What the version that is being built reads. */
  nextReads(): QueryReads | null
  /** The partitions in which the serving version is failing, with its checkpoint in each. */
  failing(): readonly FailingPartition[]
  /** Retries or parks the failing entry now. Returns false if nothing is failing, or if the entry is not known yet. */
  skipBackoff(partition: number, action: 'retry' | 'park'): boolean
  /** Reports that the store lost the entries of a partition after this index. */
  truncated(partition: number, keptIndex: number): void
  /** Delivers a message to the `onMessage` of both versions. */
  deliver(message: QueryMessage): void
  /** Reports the current state of the query's files. */
  update(plugin: QueryPlugin, disk: Disk): void
  /** The files that the versions were loaded from. */
  parts(): readonly string[]
  rebuild(): void
  /** Resolves when the query has stopped processing events. */
  pause(): Promise<void>
  resume(): void
  /** See `undeployed` of the query host. */
  isUndeployed(): boolean
  /** Whether the query has a name and a read model. */
  isEstablished(): boolean
  /** Fails the query for a reason outside its code. It is retried later, or by `retryNow`. */
  fail(message: string): void
  retryNow(): void
  /** See `close` of {@link QuerySupervisor}. */
  close(why?: string): Promise<void>
}

export function createQueryLifecycle(init: QueryLifecycleInit): QueryLifecycle {
  return new Lifecycle(init)
}

class Lifecycle implements QueryLifecycle {
  readonly #init: QueryLifecycleInit
  #serving: QueryVersion
  #building: QueryVersion | null = null
  /** Invariant: while this is true, only the swap may replace either version. */
  #isSwapping = false
  #isClosed = false
  #latest: { readonly plugin: QueryPlugin; readonly disk: Disk } | undefined
  #hasResumed = false
  #hasExplained = false
  #hasCaughtUp = false
  /** Serializes slow operations, so that one version has closed before the next one opens the same file. */
  #work: Promise<void> = Promise.resolve()
  readonly #versionSwap
  readonly #meter: WorkMeter
  readonly #failedAnswers: FailedAnswers
  /** Whether the query has loaded in an earlier run of the node. A query that is passed in code always loads. */
  readonly #hasLoadedBefore: boolean
  /** The code that was stored last. */
  #savedCode: object | null = null
  readonly #buildEnded = Promise.withResolvers<void>()

  constructor(init: QueryLifecycleInit) {
    this.#init = init
    const { clock, limits, plugin, codeStore } = init
    this.#meter = new WorkMeter(clock)
    this.#failedAnswers = new FailedAnswers(init)
    this.#versionSwap = createVersionSwap({ clock, limits, isClosed: () => this.#isClosed })
    this.#hasLoadedBefore = plugin === null || codeStore?.hasLoaded(plugin) === true
    const stored = plugin === null ? null : (codeStore?.findOutdated(plugin) ?? null)
    this.#serving =
      stored === null ? this.#create(plugin, { isServing: true, isRebuild: false }) : this.#restore(stored)
  }

  get file(): string | null {
    return this.#init.file
  }

  get name(): string {
    return this.#serving.supervisor.name
  }

  get formerly(): string {
    return this.#serving.supervisor.formerly
  }

  async start(): Promise<void> {
    const { supervisor, isStored } = this.#serving
    if (!isStored) return await supervisor.start()
    this.#logChanged('the version from before the restart answers until the new one is built')
    this.#enqueue(() => supervisor.start())
    const next = this.#build(this.#init.plugin, { isRebuild: false })
    await this.#work
    await next.loaded
    // With a short history, the first question should already reach the new version.
    const { clock, limits } = this.#init
    if (next.supervisor.isLoaded()) await within(clock, limits.firstLookMs, this.#buildEnded.promise)
    await this.#work
  }

  ask(
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: AskOptions,
  ): Promise<Uint8Array> {
    const version = (isOperation(options.kind) ? this.#blockedBuild() : null) ?? this.#serving
    return version.supervisor.ask(question, parameters, options)
  }

  catchUp(): Promise<void> | undefined {
    return this.#serving.supervisor.catchUp()
  }

  status(): QueryStatus {
    const building = this.#building === null ? null : buildStatus(this.#building, this.#init.file)
    const serving = this.#serving.supervisor.status()
    const { parked, held } = this.#blockedBuild()?.supervisor.status() ?? serving
    const failedAnswers = this.#failedAnswers.status(this.#serving.supervisor.identity)
    return {
      ...serving,
      ...this.#meter.read(),
      parked,
      held,
      building,
      ...(failedAnswers.length === 0 ? {} : { failedAnswers }),
    }
  }

  copyState(): Exclude<CopyState, 'none'> {
    const { supervisor } = this.#serving
    if (!supervisor.isOpen())
      return ['failed', 'stopped'].includes(supervisor.status().state) ? 'failed' : 'opening'
    if (supervisor.completion.isBuilding) return 'building'
    this.#hasCaughtUp ||= supervisor.isCaughtUp()
    return this.#hasCaughtUp && !this.#init.isPaused(this) && supervisor.failing().length === 0
      ? 'ready'
      : 'stalled'
  }

  isOnDisk(plugin: QueryPlugin, disk: Disk): boolean {
    return isOnDisk(this.#building ?? this.#serving, { plugin, disk })
  }

  revision(): symbol {
    return this.#serving.supervisor.revision
  }

  /** The version being built, if it waits for an operator to retry or drop its parked entries. */
  #blockedBuild(): QueryVersion | null {
    return this.#building?.supervisor.completion.hasTooManyParked() === true ? this.#building : null
  }

  isUndeployed(): boolean {
    if (this.#init.isPaused(this)) return false
    if (this.#building?.isRebuild === false || this.#isSwapping) return true
    const { state, incomplete } = this.#serving.supervisor.status()
    return state === 'loading' || incomplete !== undefined || (state === 'failed' && this.#hasLoadedBefore)
  }

  reads(): QueryReads | null {
    return this.#serving.supervisor.reads
  }

  codeHash(): string | null {
    const { supervisor } = this.#building ?? this.#serving
    if (!supervisor.isOpen() && supervisor.status().state === 'loading') return null
    // The content hash ignores a rename.
    return `${supervisor.name} ${supervisor.contentHash} ${supervisor.linkedHash}`
  }

  nextReads(): QueryReads | null {
    return this.#building?.supervisor.reads ?? null
  }

  failing(): readonly FailingPartition[] {
    const { supervisor } = this.#serving
    return supervisor.failing().map(one => ({ ...one, afterIndex: supervisor.checkpointOf(one.partition) }))
  }

  skipBackoff(partition: number, action: 'retry' | 'park'): boolean {
    return this.#serving.supervisor.skipBackoff(partition, action)
  }

  truncated(partition: number, keptIndex: number): void {
    this.#serving.supervisor.truncated(partition, keptIndex)
    this.#building?.supervisor.truncated(partition, keptIndex)
  }

  deliver(message: QueryMessage): void {
    this.#serving.supervisor.deliver(message)
    // The new version has its own read model, which will soon replace the serving one.
    this.#building?.supervisor.deliver(message)
  }

  parts(): readonly string[] {
    return [this.#serving, this.#building].flatMap(
      version => version?.supervisor.parts().map(({ file }) => file) ?? [],
    )
  }

  isEstablished(): boolean {
    return this.#serving.supervisor.isLoaded() || this.#serving.supervisor.status().state === 'stopped'
  }

  fail(message: string): void {
    this.#serving.supervisor.fail(message)
  }

  retryNow(): void {
    this.#serving.supervisor.retryNow()
    this.#building?.supervisor.retryNow()
  }

  update(plugin: QueryPlugin, disk: Disk): void {
    this.#latest = { plugin, disk }
    this.#reconcile()
  }

  rebuild(): void {
    const { supervisor, plugin } = this.#serving
    const { name } = supervisor
    if (this.#building !== null) return
    const { state, reason } = supervisor.status()
    if (state === 'failed') {
      const why = reason === undefined ? '' : `: ${reason}`
      throw new GlynError('QUERY_FAILED', `query ${name} does not load, so it cannot be rebuilt${why}`)
    }
    if (state === 'loading')
      throw new GlynError('UNAVAILABLE', `query ${name} is loading; try again when it has loaded`)
    if (this.#init.isPaused(this)) {
      throw new GlynError('INVALID_ARGUMENT', `query ${name} is paused; resume it, then rebuild it`)
    }
    this.#init.log.info(
      this.#fields(),
      `query ${name}: rebuilding; the current read model answers until the new one is ready`,
    )
    this.#build(plugin, { isRebuild: true })
  }

  async pause(): Promise<void> {
    const held = Promise.all(
      [this.#serving, this.#building].map(version => version?.supervisor.hold('pause')),
    )
    await within(this.#init.clock, this.#init.limits.swapMsMax, held)
  }

  resume(): void {
    this.#serving.supervisor.release('pause')
    this.#building?.supervisor.release('pause')
  }

  async close(why?: string): Promise<void> {
    this.#isClosed = true
    this.#versionSwap.recheck()
    await Promise.all([this.#serving.supervisor.close(why), this.#building?.supervisor.close(why)])
    await this.#work
  }

  /** Ensures that the code on disk is either running or being built. */
  #reconcile(): void {
    const latest = this.#latest
    if (latest === undefined || this.#isSwapping || this.#isClosed) return
    const { plugin } = latest
    if (this.#building !== null) {
      if (isOnDisk(this.#building, latest)) return
      if (isOnDisk(this.#serving, latest)) {
        this.#init.log.info(this.#fields(), `query ${this.name}: its code matches the running version again`)
        this.#cancelBuild()
      } else {
        this.#logChanged('the build of the new version starts over')
        this.#cancelBuild()
        this.#build(plugin, { isRebuild: false })
      }
      return
    }
    if (isOnDisk(this.#serving, latest)) return
    if (this.#serving.supervisor.isLoaded()) {
      this.#logChanged('the new version is built beside the old one, which answers until then')
      this.#build(plugin, { isRebuild: false })
    } else {
      this.#logChanged('it is reloaded')
      const old = this.#serving
      const next = this.#create(plugin, { isServing: true, isRebuild: false })
      this.#serving = next
      this.#enqueue(async () => {
        await old.supervisor.close('its file has changed; retry the call')
        if (!this.#isClosed) void next.supervisor.start()
      })
    }
  }

  #logChanged(what: string): void {
    const { file } = this.#init
    this.#init.log.info(
      this.#fields(),
      `query ${this.name}: ${file === null ? 'its code' : basename(file)} has changed: ${what}`,
    )
  }

  #build(plugin: QueryPlugin | null, { isRebuild }: { readonly isRebuild: boolean }): QueryVersion {
    const next = this.#create(plugin, { isServing: false, isRebuild })
    this.#building = next
    this.#enqueue(() => {
      if (this.#building === next && !this.#isClosed) next.loaded = next.supervisor.start()
    })
    return next
  }

  #cancelBuild(): void {
    const old = this.#building
    this.#building = null
    if (old === null) return
    this.#enqueue(async () => {
      await old.supervisor.close()
      this.#init.removeNext(this)
    })
  }

  #create(
    plugin: QueryPlugin | null,
    { isServing, isRebuild }: { readonly isServing: boolean; readonly isRebuild: boolean },
  ): QueryVersion {
    const supervisor = this.#init.createVersion(plugin, {
      isServing,
      meter: this.#meter,
      claim: names => this.#claim(version, names),
      parkedAlongside: () =>
        version === this.#building ? this.#serving.supervisor.completion.parkedAllowed() : null,
      onChange: () => this.#onChange(version),
      onAnswer: (question, error) => this.#failedAnswers.record(version.supervisor.identity, question, error),
    })
    const startedAtMs = this.#init.clock.now()
    const version: QueryVersion = {
      supervisor,
      plugin,
      helpersHash: undefined,
      hasNextPath: false,
      isRebuild,
      startedAtMs,
      isStored: false,
    }
    return version
  }

  #restore({ name, formerly, plugin, code }: StoredVersion): QueryVersion {
    const version = this.#create(plugin, { isServing: true, isRebuild: false })
    version.isStored = true
    version.supervisor.identity.follow({ name, formerly, kept: code, parts: code.parts })
    return version
  }

  /** Runs the files on disk instead of stored code that does not load, for example because a package has changed. */
  #abandonStored(): void {
    const old = [this.#serving, this.#building]
    const plugin = this.#building?.plugin ?? this.#init.plugin
    const text = `query ${this.name}: the version from before the restart does not load, so the new one starts without it`
    this.#init.log.warn(this.#fields(), text)
    const next = this.#create(plugin, { isServing: true, isRebuild: false })
    this.#serving = next
    this.#building = null
    this.#enqueue(async () => {
      await Promise.all(old.map(version => version?.supervisor.close('its file has changed; retry the call')))
      if (!this.#isClosed) await next.supervisor.start()
    })
  }

  #maybeSaveCode(): void {
    const { supervisor } = this.#serving
    const { file, codeStore } = this.#init
    const { name, formerly, kept: code, reads } = supervisor.identity
    if (file === null || code === null || code === this.#savedCode || !supervisor.isOpen()) return
    this.#savedCode = code
    const fingerprint = supervisor.identity.fingerprint()
    codeStore?.save(file, { name, formerly, canAnswer: reads?.form === 'definition', fingerprint, code })
  }

  /** Claims the names that a version reported after loading, and returns the paths of its read model. */
  #claim(version: QueryVersion, names: QueryNames): ClaimedPaths {
    if (version === this.#building && names.formerly === this.formerly) {
      const { path, nextPath } = this.#init.claim(names)
      this.#maybePause(version, names)
      version.hasNextPath = true
      return { path: nextPath ?? path, nextPath: null }
    }
    const paths = this.#init.claim(names)
    this.#maybePause(version, names)
    if (version === this.#building) this.#becomeAnother(version)
    // The file at `nextPath` is either left over from an earlier process, or in use by another version.
    const isAlone = version === this.#serving && !version.isStored && this.#building?.hasNextPath !== true
    return isAlone ? paths : { ...paths, nextPath: null }
  }

  #maybePause(version: QueryVersion, names: QueryNames): void {
    if (this.#init.isPaused(names)) void version.supervisor.hold('pause')
  }

  /** Replaces the old query, because its file now defines a query with another name. */
  #becomeAnother(version: QueryVersion): void {
    const old = this.#serving
    const { name, formerly } = old.supervisor
    this.#serving = version
    this.#building = null
    version.supervisor.serve()
    this.#init.log.info(this.#fields(), `query ${name}: its file defines ${version.supervisor.name} now`)
    this.#enqueue(async () => {
      await old.supervisor.close('its file defines another query now')
      this.#init.retire({ name, formerly })
    })
  }

  #onChange(version: QueryVersion): void {
    if (this.#isClosed) return
    if (this.#building === null) this.#buildEnded.resolve()
    if (version === this.#serving && version.isStored && version.supervisor.identity.kept === null) {
      this.#abandonStored()
      return
    }
    this.#maybeSaveCode()
    this.#versionSwap.recheck()
    this.#maybeReplaceTruncated(version)
    if (
      version === this.#serving &&
      version.supervisor.hasNext &&
      !this.#hasResumed &&
      this.#building === null
    ) {
      this.#hasResumed = true
      this.#init.log.info(this.#fields(), `query ${this.name}: resuming the interrupted rebuild`)
      this.#build(version.plugin, { isRebuild: true })
      return
    }
    // A change of the serving version matters too: it may have parked the entry that blocked the new one.
    if (this.#building !== null && !this.#isSwapping) this.#maybeFinishBuild(this.#building)
  }

  #maybeFinishBuild(version: QueryVersion): void {
    const { supervisor } = version
    if (!supervisor.isOpen()) return
    if (!version.isRebuild && isSame(supervisor, this.#serving.supervisor)) {
      // The code is the same: its files moved, it was renamed, or an irrelevant file changed.
      this.#serving.plugin = version.plugin
      this.#serving.isStored = false
      this.#serving.supervisor.follow(supervisor)
      this.#cancelBuild()
      this.#maybeSaveCode()
    } else if (
      !version.isRebuild &&
      version.hasNextPath &&
      canContinue(supervisor, this.#serving.supervisor)
    ) {
      this.#isSwapping = true
      this.#cancelBuild()
      this.#enqueue(() => this.#replaceCode(version))
    } else {
      this.#explainBuild(version)
      if (!supervisor.isCaughtUp()) return
      this.#isSwapping = true
      this.#enqueue(() => this.#swap(version))
    }
  }

  /** Logs once why a restart rebuilds the read model, because that delays the deployment. */
  #explainBuild(version: QueryVersion): void {
    const { supervisor, isStored } = this.#serving
    if (!isStored || this.#hasExplained) return
    this.#hasExplained = true
    const why = whyRebuilt(supervisor.identity.fingerprint(), version.supervisor.identity.fingerprint())
    if (why === null) return
    this.#init.log.warn(
      this.#fields(),
      `query ${this.name}: ${why}; the read model is rebuilt from the first event`,
    )
  }

  /**
   * Rebuilds a version that has processed events which the store lost. The serving version keeps answering meanwhile. A
   * paused query is not rebuilt.
   */
  #maybeReplaceTruncated(version: QueryVersion): void {
    if (!version.supervisor.isTruncated || this.#isSwapping || this.#init.isPaused(this)) return
    if (version === this.#building) this.#cancelBuild()
    else if (version !== this.#serving || this.#building !== null) return
    this.#build(version.plugin, { isRebuild: true })
  }

  async #swap(next: QueryVersion): Promise<void> {
    const old = this.#serving.supervisor
    try {
      const isDone = await this.#versionSwap.swap(
        { old, next: next.supervisor },
        {
          isWanted: () => this.#building === next,
          exchange: () => {
            this.#serving = next
            this.#building = null
          },
        },
      )
      if (!isDone) return
      const seconds = ((this.#init.clock.now() - next.startedAtMs) / 1000).toFixed(1)
      const what = next.isRebuild ? 'the read model was rebuilt' : 'the new version answers'
      this.#init.log.info(this.#fields(), `query ${this.name}: ${what}, after ${seconds} s`)
    } finally {
      this.#isSwapping = false
      this.#reconcile()
      this.#maybeReplaceTruncated(this.#serving)
    }
  }

  /** Runs the code of `loaded` on the serving read model, as `rebuildOn: 'version'` allows. */
  async #replaceCode(loaded: QueryVersion): Promise<void> {
    try {
      await this.#versionSwap.replaceCode(this.#serving.supervisor, () => {
        this.#serving = this.#create(loaded.plugin, { isServing: true, isRebuild: false })
        this.#serving.supervisor.follow(loaded.supervisor)
        return this.#serving.supervisor
      })
      if (this.#serving.supervisor.isOpen())
        this.#init.log.info(
          this.#fields(),
          `query ${this.name}: the new code continues with the read model, because its version is the same`,
        )
    } finally {
      this.#isSwapping = false
      this.#reconcile()
    }
  }

  #enqueue(action: () => Promise<void> | void): void {
    const done = this.#work.then(action)
    this.#work = done.catch(error => {
      const why = messageOf(error)
      this.#init.log.error(this.#fields(), `query ${this.name}: ${why}`)
    })
  }

  #fields() {
    return { query: this.name, file: this.#init.file }
  }
}
