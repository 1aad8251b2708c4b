// A disk on virtual time. Writes become durable in order after a delay, and several batches share one fsync. A crash
// loses writes that were not durable. The disk can be slow, full or broken.

import type { PaceLimits } from '../../../cluster/fitness/disk-pace.ts'
import { removedEventType } from '../../../core/aggregate/system-types.ts'
import { GlynError, hasCode } from '../../../core/errors.ts'
import { closableKeyStore, closableStore } from '../../../store/closable-stores.ts'
import type { KeyStore } from '../../../store/key-store.ts'
import { createMemoryKeyStore } from '../../../store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../../store/memory/memory-store.ts'
import { removalsOf } from '../../../store/removed-events.ts'
import { writeInstead } from '../../../store/sent-blocks.ts'
import type { LocalStore, StoreBatch } from '../../../store/store.ts'
import { createSyncCounter } from '../../../store/sync-times.ts'
import type { Dice } from './seeded-random.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { VirtualTime } from './virtual-time.ts'

/** The current behavior of a disk. */
export interface DiskHealth {
  /** The minimum duration of one fsync. */
  readonly syncMsMin: number
  readonly syncMsMax: number
  /** The result of the next fsync. */
  readonly failure: 'none' | 'fails' | 'full'
}

/**
 * Shorter limits than in production, to save simulated time. A disk is slow after three slow seconds out of ten, and
 * healthy again after ten good seconds.
 */
export const simulatedPace: PaceLimits = {
  samplesMax: 40,
  slowSamplesMax: 12,
  goodMsMin: 10_000,
  goodMsMax: 20_000,
  forgivenMs: 60_000,
}

/** Blocks are small, so that a few entries fill one. */
const blockCharacters = 1000
/** The deadline of a real prefetch. */
const prefetchMsMax = 1000

export const healthyDisk: DiskHealth = { syncMsMin: 0.2, syncMsMax: 2, failure: 'none' }

export interface SimulatedDisk {
  readonly storageId: string
  /** The content that would survive a crash. */
  readonly durable: LocalStore
  /** The encryption keys that would survive a crash. */
  readonly keys: KeyStore
  health: DiskHealth
  /** Opens the store for one process, and invalidates the stores that earlier processes opened. */
  open(process: SimulatedProcess): LocalStore
  /** A write of keys takes one fsync, and is lost if the process dies before that. */
  openKeys(process: SimulatedProcess): KeyStore
  /** Simulates a power failure. A prefix of the writes in progress may become durable. */
  crash(): void
  /** Returns a snapshot of the volume. */
  copy(): LocalStore
}

export interface SimulatedDiskInit {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly storageId: string
  /** The initial content. Defaults to an empty disk. */
  readonly content?: LocalStore | undefined
  /**
   * Called right before each batch becomes durable. `onDurable` is called right afterwards, before the process is
   * notified.
   */
  readonly onHardening: (batch: StoreBatch) => void
  readonly onDurable: (batch: StoreBatch) => void
  /** Called when the store rejects an invalid batch. */
  readonly onRefused: (error: unknown) => void
}

