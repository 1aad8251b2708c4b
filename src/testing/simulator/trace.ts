// The trace of a simulation: what happened at which virtual time. A report includes only the lines that relate to the
// violation.

/** The subject of a line. A line without a subject is relevant to every violation. */
export interface TraceSubject {
  readonly partition?: number
  /** The aggregate, as `<type>/<id>`. */
  readonly aggregate?: string
}

export interface Trace {
  record(text: string, about?: TraceSubject): void
  /** Returns the last lines that are relevant to this subject, oldest first. */
  linesAbout(about: TraceSubject): readonly string[]
  /** Returns a hash of the whole trace. Identical runs have the same hash. */
  hash(): string
  /** Adds a number to the hash without recording a line. */
  note(number: number): void
}

interface Line extends TraceSubject {
  readonly atMs: number
  readonly text: string
}

/** A report favors faults and elections over individual commands, to stay readable. */
const eventLinesMax = 24
const commandLinesMax = 8
const keptMax = 20_000

export function createTrace(init: {
  readonly now: () => number
  readonly onLine?: ((line: string) => void) | undefined
}): Trace {
  let lines: Line[] = []
  let high = 0x811c9dc5
  let low = 0x01000193

  const note = (number: number): void => {
    high = Math.imul(high ^ (number | 0), 0x01000193)
    low = Math.imul(low ^ (high >>> 7) ^ (number | 0), 0x85ebca6b)
  }

  return {
    note,
    record(text, about = {}) {
      const line = { ...about, atMs: init.now(), text }
      lines.push(line)
      if (lines.length > keptMax) lines = lines.slice(keptMax / 2)
      note(Math.round(line.atMs * 1000))
      for (let index = 0; index < text.length; index += 1) note(text.charCodeAt(index))
      init.onLine?.(format(line))
    },
    linesAbout({ partition, aggregate }) {
      const matters = (line: Line): boolean =>
        (line.partition === undefined || partition === undefined || line.partition === partition) &&
        // Lines about other aggregates are irrelevant.
        (line.aggregate === undefined || line.aggregate === aggregate)
      const relevant = lines.filter(matters)
      const events = relevant.filter(line => line.aggregate === undefined).slice(-eventLinesMax)
      const commands = relevant.filter(line => line.aggregate !== undefined).slice(-commandLinesMax)
      const chosen = new Set([...events, ...commands])
      return relevant.filter(line => chosen.has(line)).map(format)
    },
    hash: () => (high >>> 0).toString(16).padStart(8, '0') + (low >>> 0).toString(16).padStart(8, '0'),
  }
}

function format({ atMs, text, partition }: Line): string {
  const where = partition === undefined ? '' : `partition ${partition}: `
  return `${(atMs / 1000).toFixed(3).padStart(8)} s  ${where}${text}`
}
