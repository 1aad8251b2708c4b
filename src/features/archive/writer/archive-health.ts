// Checks that the archive can still be restored: it reads the first and the newest object every minute, and lists all objects every hour.
// Reading every byte takes a month, and is the job of check-archive.ts.
import { messageOf } from '../../../core/errors.ts'
import { backoffMs } from '../../../time/waiting.ts'
import { type ArchiveObject, isWarm, objectName } from '../format/archive-names.ts'
import { type ArchiveReader, branchPointOf, ignoreDamage } from '../format/archive-series.ts'
import { decodeObject, type IncrementRef } from '../format/increment.ts'
import type { Inventory } from './archive-inventory.ts'
import type { Tail } from './archive-tail.ts'
import type { WriterContext } from './writer-context.ts'

/** Checks run in rounds that are ten seconds apart, so these give one check per minute and one listing per hour at least. */
const readEveryMs = 45_000
const listEveryMs = 3_585_000
/** After a failed check, listings notice that an operator has put an object back. */
const relisting = { backoffMsMin: 10_000, backoffMsMax: 600_000 }
/** Of a larger object, only the first byte is read: 32 MB a minute would be 1.4 TB a month. */
const verifiedBytesMax = 64 * 1024

const repairAdvice =
  'The writer repairs it if a node still has those events. Otherwise put the object back from a copy of the archive'

export interface ArchiveHealth {
  /** Why a restore would fail, and what to do. Null if the last check passed. */
  failure(): string | null
  /** Checks the archive, which has just been listed. */
  inspect(archive: ArchiveReader, tail: Tail): Promise<void>
  /**
   * Runs the checks that are due. `isForced` reads both ends now, and lists only to confirm a failure. Rejects if the location cannot be listed.
   */
  check(tail: Tail, options: { readonly isForced: boolean }): Promise<void>
  /** Makes the next check list the archive. */
  expireListing(): void
}

interface HealthState {
  /** The earlier series that a restore reads, the oldest first, each with the last increment that it needs. */
  ancestors: readonly IncrementRef[]
  failure: string | null
  readAtMs: number
  listedAtMs: number
  /** Counts the listings since the last check that passed. */
  failedListings: number
}

