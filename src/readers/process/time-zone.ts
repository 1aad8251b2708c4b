// Converts between UTC and the local time of a time zone, and refuses ambiguous zone names.
import { GlynError } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import { StepRefusal } from './step-refusal.ts'

const hourMs = 3_600_000
const dayMs = 24 * hourMs

/** Throws INVALID_ARGUMENT unless the time zone is known. `action` names the caller in the message. */
export function checkTimeZone(action: 'at' | 'every', timeZone: unknown): void {
  try {
    if (typeof timeZone === 'string') {
      regionOf(timeZone)
      return
    }
  } catch {
    // The error below also lists what is allowed.
  }
  const text = `${action}: timeZone is ${showValue(timeZone)}; allowed: a name such as "Europe/Berlin"`
  throw new GlynError('INVALID_ARGUMENT', text)
}

/** The European names have one meaning each, and include daylight saving time. */
const isAbbreviation = (timeZone: string): boolean => /^(?!GMT|UCT|[CEMW]ET)[a-z]{2}t$/i.test(timeZone)

/** The usual meanings of the abbreviations that JavaScript reads differently. */
const likelyRegions: Readonly<Record<string, string>> = {
  ART: 'America/Argentina/Buenos_Aires',
  AST: 'America/Halifax',
  BST: 'Europe/London',
  ECT: 'America/Guayaquil',
  EST: 'America/New_York',
  MST: 'America/Denver',
  NST: 'America/St_Johns',
  SST: 'Pacific/Pago_Pago',
}

/**
 * Throws for an abbreviation. JavaScript maps each one to a single region, which is often not the intended one: `BST` is
 * Dhaka, and `EST` is Panama, which has no daylight saving time.
 */
export function refuseAbbreviation(timeZone: string | undefined): void {
  if (timeZone === undefined || !isAbbreviation(timeZone)) return
  const region = regionOf(timeZone)
  throw new StepRefusal(
    `the time zone ${timeZone} is ambiguous`,
    `Replace ${timeZone} with the name of a region, such as ${likelyRegions[timeZone.toUpperCase()] ?? region}. JavaScript reads it as ${region}`,
  )
}

/**
 * `localMs` is the local clock time, encoded as if it were UTC. A time that daylight saving skips is shifted by the
 * gap, and a repeated time counts the first time.
 */
export function toUtc(timeZone: string, localMs: number): number {
  const before = offsetMs(timeZone, localMs - dayMs)
  const after = offsetMs(timeZone, localMs + dayMs)
  const fits = [before, after].find(offset => offsetMs(timeZone, localMs - offset) === offset)
  return localMs - (fits ?? before)
}

const regions = new Map<string, string>()

/**
 * Stored timers name their zones as `Intl` reads them, and `Temporal` does not know all those names. They are cached, because
 * creating a format is slow. Throws RangeError for an unknown time zone.
 */
const regionOf = (timeZone: string): string =>
  regions.getOrInsertComputed(
    timeZone,
    () => new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone,
  )

/** Returns how far the time zone is ahead of UTC. */
export function offsetMs(timeZone: string, atMs: number): number {
  const region = regionOf(timeZone)
  const instant = Temporal.Instant.fromEpochMilliseconds(Math.floor(atMs))
  if (!region.startsWith('SystemV/')) return instant.toZonedDateTimeISO(region).offsetNanoseconds / 1e6
  // `Temporal` has no name for these zones. Their offsets are whole hours.
  const text = instant.toLocaleString('en-US', { timeZone, timeZoneName: 'shortOffset' })
  return Number(text.split('GMT')[1]) * hourMs
}
