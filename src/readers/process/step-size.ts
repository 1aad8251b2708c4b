// One event holds all actions of a step, so its size limits their number.
import { GlynError } from '../../core/errors.ts'
import { sizeAbove } from '../../core/json/json-size.ts'
import { limits } from '../../core/limits.ts'
import type { Actions } from './actions.ts'

/** With fewer actions, their number is not the cause, and the check of every event's size reports the step. */
const manyActions = 100

/** Throws MESSAGE_TOO_LARGE if a step has too many actions to be stored. */
export function checkStepSize(step: object, { sends, timers }: Actions): void {
  const count = timers.reduce((sum, timer) => sum + Math.max(1, timer.sends.length), sends.length)
  const size = count < manyActions ? undefined : sizeAbove(step, limits.dataBytesMax)
  if (size === undefined) return
  throw new GlynError(
    'MESSAGE_TOO_LARGE',
    `the step has ${count} actions in ${size}; allowed: ${limits.dataBytesMax} bytes, including the state. For a larger fan-out, let an activity (defineActivity) return the commands in pages`,
  )
}
