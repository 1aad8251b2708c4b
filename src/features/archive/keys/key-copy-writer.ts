// Keeps the key copy of a cluster equal to its keys. One instance lives as long as its node is the writer.
//
// The copy has one base object for each bucket, and one object with recent keys, so a new key costs one small write however many keys exist. A base is
// rewritten when its fingerprint and the recent keys do not add up to the node's fingerprint, which also happens when a subject is forgotten.
//
// An object is deleted only after this writer has merged it, and has then written and read back its replacement under a new name. Two writers that
// overlap therefore cannot lose a key.
import type { Clock, Random } from '../../../core/clock.ts'
import { GlynError, hasCode, messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { bucketOf, combineFingerprints } from '../../../store/key-fingerprints.ts'
import { type KnownKeys, keyBuckets, type SubjectKey } from '../../../store/key-store.ts'
import { nextTurn } from '../../../time/waiting.ts'
import { pageMax } from '../../erasure/index.ts'
import { isDeletionForbidden, type ObjectStore } from '../locations/object-store.ts'
import {
  encodeKeyObject,
  type KeyObject,
  keyObjectName,
  listKeyObjects,
  readKeyObject,
  recentGroup,
} from './key-objects.ts'
import { type LocalKeys, MergedKeys } from './merged-keys.ts'
import { RecentKeys } from './recent-keys.ts'

const checkIntervalMs = 60_000
/** An update stops deleting after this many failures. */
const failedDeletionsMax = 3
/** Each check reads back about this much, which is 11 GB a month. */
const bytesPerCheck = 256 * 1024

export interface KeyCopyWriterInit {
  readonly store: ObjectStore
  readonly keys: LocalKeys
  readonly cluster: string
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly signal: AbortSignal
}

/** The object that this writer relies on for a group. */
interface CurrentObject {
  readonly name: string
  readonly bytes: number
  /** The fingerprint of the node's keys that a base holds. */
  readonly fingerprint: number
  readonly checkedAtMs: number
}

export class KeyCopyWriter {
  readonly #init: KeyCopyWriterInit
  readonly #merged: MergedKeys
  readonly #recent = new RecentKeys()
  readonly #current = new Map<number, CurrentObject>()
  /** The first update always replaces the recent object, which also shows whether the location allows deletion. */
  readonly #outdatedGroups = new Set([recentGroup])
  /** Merged objects, to be deleted once no group is outdated. */
  readonly #superseded = new Set<string>()
  #listedAtMs = Number.NEGATIVE_INFINITY
  #checkedAtMs = Number.NEGATIVE_INFINITY
  #checkBudgetBytes = 0
  #hasLoss = false
  #hasDeleted = false
  #isVersionKept = false
  #readFailure: string | null = null

  constructor(init: KeyCopyWriterInit) {
    this.#init = init
    this.#merged = new MergedKeys(init.keys)
  }

  /** True from when an object is found missing or damaged until it has been rewritten. */
  get hasLoss(): boolean {
    return this.#hasLoss
  }

  get conflictCount(): number {
    return this.#merged.conflictCount()
  }

  /** An optimization: a key that is not announced here causes its bucket to be rewritten. */
  noteNewKeys(keys: readonly SubjectKey[]): void {
    for (const { id } of keys) this.#recent.add(id)
    this.#outdatedGroups.add(recentGroup)
  }

  /**
   * Resolves when the copy has every key that this node had at the call, and rejects otherwise. Returns why destroyed keys may still be in the
   * location, or null if they are gone. Unless `mustList` is set, an idle update calls the location only once a minute. Calls must not overlap.
   */
  async update({ mustList }: { readonly mustList: boolean }): Promise<string | null> {
    const { clock } = this.#init
    const hasWork = this.#outdatedGroups.size + this.#superseded.size + this.#changedBuckets().length > 0
    if (mustList || hasWork || clock.now() - this.#listedAtMs >= checkIntervalMs) await this.#scan()
    this.#findOutdatedGroups()
    for (let group = 0; group <= recentGroup; group += 1)
      if (this.#outdatedGroups.has(group)) await this.#rewrite(group)
    this.#hasLoss = false
    if (!this.#hasDeleted && this.#superseded.size === 0) await this.#rewrite(recentGroup)
    return (await this.#deleteSuperseded()) ?? this.#readFailure
  }

  #changedBuckets(): readonly number[] {
    return this.#init.keys.fingerprints().flatMap((wanted, bucket) => {
      const base = this.#current.get(bucket)?.fingerprint ?? 0
      return combineFingerprints(base, this.#recent.fingerprintOf(bucket)) === wanted ? [] : bucket
    })
  }

  #findOutdatedGroups(): void {
    const outdated = [
      ...this.#merged.takeOutdatedBuckets(),
      ...this.#recent.overflowingBuckets(),
      ...this.#changedBuckets(),
    ]
    // The recent object may hold a key that was destroyed in such a bucket.
    for (const bucket of outdated) this.#outdatedGroups.add(bucket).add(recentGroup)
  }

  /** Notices lost objects, merges unknown ones, and reads back those that were checked longest ago. */
  async #scan(): Promise<void> {
    const { store, cluster, clock, signal } = this.#init
    const listed = (await listKeyObjects(store, { cluster, signal })).filter(
      ({ group }) => group <= recentGroup,
    )
    const byName = new Map(listed.map(object => [object.name, object]))
    this.#readFailure = null
    for (const name of this.#superseded) if (!byName.has(name)) this.#superseded.delete(name)
    for (const [group, { name }] of this.#current)
      if (!byName.has(name)) this.#noteLoss({ group, name }, 'missing')
    const due = this.#dueForCheck()
    // The recent object is read first, so that each base can remove its keys from the recent ones.
    for (const object of listed.toSorted((a, b) => b.group - a.group)) {
      const current = this.#current.get(object.group)
      const isUnchanged =
        current?.name === object.name && current.bytes === object.bytes && object.coldClass === undefined
      if (this.#superseded.has(object.name) || (isUnchanged && !due.has(object.name))) continue
      try {
        await this.#merge(object)
      } catch (error) {
        if (signal.aborted || hasCode(error, 'TIMEOUT')) throw error
        // One unreadable object must not stop new keys from being copied. It is replaced, and stays until it can be merged.
        this.#readFailure = `${object.name} cannot be read: ${messageOf(error)}`
        if (current?.name === object.name) this.#noteLoss(object, 'unreadable')
      }
    }
    this.#listedAtMs = clock.now()
  }

  #dueForCheck(): ReadonlySet<string> {
    const due = new Set<string>()
    const nowMs = this.#init.clock.now()
    if (nowMs - this.#checkedAtMs < checkIntervalMs) return due
    this.#checkedAtMs = nowMs
    this.#checkBudgetBytes = Math.min(this.#checkBudgetBytes + bytesPerCheck, bytesPerCheck)
    for (const { name, bytes } of [...this.#current.values()].sort((a, b) => a.checkedAtMs - b.checkedAtMs)) {
      if (this.#checkBudgetBytes <= 0) break
      this.#checkBudgetBytes -= bytes
      due.add(name)
    }
    return due
  }

  /** Reads an object, and either relies on it from now on or schedules its replacement. */
  async #merge(object: KeyObject): Promise<void> {
    const { store, clock, signal } = this.#init
    const { name, group, bytes, coldClass } = object
    // A cold object may only be replaced unread if this writer knows its content.
    const isKnownCold = coldClass !== undefined && this.#current.get(group)?.name === name
    const content = isKnownCold ? null : await readKeyObject(store, name, signal)
    const pages = content?.pages ?? []
    let isUsable = content?.state === 'intact'
    for (const page of pages) {
      if (!this.#merged.absorb(page)) isUsable = false
      await nextTurn(clock)
    }
    const currentName = this.#current.get(group)?.name
    if (group === recentGroup && currentName !== name)
      for (const { id } of pages.flatMap(({ keys }) => keys))
        if (this.#init.keys.find(id) !== undefined) this.#recent.add(id)
    if (isUsable && (currentName ?? name) === name) {
      this.#relyOn(group, { name, bytes }, pages)
      return
    }
    if (isKnownCold) this.#noteLoss(object, `in the storage class ${coldClass}`)
    else if (content?.state === 'damaged') this.#noteLoss(object, 'damaged')
    else if (content === null && currentName === name) this.#noteLoss(object, 'missing')
    if (currentName === name) this.#current.delete(group)
    this.#superseded.add(name)
    this.#outdatedGroups.add(group).add(recentGroup)
  }

  #noteLoss({ group, name }: Pick<KeyObject, 'group' | 'name'>, state: string): void {
    const { log, store } = this.#init
    log.warn({ location: store.location, name }, `key copy: ${name} is ${state}, and is being rewritten`)
    if (this.#current.get(group)?.name === name) this.#current.delete(group)
    this.#outdatedGroups.add(group)
    this.#hasLoss = true
  }

  #relyOn(group: number, object: Pick<CurrentObject, 'name' | 'bytes'>, pages: readonly KnownKeys[]): void {
    const isBase = group < keyBuckets
    const fingerprint = isBase ? this.#merged.localFingerprintOf(group, pages) : 0
    this.#current.set(group, { ...object, fingerprint, checkedAtMs: this.#init.clock.now() })
    if (isBase)
      for (const { id } of pages.flatMap(({ keys }) => keys))
        if (bucketOf(id) === group) this.#recent.delete(id)
  }

  async #rewrite(group: number): Promise<void> {
    const { store, cluster, clock, random, signal } = this.#init
    // Cleared first, so that a key that arrives during the write makes the group outdated again.
    this.#outdatedGroups.delete(group)
    try {
      const pages: KnownKeys[] = []
      for await (const page of group === recentGroup ? this.#recentPages() : this.#merged.pagesOf(group)) {
        pages.push(page)
        await nextTurn(clock)
      }
      const name = keyObjectName(cluster, group, clock.wallTime(), random())
      const bytes = encodeKeyObject(pages)
      await store.create(name, bytes, signal)
      if ((await store.read(name, signal))?.equals(bytes) !== true)
        throw new GlynError(
          'FILE_DAMAGED',
          `${name} was written, but reading it back returned different bytes`,
        )
      const replaced = this.#current.get(group)
      if (replaced !== undefined) this.#superseded.add(replaced.name)
      this.#relyOn(group, { name, bytes: bytes.length }, pages)
    } catch (error) {
      this.#outdatedGroups.add(group)
      throw error
    }
  }

  *#recentPages(): Generator<KnownKeys, void, undefined> {
    const ids = this.#recent.ids()
    for (let start = 0; start === 0 || start < ids.length; start += pageMax)
      yield {
        keys: ids.slice(start, start + pageMax).flatMap(id => this.#merged.find(id) ?? []),
        forgotten: [],
      }
  }

  async #deleteSuperseded(): Promise<string | null> {
    const { store, signal } = this.#init
    const failures: string[] = []
    for (const name of [...this.#superseded]) {
      if (failures.length >= failedDeletionsMax) break
      try {
        this.#isVersionKept = (await store.remove(name, signal))?.isVersionKept === true
      } catch (error) {
        signal.throwIfAborted()
        const what = isDeletionForbidden(error)
          ? 'the location forbids deletion'
          : 'an old copy could not be deleted'
        failures.push(`${what} (${messageOf(error)})`)
        // It moves to the end, so that it cannot block the deletion of other objects.
        this.#superseded.delete(name)
        this.#superseded.add(name)
        if (hasCode(error, 'TIMEOUT')) break
        continue
      }
      this.#superseded.delete(name)
      this.#hasDeleted = true
    }
    if (failures[0] !== undefined) return failures[0]
    return this.#isVersionKept ? 'the bucket has versioning turned on, and keeps deleted copies' : null
  }
}