export function createArchiveHealth(
  context: WriterContext,
  inventory: Inventory,
  onDamage: (ref: IncrementRef) => void,
): ArchiveHealth {
  const { store, clock, closed } = context
  const never = Number.NEGATIVE_INFINITY
  const state: HealthState = {
    ancestors: [],
    failure: null,
    readAtMs: never,
    listedAtMs: never,
    failedListings: 0,
  }
  const isDamaged = ({ name }: ArchiveObject): boolean => inventory.damaged.has(name)
  const isUsable = (object: ArchiveObject): boolean => isWarm(object) && !isDamaged(object)

  /** Updates the inventory if the object is missing or damaged. */
  async function verify(series: number, object: ArchiveObject, { isWhole = false } = {}): Promise<boolean> {
    const isSample = !isWhole && object.bytes > verifiedBytesMax
    const bytes = await store.read(object.name, closed, isSample ? { bytesMax: 1 } : undefined)
    if (bytes === null) {
      inventory.objects(series).remove(object)
      return false
    }
    const isIntact = isSample
      ? bytes.length > 0
      : (await decodeObject(bytes, object.name, { span: object }).catch(ignoreDamage)) !== null
    if (isIntact) inventory.damaged.delete(object.name)
    else inventory.damaged.add(object.name)
    return isIntact
  }

  /** Returns false if it found an object missing or damaged. */
  async function readEnds(tail: Tail): Promise<boolean> {
    const first = { series: (state.ancestors[0] ?? tail).series, number: 1 }
    let isIntact = true
    for (const { series, number } of [first, tail])
      for (const object of inventory.objects(series).holding(number).filter(isUsable)) {
        if (await verify(series, object)) break
        isIntact = false
      }
    return isIntact
  }

  /** One bad read is no proof of damage, and an operator may have put a good copy back. */
  async function rereadDamaged(tail: Tail): Promise<void> {
    if (inventory.damaged.size === 0) return
    for (const { series, number } of [...state.ancestors, tail]) {
      const objects = inventory.objects(series)
      const gaps = await objects.gaps(number, isUsable)
      for (const object of await objects.filter(isDamaged))
        if (isWarm(object) && gaps.some(gap => gap.first <= object.last && object.first <= gap.last))
          await verify(series, object, { isWhole: true })
    }
  }

  /** Describes the first increment that a restore needs and cannot read, and reports the ones that a repair can fix. */
  async function findGap(tail: Tail): Promise<string | null> {
    const messages: string[] = []
    for (const { series, number } of [...state.ancestors, tail]) {
      const objects = inventory.objects(series)
      // A cold object, or a gap that cannot be repaired, must not hide the gaps after it.
      for (const { first } of await objects.gaps(number, object => !isDamaged(object)))
        onDamage({ series, number: first })
      const [gap] = await objects.gaps(number, isUsable)
      if (gap === undefined) continue
      const [holder] = objects.holding(gap.first)
      if (holder?.coldClass !== undefined) {
        const count = (await objects.filter(object => !isWarm(object))).length
        const others = count > 1 ? `, and so are ${count - 1} more objects` : ''
        messages.push(
          `${holder.name} is in the storage class ${holder.coldClass}, which a restore cannot read${others}. Remove the lifecycle rule, and move the objects back to a class with immediate access`,
        )
        continue
      }
      const missing = objectName({ cluster: context.settings().clusterId, series }, gap)
      messages.push(
        `${holder === undefined ? `${missing} is missing` : `${holder.name} is damaged`}. ${repairAdvice}`,
      )
    }
    return messages[0] ?? null
  }

  /** A failed read is a result of the check. It must not keep new increments out of the archive. */
  function describeFailedRead(error: unknown): string {
    closed.throwIfAborted()
    return `an object cannot be read: ${messageOf(error)}. Check its storage class and the permissions of this node`
  }

  function conclude(failure: string | null): void {
    if (failure !== null && failure !== state.failure)
      context.log.error({ location: store.location }, `archive: check failed: ${failure}`)
    if (failure === null) state.failedListings = 0
    state.failure = failure
  }

  async function inspect(archive: ArchiveReader, tail: Tail): Promise<void> {
    state.listedAtMs = clock.now()
    state.readAtMs = clock.now()
    state.failedListings += 1
    let unreadable: string | null = null
    try {
      state.ancestors = await ancestorsOf(archive, tail)
      await rereadDamaged(tail)
      await readEnds(tail)
    } catch (error) {
      unreadable = describeFailedRead(error)
    }
    conclude((await findGap(tail)) ?? unreadable)
  }

  async function check(tail: Tail, { isForced }: { readonly isForced: boolean }): Promise<void> {
    const hasFailed = state.failure !== null
    const intervalMs = hasFailed ? backoffMs(state.failedListings, relisting) : listEveryMs
    const isListingDue = isForced
      ? hasFailed || state.listedAtMs === never
      : clock.now() - state.listedAtMs >= intervalMs
    if (!isListingDue) {
      if (!isForced && clock.now() - state.readAtMs < readEveryMs) return
      state.readAtMs = clock.now()
      const result = await readEnds(tail).catch(describeFailedRead)
      if (result === true) return hasFailed ? conclude(await findGap(tail)) : undefined
      if (result !== false && hasFailed) return
      // A listing confirms a new failure, because a repair or another writer may have replaced the object.
    }
    await inspect(await inventory.refresh(), tail)
  }

  return {
    failure: () => state.failure,
    inspect,
    check,
    expireListing() {
      state.listedAtMs = never
    },
  }
}

/** Stops at a series that has no intact object. The check of its first object then fails. */
async function ancestorsOf(archive: ArchiveReader, tail: Tail): Promise<readonly IncrementRef[]> {
  const ancestors: IncrementRef[] = []
  for (let ref = tail.after; ref !== null; ref = await branchPointOf(archive, ref.series).catch(ignoreDamage))
    ancestors.unshift(ref)
  return ancestors
}
