// Reads a key location from outside of a cluster: for `restore`, `backup verify` and `archive delete-keys`.
import { GlynError } from '../../../core/errors.ts'
import type { KnownKeys } from '../../../store/key-store.ts'
import type { ObjectStore } from '../locations/object-store.ts'
import { type KeyObject, listKeyObjects, readKeyObject } from './key-objects.ts'

/** A running cluster replaces objects while they are read, so the listing is repeated up to this many times. */
const listingsMax = 20

/** The key copy of one cluster in a key location. */
export interface KeyCopyListing {
  readonly cluster: string
  readonly objects: number
  /** ISO 8601: when the copy last changed. Null if release 0.4.0 wrote it. */
  readonly writtenAt: string | null
}

function summarize(cluster: string, objects: readonly KeyObject[]): KeyCopyListing {
  const newestMs = objects.reduce((newest, { writtenAtMs }) => Math.max(newest, writtenAtMs ?? 0), 0)
  return {
    cluster,
    objects: objects.length,
    writtenAt: newestMs === 0 ? null : new Date(newestMs).toISOString(),
  }
}

/** Lists the clusters that have keys in a location, sorted by id. */
export async function listKeyCopies(
  store: Pick<ObjectStore, 'list'>,
  signal: AbortSignal,
): Promise<readonly KeyCopyListing[]> {
  const byCluster = Map.groupBy(await listKeyObjects(store, { signal }), ({ cluster }) => cluster)
  return [...byCluster.keys()].sort().map(cluster => summarize(cluster, byCluster.get(cluster) ?? []))
}

export interface LoadedKeyCopy extends KeyCopyListing {
  /** The names of objects that could be read only in part, or not at all. */
  readonly damaged: readonly string[]
}

/** Joins all readable keys of a cluster into `into`. `objects` is 0 if the location has none. */
export async function loadKeyCopy(
  store: Pick<ObjectStore, 'location' | 'list' | 'read'>,
  {
    cluster,
    into,
    signal,
  }: {
    readonly cluster: string
    readonly into: { join(known: KnownKeys): Promise<unknown> }
    readonly signal: AbortSignal
  },
): Promise<LoadedKeyCopy> {
  const loaded = new Set<string>()
  const damaged: string[] = []
  for (let listing = 0; listing < listingsMax; listing += 1) {
    const objects = await listKeyObjects(store, { cluster, signal })
    const unread = objects.filter(({ name }) => !loaded.has(name))
    let isReplaced = false
    for (const { name } of unread) {
      const content = await readKeyObject(store, name, signal)
      if (content === null) {
        isReplaced = true
        continue
      }
      for (const page of content.pages) await into.join(page)
      if (content.state === 'damaged') damaged.push(name)
      loaded.add(name)
    }
    // A listing is not atomic, so the first one can miss an object that is being replaced.
    if (!isReplaced && listing > 0) return { ...summarize(cluster, objects), damaged }
  }
  throw new GlynError(
    'UNAVAILABLE',
    `The keys at ${store.location} were replaced ${listingsMax} times while they were read. Stop cluster ${cluster}, or try again.`,
  )
}

/** Deletes all keys of a cluster. Returns whether the bucket keeps earlier versions of them. */
export async function deleteKeyCopy(
  store: ObjectStore,
  { cluster, signal }: { readonly cluster: string; readonly signal: AbortSignal },
): Promise<{ readonly objects: number; readonly isVersionKept: boolean }> {
  const objects = await listKeyObjects(store, { cluster, signal })
  let isVersionKept = false
  for (const { name } of objects)
    if ((await store.remove(name, signal))?.isVersionKept === true) isVersionKept = true
  return { objects: objects.length, isVersionKept }
}
