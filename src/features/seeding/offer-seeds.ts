// The side of a member: decides whether its read model may be copied, takes a snapshot of it, and serves that in chunks.

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, open } from 'node:fs/promises'
import { join } from 'node:path'
import type { Worker } from 'node:worker_threads'
import type { MemberCalls, MemberMethod } from '../../cluster/member-calls.ts'
import { forgottenEventType, removedEventType } from '../../core/aggregate/system-types.ts'
import type { Cancel, Clock } from '../../core/clock.ts'
import { entryPointUrl } from '../../core/entry-points.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import { removeFile } from '../../machine/remove-file.ts'
import type { Feed } from '../../pubsub/feed.ts'
import type { ReadModelIdentity } from '../../readers/query/thread/read-model/read-model.ts'
import { listReadModels, readModelPaths } from '../../readers/query/thread/read-model/read-model-files.ts'
import type { KeyStore } from '../../store/key-store.ts'
import type { LocalStore } from '../../store/store.ts'
import { GuardedWorker } from '../../threads/guarded-worker.ts'
import type { Snapshot, SnapshotInit } from './snapshot-thread.ts'

const chunkBytes = 256 * 1024
/** A snapshot is deleted when nobody has asked for it for this long. */
const keptMs = 10_000
/** The limit on snapshots at a time, each of which has a thread and a file. */
const snapshotsMax = 4
/** A read model that lags by more than this share of the history would give a new node stale answers. */
const lagShareMax = 0.05

export interface SeedRequest {
  /** The name of the read model's file. */
  readonly storedName: string
  readonly identity: ReadModelIdentity
}

export type SeedOffer =
  | { readonly state: 'refused'; readonly why: string }
  | { readonly state: 'preparing' }
  | ({ readonly state: 'ready' } & Snapshot)

export interface SeedCalls {
  /** The caller repeats this call while the snapshot is being prepared. */
  readonly offer: MemberMethod<SeedRequest, SeedOffer>
  readonly chunk: MemberMethod<{ readonly sha256: string; readonly offset: number }, Uint8Array>
}

export interface OfferNeeds {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly log: Log
  readonly store: Pick<LocalStore, 'eventKinds'>
  readonly keys: Pick<KeyStore, 'isEmpty'>
  readonly feed: Pick<Feed, 'heads' | 'readableThrough'>
  readonly upcaster: { readonly isNeeded: boolean }
  readonly isLocal: (partition: number) => boolean
  /** The folder of the read models, and that of the snapshots. */
  readonly folder: string
  readonly scratch: string
  readonly closed: AbortSignal
}

interface Kept {
  readonly path: string
  offer: SeedOffer
  worker: Worker | undefined
  cancelExpiry: Cancel
}

export function serveSeeds(needs: OfferNeeds): SeedCalls {
  const { members, clock, log, feed, folder, scratch, closed } = needs
  /** The snapshots by request, so that nodes that join together share one. */
  const kept = new Map<string, Kept>()
  let lastNumber = 0

  /**
   * Returns why a read model of this node may hold something that a new one would not, or null. An erasure or a removal
   * after the snapshot is no obstacle: its event follows the checkpoint, so the new node's query handles it, too.
   */
  function obstacle(): string | null {
    if (!feed.heads().keys().every(needs.isLocal)) return 'it does not store every partition'
    const types = needs.store.eventKinds().map(({ eventType }) => eventType)
    if (!needs.keys.isEmpty() || types.includes(forgottenEventType)) return 'the history has erasable data'
    if (types.includes(removedEventType)) return 'events were removed from the history'
    return needs.upcaster.isNeeded ? 'its events are upcast, perhaps by other code' : null
  }

  function checkPositions({ positions }: Snapshot): void {
    if (positions.some(([partition, index]) => index > feed.readableThrough(partition)))
      throw new Error('its read model is ahead of its log')
    const total = feed
      .heads()
      .values()
      .reduce((sum, head) => sum + head, 0)
    const done = positions.reduce((sum, [, index]) => sum + index, 0)
    if (total - done > lagShareMax * total) throw new Error('its read model lags')
  }

  async function prepare(snapshot: Kept, workerData: SnapshotInit): Promise<Snapshot> {
    await mkdir(scratch, { recursive: true })
    closed.throwIfAborted()
    const worker = new GuardedWorker(entryPointUrl('features/seeding/snapshot-thread'), {
      workerData,
      name: 'glyn-seed',
    })
    snapshot.worker = worker
    const [result] = (await once(worker, 'message')) as [Snapshot]
    checkPositions(result)
    return result
  }

  async function discard(key: string, { path, worker, cancelExpiry }: Kept): Promise<void> {
    kept.delete(key)
    cancelExpiry()
    try {
      await worker?.terminate()
      for (const suffix of ['', '-journal']) await removeFile(`${path}${suffix}`)
    } catch (error) {
      log.warn(
        { error: messageOf(error), fault: faultOf(error) },
        `${path} could not be removed; the next start removes it`,
      )
    }
  }

  function keep(key: string, snapshot: Kept): void {
    snapshot.cancelExpiry()
    snapshot.cancelExpiry = clock.after(keptMs, () => void discard(key, snapshot))
  }

  function begin(key: string, { storedName, identity }: SeedRequest): Kept {
    lastNumber += 1
    const path = join(scratch, `sent-${lastNumber}`)
    const snapshot: Kept = { path, offer: { state: 'preparing' }, worker: undefined, cancelExpiry() {} }
    kept.set(key, snapshot)
    prepare(snapshot, { from: readModelPaths(folder, storedName).path, to: path, identity }).then(
      result => {
        snapshot.offer = { state: 'ready', ...result }
      },
      (error: unknown) => {
        snapshot.offer = { state: 'refused', why: messageOf(error) }
      },
    )
    return snapshot
  }

  function offer(request: SeedRequest): SeedOffer {
    const { storedName } = request
    // The name becomes a path, so only one that is listed will do.
    const isHere =
      listReadModels(folder).includes(storedName) && existsSync(readModelPaths(folder, storedName).path)
    const why = closed.aborted ? 'it is stopping' : isHere ? obstacle() : 'it has no such read model'
    if (why !== null) return { state: 'refused', why }
    const key = JSON.stringify(request)
    if (!kept.has(key) && kept.size >= snapshotsMax) {
      // The map is in the order of first use, and a node fetches one read model after the other.
      const oldest = [...kept].find(([, one]) => one.offer.state !== 'preparing')
      if (oldest === undefined) return { state: 'refused', why: 'it is busy with other read models' }
      void discard(...oldest)
    }
    const snapshot = kept.get(key) ?? begin(key, request)
    keep(key, snapshot)
    return snapshot.offer
  }

  async function chunk({ sha256, offset }: { readonly sha256: string; readonly offset: number }) {
    const found = [...kept].find(([, { offer }]) => offer.state === 'ready' && offer.sha256 === sha256)
    if (found === undefined) throw new GlynError('UNAVAILABLE', 'the snapshot of the read model has expired')
    keep(...found)
    const file = await open(found[1].path)
    try {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(chunkBytes), 0, chunkBytes, offset)
      return buffer.subarray(0, bytesRead)
    } finally {
      await file.close()
    }
  }

  closed.addEventListener('abort', () => {
    for (const [key, snapshot] of kept) void discard(key, snapshot)
  })
  const codec = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
  return {
    offer: members.method('queries.seed', 'closed-in-outage', offer),
    chunk: members.method('queries.seedChunk', 'closed-in-outage', chunk, { codec }),
  }
}
