// Tracks the increments of an archive that are suspected or known to be damaged. A new suspect is examined at once, and
// a failed repair is retried with exponential backoff, because each attempt lists the archive and reads several
// objects.
import type { Log } from '../../../core/log.ts'
import { backoffMs, createOneAtATime } from '../../../time/waiting.ts'
import type { IncrementRef } from '../format/increment.ts'
import { type ExaminationContext, type ExaminationResult, examineDamage } from './examine-damage.ts'

const backoff = { backoffMsMin: 60_000, backoffMsMax: 6 * 3_600_000 }
/** The verification finds further damage again, once some of the tracked damage is repaired. */
export const trackedDamageMax = 100

export interface KnownDamage {
  /** Records an increment for `retryDue`. Reporting a known one again has no effect. */
  suspect(ref: IncrementRef): void
  /** Examines an increment now, regardless of its backoff. Rejects if the archive as a whole cannot be read. */
  examine(
    ref: IncrementRef,
    options: Pick<ExaminationContext, 'signal' | 'isPaced'>,
  ): Promise<ExaminationResult>
  /** Examines the new suspects, and the known damage whose backoff has passed. */
  retryDue(): Promise<void>
  /** Returns the confirmed damage that covers an increment. */
  at(ref: IncrementRef): ExaminationResult | undefined
  refs(): readonly IncrementRef[]
  forget(refs: readonly IncrementRef[]): void
  /** Describes the damage that affects the newest restore point, or returns null if there is none. */
  describe(): string | null
}

interface DamageRecord {
  readonly ref: IncrementRef
  /** Undefined until the damage is confirmed. */
  found?: ExaminationResult
  attempts: number
  dueMs: number
}

export function createKnownDamage(
  init: Omit<ExaminationContext, 'isPaced'> & {
    readonly log: Log
    readonly isWriter: () => boolean
    readonly onRepaired?: () => void
  },
): KnownDamage {
  const { clock, log } = init
  const known = new Set<DamageRecord>()
  const queue = createOneAtATime()
  const covers = ({ series, first, last }: ExaminationResult, ref: IncrementRef): boolean =>
    series === ref.series && first <= ref.number && ref.number <= last
  const find = (ref: IncrementRef): DamageRecord | undefined =>
    [...known].find(({ ref: own, found }) =>
      found === undefined ? own.series === ref.series && own.number === ref.number : covers(found, ref),
    )

  function note(ref: IncrementRef): DamageRecord {
    const entry = find(ref) ?? { ref, attempts: 0, dueMs: clock.now() }
    if (known.size < trackedDamageMax) known.add(entry)
    return entry
  }

  async function examine(
    entry: DamageRecord,
    options: Pick<ExaminationContext, 'signal' | 'isPaced'>,
  ): Promise<ExaminationResult> {
    const before = entry.found?.damaged[0]?.problem
    entry.attempts += 1
    try {
      const result = await examineDamage(entry.ref, { ...init, ...options }, found => {
        entry.found ??= found
      })
      entry.found = result
      const isDamaged = result.damaged.length > 0
      // One entry stands for all reports about the same damaged objects.
      const isSettled = isDamaged || result.repaired.length > 0
      if (isSettled)
        for (const other of known) if (other !== entry && covers(result, other.ref)) known.delete(other)
      if (!isDamaged) known.delete(entry)
      if (result.repaired.length > 0) init.onRepaired?.()
      for (const { name, problem, newName } of result.repaired)
        log.warn({ name, newName }, `archive: ${problem}; it was repaired, and the new object is ${newName}`)
      if (result.damaged[0]?.problem !== before)
        for (const { name, problem, reason } of result.damaged)
          log.error({ name }, `archive: ${problem}; it could not be repaired: ${reason}`)
      return result
    } finally {
      entry.dueMs = clock.now() + (init.paceMs ?? backoffMs(entry.attempts, backoff))
    }
  }

  return {
    suspect: ref => void note(ref),
    examine: (ref, options) => queue.run(() => examine(note(ref), options)),
    async retryDue() {
      // The loop also visits entries that are added while it runs.
      for (const entry of known)
        await queue.run(async () => {
          if (init.isWriter() && known.has(entry) && entry.dueMs <= clock.now())
            await examine(entry, { signal: init.signal, isPaced: false })
        })
    },
    at: ref => find(ref)?.found,
    refs: () => [...known].map(({ ref }) => ref),
    forget(refs) {
      for (const entry of known) if (refs.includes(entry.ref)) known.delete(entry)
    },
    describe() {
      const [first, ...others] = [...known]
        .flatMap(({ found }) => found?.damaged ?? [])
        .filter(({ isSuperseded }) => !isSuperseded)
      if (first === undefined) return null
      const more = others.length === 0 ? '' : ` (${others.length + 1} objects are affected)`
      return `${first.problem}${more}. Not repaired: ${first.reason}`
    },
  }
}
