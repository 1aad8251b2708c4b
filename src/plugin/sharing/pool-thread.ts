// One thread of the pool with its tenants, which are the plugins that run on it. It delivers their messages, and ends the thread
// so that each of them learns when its files are closed. thread-pool.ts decides who runs where.
import { invariant } from '../../core/assert.ts'
import type { Cancel } from '../../core/clock.ts'
import type { Timers } from '../../time/waiting.ts'
import type { ErrorText } from '../error-text.ts'
import type { KeptCode } from '../resolve-hook.ts'
import type { Movable, ThreadCode, ThreadEvents } from '../start-thread.ts'
import { type BlockWatchdog, startBlockWatchdog } from './block-watchdog.ts'
import type { PoolLimits } from './pool-limits.ts'
import type { FromPoolThread, LoadedCode } from './pool-messages.ts'
import type { PoolWorker, startPoolWorker } from './pool-worker.ts'

/** One run of a plugin on a thread of the pool. */
export interface Tenant {
  /** Unique in the pool, and never `noPlugin`. */
  readonly id: number
  readonly code: ThreadCode
  readonly events: ThreadEvents<unknown>
  readonly movable: Movable
  /** Why its previous load failed on a thread that other plugins had used, if it did. */
  readonly conflict: ErrorText | undefined
  /** Null until the plugin has loaded. */
  loaded: { readonly code: KeptCode; readonly atMs: number } | null
  /** Whether the pool has asked it to move. */
  isLeaving: boolean
}

/** Why a thread cannot continue. */
export interface ThreadFailure {
  readonly error: ErrorText
  /** The tenant that was running at the time, if any. */
  readonly running: Tenant | undefined
  /** False if that tenant may be innocent. Memory, for example, cannot be attributed to a tenant. */
  readonly isCertain: boolean
}

export interface PoolThreadInit {
  /** Any plugin of the kind that the thread runs. */
  readonly code: ThreadCode
  /** The group of a shared thread, or null for a thread that runs one trial at a time. */
  readonly group: number | null
  readonly startWorker: typeof startPoolWorker
  readonly timers: Timers
  readonly limits: PoolLimits
  onLoaded(tenant: Tenant, loaded: LoadedCode): void
  /** Called after a message was delivered to a tenant's owner, because its workload may have changed. */
  onReport(): void
  /** Called when a tenant has closed, whether or not it was asked to. Its modules stay in the thread. */
  onClosed(tenant: Tenant, thread: { readonly isReusable: boolean }): void
  /** Called at most once. The thread ends afterwards. */
  onFailure(failure: ThreadFailure): void
  onExit(): void
}

/**
 * An `open` thread accepts tenants. A `retiring` one accepts none and ends when its last tenant has left. An `ending` one has been
 * terminated. The state never goes back.
 */
export type PoolThreadState = 'open' | 'retiring' | 'ending'

export class PoolThread {
  readonly #init: PoolThreadInit
  readonly #worker: PoolWorker
  readonly #tenants = new Map<number, Tenant>()
  /** A trial has no watchdog, because its own deadlines apply, as on any thread of its own. */
  readonly #watchdog: BlockWatchdog | undefined
  #state: PoolThreadState = 'open'
  #cancelRelease: Cancel | undefined
  #added = 0

