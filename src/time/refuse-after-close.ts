// Makes a port refuse calls after it was closed. Work that outlives its node then ends with SHUTTING_DOWN at its next
// call, and needs no check of its own.
import { GlynError } from '../core/errors.ts'

/**
 * What a method does once the port is closed. A method that returns a promise `rejects`, because its caller may use
 * `catch`. One that `passes` is harmless on a closed port. One that `closes` must be idempotent.
 */
export type AfterClose = 'throws' | 'rejects' | 'passes' | 'closes'

type Method = (...values: never[]) => unknown

/** Lists every method, so that a new one does not compile until it has a rule. */
export type AfterCloseRules<Port> = {
  readonly [Name in keyof Port as NonNullable<Port[Name]> extends Method ? Name : never]-?: AfterClose
}

/** Refuses calls from the moment when closing begins. Calls that are in progress then continue. */
export function refuseAfterClose<Port extends object>(
  port: Port,
  name: string,
  rules: AfterCloseRules<Port>,
): Port {
  const methods = port as Record<string, Method>
  const guarded = { ...methods }
  let isClosed = false
  for (const [method, rule] of Object.entries<AfterClose>(rules)) {
    if (methods[method] === undefined) continue
    guarded[method] = (...values) => {
      if (rule === 'closes') isClosed = true
      else if (isClosed && rule !== 'passes') {
        const error = new GlynError('SHUTTING_DOWN', `${name}: it is closed`)
        if (rule === 'throws') throw error
        return Promise.reject(error)
      }
      return methods[method]?.(...values)
    }
  }
  return guarded as Port
}
