// Writes a tombstone into an aggregate's log when one of its keys is destroyed. Queries and other readers receive it
// like any event, in order and exactly once. The aggregate's current leader writes it, so the original request need not
// be remembered. A link has no aggregate to notify. It counts as recorded once its derived subject is erased.

import type { AggregateKey, CommandEnvelope } from '../../core/aggregate/command.ts'
import { type Forgotten, forgetIdPrefix } from '../../core/aggregate/system-types.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { hasCode } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import type { DerivedErasure } from './derived-erasure.ts'
import { isDerivedKey, isLink } from './derived-subjects.ts'
import { lostReference } from './lost-keys.ts'

/** The delay before a retry, for example after a loss of quorum. */
const retryDelayMs = 1000
/** The number of concurrent commands. */
const lanesMax = 8

/** A subject's destroyed keys in one partition. `told` counts those that this node knows to have a tombstone. */
export interface TombstoneProgress {
  readonly partition: number
  readonly keys: number
  readonly told: number
}

export interface Tombstones {
  /** Called when keys were destroyed or this node has gained a leadership. */
  wake(): void
  /**
   * Returns a subject's progress. `untold` counts destroyed keys without a tombstone in the aggregates that this node
   * leads.
   */
  progress(subject: string): { readonly untold: number; readonly logs: readonly TombstoneProgress[] }
  stop(): void
}

export function createTombstones(init: {
  readonly scope: string
  readonly store: KeyStore
  readonly clock: Clock
  readonly log: Log
  readonly partitionOf: (aggregate: AggregateKey) => number
  /** Resolves once `partitionOf` is right for this type, or returns undefined if it is already. */
  readonly whenLocated: (type: string) => Promise<void> | undefined
  readonly leads: (partition: number) => boolean
  readonly execute: (partition: number, command: CommandEnvelope) => Promise<unknown>
  readonly eraseLinked: DerivedErasure['eraseLinked']
}): Tombstones {
  const { store, clock, log } = init
  const lost = lostReference(init.scope)
  let isStopped = false
  let isRunning = false
  let isWoken = false
  let cancel: Cancel = () => {}

  const isMine = ({ aggregate }: SubjectKey): boolean => init.leads(init.partitionOf(aggregate))

  function wake(): void {
    isWoken = true
    if (isRunning || isStopped) return
    isRunning = true
    cancel()
    clock.soon(() => {
      run()
        .catch((error: unknown) => {
          log.warn(
            { error: String(error), fault: faultOf(error) },
            'forgetting: the keys cannot be read; retrying',
          )
          return false
        })
        .then(isDone => {
          isRunning = false
          if (isStopped) return
          if (isWoken) wake()
          else if (!isDone) cancel = clock.after(retryDelayMs, wake)
        })
    })
  }

  /** Returns false if work remains. */
  async function run(): Promise<boolean> {
    isWoken = false
    const keys = store.unrecorded()
    // A type may have gained `grouped` after its events. In the wrong partition, the command would succeed without an event.
    const unlocated = new Set<string>()
    const locating = [...new Set(keys.map(({ aggregate }) => aggregate.type))].flatMap(
      type =>
        init.whenLocated(type)?.catch((error: unknown) => {
          log.debug({ type, error: String(error) }, 'forgetting: the partition is not known yet; retrying')
          unlocated.add(type)
        }) ?? [],
    )
    if (locating.length > 0) await Promise.all(locating)
    const mine = keys.filter(key => !unlocated.has(key.aggregate.type) && isMine(key))
    const waiting = mine.filter(key => !isLink(key))
    let isDone = unlocated.size === 0
    const lane = async (): Promise<void> => {
      for (let key = waiting.pop(); key !== undefined && !isStopped; key = waiting.pop()) {
        const isWritten = await writeTombstone(key)
        isDone &&= isWritten
      }
    }
    await Promise.all(Array.from({ length: Math.min(lanesMax, waiting.length) }, lane))
    return (await followLinks(mine.filter(isLink))) && isDone
  }

  async function followLinks(links: readonly SubjectKey[]): Promise<boolean> {
    if (links.length === 0 || isStopped) return true
    const done = await init.eraseLinked(links).catch((error: unknown) => {
      log.debug({ error: String(error) }, 'forgetting: derived data could not be erased yet; retrying')
      return []
    })
    if (done.length > 0) await store.markRecorded(done.map(({ id }) => id))
    return done.length === links.length
  }

  async function writeTombstone(key: SubjectKey): Promise<boolean> {
    const { id, aggregate, subject } = key
    // A lost key is not an erasure, and read models may hold the only remaining copy of the data. No reader has derived data.
    if (subject === lost || isDerivedKey(key)) {
      await store.markRecorded([id])
      return true
    }
    const data: Forgotten = { type: null, key: id }
    try {
      // The id is derived from the key, so a later leader's repeat is deduplicated.
      await init.execute(init.partitionOf(aggregate), {
        aggregate,
        command: { type: 'Forget', data },
        commandId: `${forgetIdPrefix}${id}`,
        metadata: {},
      })
      await store.markRecorded([id])
      return true
    } catch (error) {
      if (hasCode(error, 'SHUTTING_DOWN')) return true
      // The next leader writes the tombstone. If that is this node, which does not serve yet, it must retry.
      if (hasCode(error, 'NOT_LEADER')) return !init.leads(init.partitionOf(aggregate))
      const text = `forgetting: the tombstone of ${aggregate.type} ${aggregate.id} could not be written: ${String(error)}; retrying`
      log[hasCode(error, 'OUTCOME_UNKNOWN', 'OVERLOADED', 'UNAVAILABLE') ? 'debug' : 'warn']({}, text)
      return false
    }
  }

  return {
    wake,
    progress(subject) {
      const untold = new Set(store.unrecorded().map(({ id }) => id))
      const destroyed = store.keysOf(subject).filter(one => one.key === null && !isLink(one))
      const logs = [...Map.groupBy(destroyed, ({ aggregate }) => init.partitionOf(aggregate))].map(
        ([partition, keys]) => ({
          partition,
          keys: keys.length,
          told: keys.filter(({ id }) => !untold.has(id)).length,
        }),
      )
      return { untold: destroyed.filter(key => untold.has(key.id) && isMine(key)).length, logs }
    },
    stop() {
      isStopped = true
      cancel()
    },
  }
}
