// Shares keys and erasures through the key database instead of between members. A key in the local store is therefore
// durable, and no majority is ever needed.

import type { Cancel, Clock } from '../../../core/clock.ts'
import { GlynError, isGlynError, messageOf } from '../../../core/errors.ts'
import { faultOf } from '../../../core/failures/faults.ts'
import type { Log } from '../../../core/log.ts'
import { type KnownKeys, subjectsToForget } from '../../../store/key-store.ts'
import { repeat } from '../../../time/waiting.ts'
import type { KeyExchange } from '../key-exchange.ts'
import { type MergeKeysInit, mergeKeys } from '../merge-keys.ts'
import type { KeySync } from './key-sync.ts'

/** `forget` notifies the members, and a reader fetches a key that it lacks, so neither waits for a poll. */
const pollIntervalMs = 1000
/** Polls do not show whether writes work. A failed write is reported this long, unless another one succeeds. */
const failedWriteMsMax = 15_000

/** The keys of a node whose data directory is only a cache. `sync` is null without `--keys-store`. */
export interface ExternalKeys {
  readonly sync: KeySync | null
}

export interface DatabaseExchangeInit extends MergeKeysInit {
  readonly clock: Clock
  readonly log: Log
  readonly isConnected: (peerId: string) => boolean
}

export function createDatabaseExchange(init: DatabaseExchangeInit, { sync }: ExternalKeys): KeyExchange {
  const { store, clock, log } = init
  const merge = (known: KnownKeys): Promise<void> => mergeKeys(init, known)
  let problem: string | null = null
  let failedWrite: { readonly message: string; readonly atMs: number } | null = null
  let cancel: Cancel = () => {}
  let isStopped = false

  async function catchUp(): Promise<void> {
    try {
      await sync?.catchUp(merge)
      // If the polls have failed too, the cause was the same.
      if (problem !== null || clock.now() - (failedWrite?.atMs ?? 0) >= failedWriteMsMax) failedWrite = null
      if (problem !== null) log.info({}, 'keys: the key store answers again')
      problem = null
    } catch (error) {
      if (problem === null && !isStopped)
        log.warn(
          { error: messageOf(error), fault: faultOf(error) },
          'keys: the key store cannot be read; retrying',
        )
      problem = messageOf(error)
      throw error
    }
  }

  /** `catchUp` has logged the error, and `problem` reports it. */
  const tryCatchUp = (): Promise<void> => catchUp().catch(() => {})

  const isNew = (known: KnownKeys): boolean =>
    known.forgotten.some(subject => !store.isForgotten(subject)) ||
    known.keys.some(({ id, key }) => key === null || store.find(id) === undefined)

  return {
    async join(known) {
      if (!isNew(known)) return
      if (sync === null) throw keysStoreMissing('this node cannot store keys or erasures')
      try {
        await sync.write(known, merge)
        failedWrite = null
      } catch (error) {
        failedWrite = { message: messageOf(error), atMs: clock.now() }
        // A command that waited for this key was not proposed, so its sender may retry whatever the cause.
        if (!isGlynError(error) || error.retryable) throw error
        throw new GlynError('UNAVAILABLE', error.message, { cause: error })
      }
      // Keys that other nodes have created since the last poll need their tombstones, too.
      if (subjectsToForget(known).length > 0) await catchUp()
    },
    isDurable: () => true,
    makeDurable: async () => {},
    async fetch(key) {
      await tryCatchUp()
      return store.find(key) !== undefined
    },
    async loadAll() {
      await catchUp()
      return true
    },
    // The node has loaded the database before it was assembled.
    isReady: () => true,
    whenReady: async () => {},
    // A running member writes back what the database lacks.
    hasAgreedSince: peerId => init.isConnected(peerId),
    problem: () => problem ?? failedWrite?.message ?? null,
    exposure: () => sync?.exposure(),
    remainingCopies: () =>
      sync === null
        ? []
        : [
            `the key store ${sync.location}: no row holds the keys, but its files, WAL and backups do until they are overwritten or expire. Restoring such a backup brings the keys back`,
            'the disks of nodes that have stopped and were removed, or that failed while they joined, may hold the keys: delete their data directories',
            ...(sync.exposure() === undefined
              ? []
              : [`the key store's server log may hold the keys: ${sync.exposure()}`]),
          ],
    start() {
      if (sync !== null) cancel = repeat(clock, pollIntervalMs, tryCatchUp)
    },
    stop() {
      isStopped = true
      cancel()
    },
  }
}

export const keysStoreMissing = (reason: string): GlynError =>
  new GlynError(
    'INVALID_CONFIGURATION',
    `${reason}, because --keys-store is missing. With the log in a database, a data directory is only a cache, so name a database for the keys: --keys-store postgres://…, a module, or keysStore in a program`,
  )