  /** Throws if the system has run out of threads. */
  constructor(init: PoolThreadInit) {
    this.#init = init
    this.#worker = init.startWorker(init.code, {
      onMessage: message => this.#receive(message),
      onExit: (error, { isOutOfMemory }) => this.#onExit(error, isOutOfMemory),
    })
    if (init.group === null) return
    this.#watchdog = startBlockWatchdog({
      timers: init.timers,
      limits: init.limits,
      sample: () => this.#worker.sample(),
      ping: () => this.#worker.post({ type: 'ping' }),
      isLoading: id => this.#tenants.get(id)?.movable.workload() === 'loading',
      onBlocked: (id, forMs) => {
        const error = { message: `it blocked the thread for ${forMs} ms`, stack: null }
        this.#fail({ error, running: this.#tenants.get(id), isCertain: true })
      },
    })
  }

  get kind(): ThreadCode['name'] {
    return this.#init.code.name
  }

  get group(): number | null {
    return this.#init.group
  }

  get state(): PoolThreadState {
    return this.#state
  }

  /** Whether it has had several tenants. Packages and global variables keep the state that earlier ones left. */
  get hasHadSeveral(): boolean {
    return this.#added > 1
  }

  tenants(): Tenant[] {
    return [...this.#tenants.values()]
  }

  add(tenant: Tenant): void {
    invariant(this.#state === 'open', 'only an open thread accepts a plugin')
    invariant(this.group !== null || this.#tenants.size === 0, 'a plugin on trial runs alone')
    this.#worker.add(tenant.id, tenant.code)
    this.#tenants.set(tenant.id, tenant)
    this.#added += 1
  }

  has(tenant: Tenant): boolean {
    return this.#tenants.has(tenant.id)
  }

  post({ id }: Tenant, message: unknown): void {
    if (this.#state !== 'ending') this.#worker.post({ type: 'message', id, message })
  }

  /** Asks a tenant to close and to start again, wherever it then belongs. */
  move(tenant: Tenant): void {
    if (tenant.isLeaving) return
    tenant.isLeaving = true
    tenant.movable.move(tenant.loaded?.code ?? tenant.code.kept ?? null)
  }

  /** Ends a shared thread on which a tenant has missed a deadline. If another tenant blocks the thread, that one is the cause. */
  reportHang(tenant: Tenant, error: ErrorText): void {
    const blocker = this.#tenants.get(this.#watchdog?.blocker() ?? tenant.id) ?? tenant
    const cause = blocker === tenant ? error : { message: 'it blocked the thread', stack: null }
    this.#fail({ error: cause, running: blocker, isCertain: true })
  }

  retire(): void {
    if (this.#state === 'open') this.#state = 'retiring'
    if (this.#tenants.size === 0) this.end()
  }

  /** Terminates the thread. Its tenants start again elsewhere, unless their owners have already given them up. */
  end(): void {
    if (this.#state === 'ending') return
    this.#state = 'ending'
    this.#watchdog?.stop()
    this.#worker.terminate()
    if (this.group === null) return
    // A thread cannot be terminated inside a SQLite statement or `execSync`. It runs no other plugin afterwards, and no other plugin
    // is inside a transaction, because transactions are synchronous.
    this.#cancelRelease = this.#init.timers.after(this.#init.limits.exitMsMax, () => {
      const { running } = this.#worker.sample()
      for (const tenant of this.tenants()) if (tenant.id !== running) this.#release(tenant, null)
    })
    for (const tenant of this.tenants()) this.move(tenant)
  }

  #fail(failure: ThreadFailure): void {
    if (this.#state === 'ending') return
    this.#init.onFailure(failure)
    this.end()
  }

  #receive(message: FromPoolThread): void {
    const tenant = this.#tenants.get(message.id)
    if (message.type === 'output') {
      // Output that belongs to no tenant, such as a warning of Node.js, is logged under the first one.
      ;(tenant ?? this.tenants()[0])?.events.onOutput(message.output)
      return
    }
    if (tenant === undefined) return
    switch (message.type) {
      case 'message':
        tenant.events.onMessage(message.message)
        this.#init.onReport()
        return
      case 'loaded':
        this.#init.onLoaded(tenant, message)
        return
      case 'closed':
        this.#release(tenant, null)
        this.#init.onClosed(tenant, message)
    }
  }

  #onExit(error: ErrorText | null, isOutOfMemory: boolean): void {
    this.#fail({
      error: error ?? { message: 'its thread exited unexpectedly', stack: null },
      running: this.#tenants.get(this.#worker.sample().running),
      isCertain: !isOutOfMemory,
    })
    this.#cancelRelease?.()
    this.#init.onExit()
    // The tenants of a shared thread are moving by now, so only a trial sees this as a crash.
    for (const tenant of this.tenants()) this.#release(tenant, error)
  }

  #release(tenant: Tenant, error: ErrorText | null): void {
    this.#tenants.delete(tenant.id)
    tenant.events.onExit(error)
  }
}
