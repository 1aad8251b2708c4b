// Keeps the reason for a failed dial, so that `status` can show it.
import { messageOf } from '../../core/errors.ts'
import type { DialError } from '../mesh.ts'

/** A server has answered, but a certificate or a proxy is in the way. The message says what to fix. */
export class RefusedDialError extends Error {}

/** Takes the error of an address race. */
export const toDialError = (error: unknown): DialError => ({
  message: messageOf(error),
  hasAdvice: error instanceof RefusedDialError,
})

export const describeDialError = (name: string, { message }: DialError): string =>
  `the last attempt to dial ${name} failed: ${message}`
