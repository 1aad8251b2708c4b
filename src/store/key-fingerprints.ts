// Maintains an incremental fingerprint for each bucket of keys. Two nodes compare fingerprints to find the buckets that
// differ.
import { keyBuckets } from './key-store.ts'

export interface KeyFingerprints {
  /** Adds or removes an item. Both are the same XOR operation. */
  toggle(item: string, state: 'live' | 'destroyed' | 'forgotten'): void
  all(): readonly number[]
}

const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

/** Returns the bucket of a base64url key id or subject reference, or -1 for any other string. */
export const bucketOf = (item: string): number => alphabet.indexOf(item.charAt(0))

/** Returns the first character of all items in a bucket. */
export const firstOf = (bucket: number): string => alphabet.charAt(bucket)

/** A fingerprint is the XOR of 48-bit item hashes, so it always stays below 2^53. */
export function createKeyFingerprints(): KeyFingerprints {
  const sums = Array.from({ length: keyBuckets }, () => 0)
  return {
    toggle(item, state) {
      const bucket = bucketOf(item)
      const before = sums[bucket] ?? 0
      sums[bucket] = combineFingerprints(before, hash48(`${state} ${item}`))
    },
    all: () => [...sums],
  }
}

/** Combines two 24-bit hashes in the style of FNV-1a. That suffices, because items are random and come from members. */
function hash48(text: string): number {
  let low = 0x811c9dc5
  let high = 0x01000193
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at)
    low = Math.imul(low ^ code, 0x01000193)
    high = Math.imul(high + code, 0x85ebca6b) ^ (high >>> 13)
  }
  return (high >>> 8) * 2 ** 24 + (low >>> 8)
}

/** Returns the fingerprint of two disjoint sets of items together. */
export const combineFingerprints = (one: number, other: number): number =>
  ((Math.floor(one / 2 ** 24) ^ Math.floor(other / 2 ** 24)) >>> 0) * 2 ** 24 +
  (((one % 2 ** 24) ^ (other % 2 ** 24)) >>> 0)
