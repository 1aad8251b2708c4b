// The process's log. Pino writes JSON lines to stderr, or pretty-prints on a terminal.
import { createRequire } from 'node:module'
import { type LogFn, type Logger, pino, stdSerializers } from 'pino'
import { fullMessage } from '../core/errors.ts'
import { machineFaultOf } from '../machine/machine-faults.ts'
import { asCalled } from './as-called.ts'
import type { Io } from './io.ts'
import { escapeControls, indentStack, showText } from './show-value.ts'
import { withSourcePositions } from './source-positions.ts'

const require = createRequire(import.meta.url)

/** The number of a list's items that are shown on a terminal. */
const shownItemsMax = 3
const warnLevel = 40

export function createStderrLog(io: Io, options: { readonly level: string }): Logger {
  const isPretty = io.stderr.isTTY === true
  const colorize = isPretty && (io.env['NO_COLOR'] ?? '') === ''
  // Log synchronously, so that the last lines before an exit are not lost.
  return pino(
    { level: options.level, base: null, serializers, hooks: { logMethod } },
    isPretty ? prettyOn(io, colorize) : io.stderr,
  )
}

/** A warning about a fault of the machine gets the remedy in place of a stack trace, which would point at innocent code. */
function logMethod(this: Logger, args: Parameters<LogFn>, method: LogFn, level: number): void {
  if (level < warnLevel) return void method.apply(this, args)
  const [fields, text] = args as unknown as [Readonly<Record<string, unknown>>, string]
  const { stack: _, err, error = err, ...others } = fields
  const remedy = machineFaultOf(`${text} ${fullMessage(error)}`)?.remedy
  if (remedy === undefined || text.includes(remedy)) method.apply(this, args)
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

/** Loads pino-pretty lazily, because only a terminal needs it. */
function prettyOn(io: Io, colorize: boolean): NodeJS.WritableStream {
  const pretty = require('pino-pretty') as typeof import('pino-pretty')
  return pretty({
    destination: io.stderr,
    sync: true,
    colorize,
    translateTime: 'SYS:HH:MM:ss',
    hideObject: true,
    messageFormat: (record, messageKey, _level, { colors }) =>
      [
        asCalled(io, showText(String(record[messageKey]))),
        colors.gray(escapeControls(showFields(record, messageKey))),
      ]
        .join(' ')
        .trimEnd(),
  })
}

/** Formats all fields except stack traces on one line. Long lists are truncated here, but not in the JSON log. */
function showFields(record: Readonly<Record<string, unknown>>, messageKey: string): string {
  const fields = Object.entries(record).filter(([name]) => ![messageKey, 'level', 'time'].includes(name))
  const stacks = fields.flatMap(([, value]) => stackOf(value) ?? [])
  const others = fields.filter(([, value]) => stackOf(value) === undefined)
  const indented = stacks.map(indentStack)
  return [others.map(([name, value]) => `${name}=${showField(value)}`).join(' '), ...indented].join('\n')
}

/** Returns the stack trace of an error that pino has serialised. */
function stackOf(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || !('stack' in value)) return undefined
  return String(value.stack)
}

function showField(value: unknown): string {
  if (typeof value === 'string') return /\s/.test(value) ? JSON.stringify(value) : value
  if (!Array.isArray(value)) return JSON.stringify(value)
  const shown = value.slice(0, shownItemsMax).map(showField).join(',')
  return value.length > shownItemsMax ? `${shown},… (${value.length})` : shown
}
