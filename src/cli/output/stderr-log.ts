// The process's log. Pino writes JSON lines to stderr, and a terminal gets text.

import { type LogFn, type Logger, pino, stdSerializers } from 'pino'
import { fullMessage } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { LogFields } from '../../core/log.ts'
import { machineFaultNamed } from '../../machine/machine-faults.ts'
import type { Io } from '../io.ts'
import { withSourcePositions } from './source-positions.ts'
import { createTerminalLog, type LogLevel } from './terminal-log.ts'

const warnLevel = 40

export function createStderrLog(io: Io, options: { readonly level: string }): Logger {
  const isDebug = ['debug', 'trace'].includes(options.level)
  const show = io.stderr.isTTY === true ? createTerminalLog(io, { isDebug }) : undefined
  function route(this: Logger, args: Parameters<LogFn>, asJson: LogFn, level: number): void {
    const asText = (fields: LogFields, text: string): void =>
      show?.(this.levels.labels[level] as LogLevel, fields, text)
    logMethod.call(this, args, show === undefined ? asJson : (asText as LogFn), level)
  }
  // Log synchronously, so that the last lines before an exit are not lost.
  return pino({ level: options.level, base: null, serializers, hooks: { logMethod: route } }, io.stderr)
}

/** A warning about a fault of the machine gets the remedy in place of a stack trace, which would point at innocent code. */
function logMethod(this: Logger, args: Parameters<LogFn>, method: LogFn, level: number): void {
  if (level < warnLevel) return void method.apply(this, args)
  const [fields, text] = args as unknown as [Readonly<Record<string, unknown>>, string]
  const { stack: _, err, error = err, ...others } = fields
  const remedy = machineFaultNamed(fields['fault'] ?? faultOf(error))?.remedy
  if (remedy === undefined) method.apply(this, args)
  else method.call(this, { ...others, error: error && fullMessage(error) }, `${text}. What to do: ${remedy}`)
}

/** Serializers for the two fields that may contain a stack trace. */
const serializers = {
  stack: (stack: unknown): unknown => (typeof stack === 'string' ? withSourcePositions(stack) : stack),
  err(error: unknown): unknown {
    if (!(error instanceof Error)) return error
    const fields = stdSerializers.err(error)
    return { ...fields, stack: withSourcePositions(fields.stack) }
  },
}
