// The places of an archive that are suspected or known to be damaged. A new suspect is examined at once, and a failed repair is retried with
// exponential backoff, because each attempt lists the archive and reads several objects.
import type { Log } from '../../core/log.ts'
import { backoffMs, createOneAtATime } from '../../time/waiting.ts'
import { type Examined, type Examining, examineDamage } from './examine-damage.ts'
import type { Place } from './increment.ts'

const backoff = { backoffMsMin: 60_000, backoffMsMax: 6 * 3_600_000 }
/** Further places are found again by the verification, once some of these are repaired. */
export const knownPlacesMax = 100

export interface KnownDamage {
  /** Notes a place for `retryDue`. Reporting a known place again changes nothing. */
  suspect(place: Place): void
  /** Examines a place now, whatever its backoff. Rejects if the archive as a whole cannot be read. */
  examine(place: Place, options: Pick<Examining, 'signal' | 'isPaced'>): Promise<Examined>
  /** Examines the new suspects, and the known damage whose backoff has passed. */
  retryDue(): Promise<void>
  /** The confirmed damage that covers a place. */
  at(place: Place): Examined | undefined
  places(): readonly Place[]
  forget(places: readonly Place[]): void
  /** The damage that affects the newest restore point, in words. Null: there is none. */
  describe(): string | null
}

interface Known {
  readonly place: Place
  /** Undefined until the damage is confirmed. */
  found?: Examined
  attempts: number
  dueMs: number
}

export function createKnownDamage(
  init: Omit<Examining, 'isPaced'> & {
    readonly log: Log
    readonly isWriter: () => boolean
    readonly onRepaired?: () => void
  },
): KnownDamage {
  const { clock, log } = init
  const known = new Set<Known>()
  const turns = createOneAtATime()
  const covers = ({ series, first, last }: Examined, place: Place): boolean =>
    series === place.series && first <= place.number && place.number <= last
  const find = (place: Place): Known | undefined =>
    [...known].find(({ place: own, found }) =>
      found === undefined ? own.series === place.series && own.number === place.number : covers(found, place),
    )

  function note(place: Place): Known {
    const entry = find(place) ?? { place, attempts: 0, dueMs: clock.now() }
    if (known.size < knownPlacesMax) known.add(entry)
    return entry
  }

  async function examine(entry: Known, options: Pick<Examining, 'signal' | 'isPaced'>): Promise<Examined> {
    const before = entry.found?.damaged[0]?.problem
    entry.attempts += 1
    try {
      const result = await examineDamage(entry.place, { ...init, ...options }, found => {
        entry.found ??= found
      })
      entry.found = result
      const isDamaged = result.damaged.length > 0
      // One entry stands for all reports about the same damaged objects.
      const isSettled = isDamaged || result.repaired.length > 0
      if (isSettled)
        for (const other of known) if (other !== entry && covers(result, other.place)) known.delete(other)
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
    suspect: place => void note(place),
    examine: (place, options) => turns.run(() => examine(note(place), options)),
    async retryDue() {
      // The loop also visits entries that are added while it runs.
      for (const entry of known)
        await turns.run(async () => {
          if (init.isWriter() && known.has(entry) && entry.dueMs <= clock.now())
            await examine(entry, { signal: init.signal, isPaced: false })
        })
    },
    at: place => find(place)?.found,
    places: () => [...known].map(({ place }) => place),
    forget(places) {
      for (const entry of known) if (places.includes(entry.place)) known.delete(entry)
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