interface Waiting {
  readonly batch: StoreBatch
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export function createSimulatedDisk(init: SimulatedDiskInit): SimulatedDisk {
  const { time, dice } = init
  const durable = init.content ?? createMemoryStore({ storageId: init.storageId, blockCharacters })
  const keys = createMemoryKeyStore()
  const keyDice = dice.apart('keys')
  const readDice = dice.apart(`reads of ${init.storageId}`)
  /** A node that does not compress its history copies it as entries. */
  const takesBlocks = dice.apart(`blocks of ${init.storageId}`).chance(0.5)
  let health = healthyDisk
  /** The batches of the current process whose fsync is in progress. */
  let syncing: readonly Waiting[] = []
  let generation = 0

  /** Makes the batch durable at once. Rejects if the batch is invalid. */
  async function harden(batch: StoreBatch): Promise<void> {
    init.onHardening(batch)
    await durable.write(batch)
    init.onDurable(batch)
  }

  function open(process: SimulatedProcess): LocalStore {
    generation += 1
    const own = generation
    let waiting: Waiting[] = []
    let failure: unknown
    /** True until the process has received the result of the fsync. */
    let isBusy = false
    const syncs = createSyncCounter()
    let beganMs = 0

    function sync(): void {
      if (isBusy || waiting.length === 0) return
      isBusy = true
      beganMs = time.now()
      syncing = waiting
      waiting = []
      const { syncMsMin, syncMsMax } = health
      time.after(dice.between(syncMsMin, syncMsMax), () => {
        if (own === generation) finish()
      })
    }

    function finish(): void {
      const group = syncing
      syncing = []
      syncs.took(time.now() - beganMs)
      if (health.failure !== 'none') {
        const error = failureOf(health.failure)
        // After a failed fsync, the content of the disk is unknown.
        if (health.failure === 'fails') hardenSome(group)
        process.deliver(() => fail(group, error))
        return
      }
      Promise.all(group.map(({ batch }) => harden(batch))).then(
        () =>
          process.deliver(() => {
            isBusy = false
            for (const { resolve } of group) resolve()
            sync()
          }),
        (error: unknown) => process.deliver(() => fail(group, error)),
      )
    }

    function fail(group: readonly Waiting[], error: unknown): void {
      failure = error
      for (const { reject } of [...group, ...waiting]) reject(error)
      waiting = []
    }

    function write(batch: StoreBatch): Promise<void> {
      if (failure !== undefined) return Promise.reject(failure)
      return new Promise<void>((resolve, reject) => {
        waiting.push({ batch, resolve, reject })
        sync()
      })
    }

    const takeBlocks: NonNullable<LocalStore['takeBlocks']> = async (partition, blocks) => {
      const taken = writeInstead(durable, partition, blocks)
      await write({ partitions: [taken.write], snapshots: [], settings: {} })
      return taken.end
    }

    /** A disk with slow syncs has slow reads too, so leaders change while aggregates load. */
    function prefetch(): Promise<void> | undefined {
      if (health.syncMsMax <= healthyDisk.syncMsMax) return undefined
      const delayMs = readDice.between(0, Math.min(health.syncMsMax, prefetchMsMax))
      return new Promise(resolve => void time.after(delayMs, () => process.deliver(resolve)))
    }

    const { takeBlocks: _, ...reads } = durable
    return closableStore({
      ...reads,
      location: `disk of ${init.storageId}`,
      write,
      prefetch,
      ...(takesBlocks ? { takeBlocks } : {}),
      syncs: () => syncs.times(isBusy ? time.now() - beganMs : 0),
      async close() {},
    })
  }

  function openKeys(process: SimulatedProcess): KeyStore {
    /** Writes finish in the order in which they began. */
    let busyUntilMs = 0
    const synced = <T>(write: () => Promise<T>): Promise<T> =>
      new Promise<T>((resolve, reject) => {
        busyUntilMs = Math.max(busyUntilMs, time.now()) + keyDice.between(health.syncMsMin, health.syncMsMax)
        time.after(busyUntilMs - time.now(), () =>
          process.deliver(() => {
            if (health.failure === 'none') write().then(resolve, reject)
            else reject(failureOf(health.failure, keyStoreName))
          }),
        )
      })
    const opened: KeyStore = {
      ...keys,
      join: known => synced(() => keys.join(known)),
      markRecorded: ids => synced(() => keys.markRecorded(ids)),
      async close() {},
    }
    return closableKeyStore(opened, `on the disk of ${init.storageId}`)
  }

  function hardenSome(group: readonly Waiting[]): void {
    for (const { batch } of group.slice(0, dice.integer(0, group.length))) harden(batch).catch(init.onRefused)
  }

  return {
    storageId: init.storageId,
    durable,
    keys,
    get health() {
      return health
    },
    set health(next) {
      health = next
    },
    open,
    openKeys,
    crash() {
      generation += 1
      hardenSome(syncing)
      syncing = []
    },
    copy: () => copyOf(durable),
  }
}

/** Copies a store, as `cp -a` copies a data directory. */
export function copyOf(store: LocalStore): LocalStore {
  const copy = createMemoryStore({ storageId: store.storageId, blockCharacters })
  const partitions = store.recover().map(({ partition, hardState, lastIndex }) => ({
    partition,
    hardState,
    truncateFrom: null,
    entries: store.log(partition).entries(1, lastIndex, Number.MAX_SAFE_INTEGER),
  }))
  const snapshots = store.snapshots({ limit: Number.MAX_SAFE_INTEGER })
  // The memory store applies the write synchronously.
  void copy.write({ partitions, snapshots, settings: Object.fromEntries(store.settings()) })
  const range = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: Number.MAX_SAFE_INTEGER }
  for (const { partition } of partitions) {
    const { events } = store.readPartition(partition, {
      ...range,
      filter: { eventTypes: [removedEventType] },
    })
    void copy.removeEvents(
      partition,
      events.flatMap(tombstone => removalsOf(tombstone, store)),
    )
  }
  return copy
}

const keyStoreName = 'key store'

/** A node that cannot store a key refuses the command with this error and keeps running. */
export const isKeyStoreFailure = (error: unknown): boolean =>
  hasCode(error, 'STORE_FULL', 'EVENT_STORE_ERROR') && error.message.includes(`${keyStoreName}: `)

const failureOf = (kind: 'fails' | 'full', name = 'store'): GlynError =>
  kind === 'full'
    ? new GlynError('STORE_FULL', `${name}: the disk is full`)
    : new GlynError('EVENT_STORE_ERROR', `${name}: the fsync failed`)
