// A time without an offset is UTC, but an operator may have meant the local time. The CLI therefore shows both readings
// before any command acts.
import type { Command, Option } from 'commander'
import { formatTimeOfDay, localTimeOf } from '../../time/local-time.ts'
import { parseMoment, statesOffset } from '../../time/moment.ts'
import { type Io, writeLine } from '../io.ts'

/** An option takes a time if its placeholder says so. Where it also takes a position, digits alone are no year. */
function isTime(command: Command, { flags }: Option, text: string): boolean {
  if (flags.endsWith('<time>')) return true
  const isOfConsumer = command.parent?.name() === 'consumers' && flags.startsWith('--from ')
  return (isOfConsumer || flags.endsWith('|time>')) && !/^\d+$/.test(text)
}

const formatLocal = (timeMs: number): string => `${localTimeOf(timeMs).day}T${formatTimeOfDay(timeMs)}`

/** Leaves an invalid time to the command, which says what is allowed. */
export async function echoTimes(io: Io, command: Command): Promise<void> {
  const values = command.optsWithGlobals()
  for (const option of command.options) {
    const text: unknown = values[option.attributeName()]
    if (typeof text !== 'string' || !isTime(command, option, text) || statesOffset(text)) continue
    const timeMs = parseMoment(text)
    if (Number.isNaN(timeMs) || new Date(timeMs).getTimezoneOffset() === 0) continue
    const digits = new Date(timeMs).toISOString().slice(0, 19)
    // `Date.parse` reads a time without an offset as local time.
    const advice = `If you meant local time, write ${formatLocal(Date.parse(digits))}`
    await writeLine(
      io.stderr,
      `note: ${option.long} has no offset, so it means ${digits}Z (UTC), which is ${formatLocal(timeMs)} on this machine. ${advice}`,
    )
  }
}
