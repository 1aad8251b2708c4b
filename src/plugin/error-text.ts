// Errors of user code as plain text, which can cross threads and appear in logs and status.

import type { Clock } from '../core/clock.ts'
import { fullMessage, messageOf } from '../core/errors.ts'
import { type Fault, faultOf, withFault } from '../core/failures/faults.ts'
import { fieldOf, stackOf } from '../core/failures/thrown-value.ts'
import { plainStack } from './plugin-files.ts'

/** The most recent error. */
export interface LastError {
  readonly message: string
  readonly stack: string | null
  /** The cause, if it is known and lies outside the application's logic. */
  readonly fault?: Fault
  /** @format date-time */
  readonly time: string
}

export type ErrorText = Omit<LastError, 'time'>

/** Longer texts and output lines are truncated, because they are meant for humans. */
export const textLengthMax = 8192

export const cutText = (text: string): string =>
  text.length > textLengthMax ? `${text.slice(0, textLengthMax)}…` : text

/** Converts any thrown value to text, and never throws. */
export function toErrorText(error: unknown): ErrorText {
  const stack = stackOf(error) === undefined ? null : plainStack(error)
  const message = cutText(fullMessage(error))
  const isLate = fieldOf(error, 'name') === 'GlynError' && fieldOf(error, 'code') === 'TIMEOUT'
  const fault = faultOf(error) ?? (isLate ? 'timeout' : undefined)
  return { message, stack: stack === null ? null : cutText(stack), ...(fault && { fault }) }
}

/** Like {@link toErrorText}, for an error of this package, whose stack would say nothing about the application. */
export function toOwnErrorText(error: unknown): ErrorText {
  return { ...toErrorText(error), message: messageOf(error), stack: null }
}

export function toError({ message, stack, fault }: ErrorText): Error {
  const error = new Error(message)
  error.stack = stack ?? message
  return withFault(error, fault)
}

/** Remembers the most recent error. */
export interface ErrorMemory {
  readonly last: LastError | null
  /** Stores the error, and returns it with its time in ISO 8601. */
  remember(error: ErrorText): LastError
}

export function createErrorMemory(clock: Pick<Clock, 'wallTime'>): ErrorMemory {
  let last: LastError | null = null
  return {
    get last() {
      return last
    },
    remember({ message, stack, fault }) {
      last = { message, stack, time: new Date(clock.wallTime()).toISOString(), ...(fault && { fault }) }
      return last
    },
  }
}

export const newestError = (errors: readonly (LastError | null)[]): LastError | null =>
  errors
    .filter(error => error !== null)
    .sort((a, b) => (a.time < b.time ? 1 : -1))
    .at(0) ?? null
