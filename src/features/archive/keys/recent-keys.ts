// The ids of keys that are not in a base object of the key copy yet.
import { bucketOf, createKeyFingerprints } from '../../../store/key-fingerprints.ts'
import { keyBuckets } from '../../../store/key-store.ts'

/** The recent object is rewritten whenever a key is new. With this many keys it has about 1.5 MB. */
export const recentKeysMax = 10_000
/** While the key location is down, further keys are not tracked. Their buckets are rewritten instead. */
const trackedKeysMax = 5 * recentKeysMax

export class RecentKeys {
  readonly #buckets = Array.from({ length: keyBuckets }, () => new Set<string>())
  readonly #fingerprints = createKeyFingerprints()
  #count = 0

  add(id: string): void {
    const ids = this.#buckets[bucketOf(id)]
    if (ids === undefined || ids.has(id) || this.#count >= trackedKeysMax) return
    ids.add(id)
    this.#fingerprints.toggle(id, 'live')
    this.#count += 1
  }

  delete(id: string): void {
    if (this.#buckets[bucketOf(id)]?.delete(id) !== true) return
    this.#fingerprints.toggle(id, 'live')
    this.#count -= 1
  }

  ids(): readonly string[] {
    return this.#buckets.flatMap(ids => [...ids])
  }

  /** Counts every key as live, so that a destroyed key shows as a mismatch. */
  fingerprintOf(bucket: number): number {
    return this.#fingerprints.all()[bucket] ?? 0
  }

  /** Returns the fullest buckets: enough of them that the rest fits into the recent object. */
  overflowingBuckets(): readonly number[] {
    const overflowing: number[] = []
    let count = this.#count
    for (const [bucket, ids] of [...this.#buckets.entries()].sort(([, a], [, b]) => b.size - a.size)) {
      if (count <= recentKeysMax) break
      overflowing.push(bucket)
      count -= ids.size
    }
    return overflowing
  }
}
