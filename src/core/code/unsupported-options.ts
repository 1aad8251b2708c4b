// Refuses the guessed options that would do harm if they were ignored. Other unknown options only cause a warning,
// because released programs may pass them. This file also runs in browsers.
import { GlynError } from '../errors.ts'

type Guessed = { readonly dryRun?: unknown; readonly at?: unknown } | null | undefined

/** Takes the arguments of a call that changes data. */
export function refuseDryRun(call: string, ...values: readonly unknown[]): void {
  for (const value of values)
    if ((value as Guessed)?.dryRun)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `${call} has no option dryRun, so nothing was done. To try a command without storing it, use given() from glyn-node/testing`,
      )
}

/** Takes the options of a call that reads only the present, never the parameters of a question. */
export function refusePastTime(call: string, options: unknown): void {
  if ((options as Guessed)?.at !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `${call} has no option at. For a past time, run glyn-node query --at <time>, or call loadAggregate with at`,
    )
}
