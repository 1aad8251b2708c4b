// What the key copy must hold: the keys of this node, merged with what only the existing copy knows.
//
// A key is only guaranteed to be on a majority, so the copy can have keys and forgotten subjects that this node lacks. They are kept apart from the
// node's key store, because the content of a backup location must never destroy a key of the running cluster.

import { bucketOf, createKeyFingerprints } from '../../../store/key-fingerprints.ts'
import { type KeyStore, type KnownKeys, type SubjectKey, subjectsToForget } from '../../../store/key-store.ts'
import { pageMax, pagesOf } from '../../erasure/index.ts'

export type LocalKeys = Pick<
  KeyStore,
  'isEmpty' | 'find' | 'keysOf' | 'isForgotten' | 'fingerprints' | 'bucket'
>

export class MergedKeys {
  readonly #local: LocalKeys
  readonly #foreignKeys = new Map<string, SubjectKey>()
  readonly #foreignForgotten = new Set<string>()
  /** The buckets whose content changed without a change of the node's fingerprints. */
  readonly #outdatedBuckets = new Set<number>()

  constructor(local: LocalKeys) {
    this.#local = local
  }

  /** Remembers what a page of the copy knows and this node does not. Returns false if the page has a key that is wrong or must be destroyed. */
  absorb(page: KnownKeys): boolean {
    for (const subject of subjectsToForget(page)) {
      if (this.#isForgotten(subject)) continue
      this.#foreignForgotten.add(subject)
      this.#outdatedBuckets.add(bucketOf(subject))
      for (const { id } of this.#local.keysOf(subject)) this.#outdatedBuckets.add(bucketOf(id))
    }
    let isCurrent = true
    for (const stored of page.keys) {
      const known = this.find(stored.id)
      if (known === undefined) {
        this.#foreignKeys.set(stored.id, stored)
        this.#outdatedBuckets.add(bucketOf(stored.id))
      }
      if (!isSameKey(stored, known ?? this.#redacted(stored))) isCurrent = false
    }
    return isCurrent
  }

  /** Returns the key as the copy must hold it. */
  find(id: string): SubjectKey | undefined {
    const key = this.#local.find(id) ?? this.#foreignKeys.get(id)
    return key && this.#redacted(key)
  }

  /** Returns, once, the buckets that must be rewritten although the node's fingerprints do not show it. */
  takeOutdatedBuckets(): readonly number[] {
    for (const subject of this.#foreignForgotten)
      if (this.#local.isForgotten(subject)) this.#foreignForgotten.delete(subject)
    for (const [id, key] of this.#foreignKeys) {
      if (key.key !== null && this.#isForgotten(key.subject)) {
        this.#foreignKeys.set(id, { ...key, key: null })
        this.#outdatedBuckets.add(bucketOf(id))
      }
      if (this.#local.find(id) !== undefined) this.#foreignKeys.delete(id)
    }
    const buckets = [...this.#outdatedBuckets]
    this.#outdatedBuckets.clear()
    return buckets
  }

  /** The number of subjects that the copy lists as forgotten while this node still has their keys. */
  conflictCount(): number {
    return [...this.#foreignForgotten].filter(subject =>
      this.#local.keysOf(subject).some(({ key }) => key !== null),
    ).length
  }

  /** Yields at least one page. */
  async *pagesOf(bucket: number): AsyncGenerator<KnownKeys, void, undefined> {
    // Taken first: what this node learns meanwhile then appears twice instead of never.
    const keys = [...this.#foreignKeys.values()].filter(({ id }) => bucketOf(id) === bucket)
    const forgotten = [...this.#foreignForgotten].filter(subject => bucketOf(subject) === bucket)
    for await (const page of pagesOf(async after => this.#local.bucket(bucket, { after, limit: pageMax })))
      yield { keys: page.keys.map(key => this.#redacted(key)), forgotten: page.forgotten }
    if (keys.length + forgotten.length > 0) yield { keys: keys.map(key => this.#redacted(key)), forgotten }
  }

  /** Returns the fingerprint that the node's bucket would have if these pages covered it exactly. */
  localFingerprintOf(bucket: number, pages: readonly KnownKeys[]): number {
    const isAllLocal = this.#foreignKeys.size + this.#foreignForgotten.size === 0
    const items = new Map<string, 'live' | 'destroyed' | 'forgotten'>()
    for (const { keys, forgotten } of pages) {
      for (const stored of keys) {
        const own = isAllLocal ? stored : this.#local.find(stored.id)
        if (own === undefined || items.get(stored.id) === 'live') continue
        items.set(stored.id, stored.key === null && own.key === null ? 'destroyed' : 'live')
      }
      for (const subject of forgotten)
        if (!this.#foreignForgotten.has(subject)) items.set(subject, 'forgotten')
    }
    const fingerprints = createKeyFingerprints()
    for (const [item, state] of items) fingerprints.toggle(item, state)
    return fingerprints.all()[bucket] ?? 0
  }

  #isForgotten(subject: string): boolean {
    return this.#foreignForgotten.has(subject) || this.#local.isForgotten(subject)
  }

  /** The bytes are copied, because a key store overwrites them when it destroys the key. */
  #redacted(key: SubjectKey): SubjectKey {
    return { ...key, key: this.#isForgotten(key.subject) ? null : (key.key?.slice() ?? null) }
  }
}

const isSameKey = (a: SubjectKey, b: SubjectKey): boolean =>
  a.subject === b.subject &&
  a.aggregate.type === b.aggregate.type &&
  a.aggregate.id === b.aggregate.id &&
  (a.key === null || b.key === null ? a.key === b.key : Buffer.compare(a.key, b.key) === 0)
