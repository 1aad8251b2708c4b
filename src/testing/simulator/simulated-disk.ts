// A disk on virtual time: what is written becomes durable after a while, in order, several batches with one fsync. A crash
// loses what was not durable; a disk can be slow, full, or fail for good.

import type { PaceLimits } from '../../cluster/disk-pace.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { removedEventType } from '../../core/system-types.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { createMemoryKeyStore } from '../../store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../store/memory/memory-store.ts'
import { removalsOf } from '../../store/removed-events.ts'
import { writeInstead } from '../../store/sent-blocks.ts'
import type { LocalStore, StoreBatch } from '../../store/store.ts'
import { createSyncCounter } from '../../store/sync-times.ts'
import type { Dice } from './seeded-random.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { VirtualTime } from './virtual-time.ts'

/** How the disk does from now on. */
export interface DiskHealth {
  /** Of one fsync. */
  readonly syncMsMin: number
  readonly syncMsMax: number
  /** What the next fsync ends with. */
  readonly failure: 'none' | 'fails' | 'full'
}

/** A disk counts as slow after three seconds of the last ten, and as good after as many: nobody simulates minutes for that. */
export const simulatedPace: PaceLimits = {
  samplesMax: 40,
  slowSamplesMax: 12,
  goodMsMin: 10_000,
  goodMsMax: 20_000,
  forgivenMs: 60_000,
}

/** Some entries fill a block. */
const blockCharacters = 1000

export const healthyDisk: DiskHealth = { syncMsMin: 0.2, syncMsMax: 2, failure: 'none' }

export interface SimulatedDisk {
  readonly storageId: string
  /** What a crash would leave. */
  readonly durable: LocalStore
  /** The encryption keys that a crash would leave. */
  readonly keys: KeyStore
  health: DiskHealth
  /** For one process: what others opened before is dead. */
  open(process: SimulatedProcess): LocalStore
  /** A write of keys takes one fsync, and is lost if the process dies before that. */
  openKeys(process: SimulatedProcess): KeyStore
  /** The power goes: of what was under way a part may be durable, in order. */
  crash(): void
  /** What a snapshot of the volume holds, made at this moment. */
  copy(): LocalStore
}

export interface SimulatedDiskInit {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly storageId: string
  /** What is on it; nothing when left out. */
  readonly content?: LocalStore | undefined
  /** Told of each batch right before it becomes durable, and when it has, before the process hears of it. */
  readonly onHardening: (batch: StoreBatch) => void
  readonly onDurable: (batch: StoreBatch) => void
  /** A batch that no store may take. */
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
  let health = healthyDisk
  /** The group whose fsync is under way, of the process that is. Empty again as soon as the disk is done with it. */
  let syncing: readonly Waiting[] = []
  let generation = 0

  /** Takes effect at once. Rejects when the store refuses what no store may take. */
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
    let isClosed = false
    /** Until the process has heard how the fsync ended. */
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
        // After a failed fsync nobody knows what the disk holds.
        if (health.failure === 'fails') hardenSome(group)
        process.take(() => fail(group, error))
        return
      }
      Promise.all(group.map(({ batch }) => harden(batch))).then(
        () =>
          process.take(() => {
            isBusy = false
            for (const { resolve } of group) resolve()
            sync()
          }),
        (error: unknown) => process.take(() => fail(group, error)),
      )
    }

    function fail(group: readonly Waiting[], error: unknown): void {
      failure = error
      for (const { reject } of [...group, ...waiting]) reject(error)
      waiting = []
    }

    function write(batch: StoreBatch): Promise<void> {
      if (failure !== undefined) return Promise.reject(failure)
      if (isClosed) return Promise.reject(new GlynError('SHUTTING_DOWN', 'store: it is closed'))
      return new Promise<void>((resolve, reject) => {
        waiting.push({ batch, resolve, reject })
        sync()
      })
    }

    return {
      ...durable,
      location: `disk of ${init.storageId}`,
      write,
      async takeBlocks(partition, blocks) {
        const taken = writeInstead(durable, partition, blocks)
        await write({ partitions: [taken.write], snapshots: [], settings: {} })
        return taken.end
      },
      syncs: () => syncs.times(isBusy ? time.now() - beganMs : 0),
      async close() {
        isClosed = true
      },
    }
  }

  function openKeys(process: SimulatedProcess): KeyStore {
    /** Writes finish in the order in which they began. */
    let busyUntilMs = 0
    const synced = <T>(write: () => Promise<T>): Promise<T> =>
      new Promise<T>((resolve, reject) => {
        busyUntilMs = Math.max(busyUntilMs, time.now()) + keyDice.between(health.syncMsMin, health.syncMsMax)
        time.after(busyUntilMs - time.now(), () =>
          process.take(() => {
            if (health.failure === 'none') write().then(resolve, reject)
            else reject(failureOf(health.failure, keyStoreName))
          }),
        )
      })
    return {
      ...keys,
      join: known => synced(() => keys.join(known)),
      markRecorded: ids => synced(() => keys.markRecorded(ids)),
    }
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

/** As `cp -a` of a data directory. */
export function copyOf(store: LocalStore): LocalStore {
  const copy = createMemoryStore({ storageId: store.storageId, blockCharacters })
  const partitions = store.recover().map(({ partition, hardState, lastIndex }) => ({
    partition,
    hardState,
    truncateFrom: null,
    entries: store.log(partition).entries(1, lastIndex, Number.MAX_SAFE_INTEGER),
  }))
  const snapshots = store.snapshots({ limit: Number.MAX_SAFE_INTEGER })
  // In memory it is there at once.
  void copy.write({ partitions, snapshots, settings: Object.fromEntries(store.settings()) })
  const range = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: Number.MAX_SAFE_INTEGER }
  for (const { partition } of partitions) {
    const { events } = store.readPartition(partition, {
      ...range,
      filter: { eventTypes: [removedEventType] },
    })
    void copy.removeEvents(
      partition,
      events.flatMap(word => removalsOf(word, store)),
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
