// One event holds all actions of a step, so its size limits their number.
import { GlynError } from '../../core/errors.ts'
import { limits } from '../../core/limits.ts'
import type { Actions } from './actions.ts'

/** With fewer actions, their number is not the cause, and the check of every event's size reports the step. */
const manyActions = 100

/** Throws MESSAGE_TOO_LARGE if a step has too many actions to be stored. */
export function checkStepSize(step: object, { sends, timers }: Actions): void {
  const count = timers.reduce((sum, timer) => sum + Math.max(1, timer.sends.length), sends.length)
  const bytes = count < manyActions ? 0 : Buffer.byteLength(JSON.stringify(step))
  if (bytes <= limits.dataBytesMax) return
  throw new GlynError(
    'MESSAGE_TOO_LARGE',
    `the step has ${count} actions in ${bytes} bytes; allowed: ${limits.dataBytesMax} bytes, including the state. For a larger fan-out, let an activity (defineActivity) return the commands in pages`,
  )
}
