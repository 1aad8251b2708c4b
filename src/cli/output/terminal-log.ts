// Presents the records of the log to a person at a terminal: one line each, and the source of a broken file.

import { stackOf } from '../../core/failures/thrown-value.ts'
import type { LogFields } from '../../core/log.ts'
import { type HintFields, type TerminalHints, terminalHints } from '../../core/text/terminal-hints.ts'
import { formatTimeOfDay } from '../../time/local-time.ts'
import { createPaint, type Io, onTerminal } from '../io.ts'
import { asCalled } from './as-called.ts'
import { escapeControls, indentStack, showText } from './show-value.ts'
import { findPositions, formatExcerpt, withRelativePaths } from './source-excerpt.ts'
import { withSourcePositions } from './source-positions.ts'

export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal'

/** Work that ends sooner is reported by its result alone. */
const startDelayMs = 3000
/** The number of a list's items that are shown. */
const shownItemsMax = 3

const labels = {
  trace: ['dim', 'trace: '],
  debug: ['dim', 'debug: '],
  info: ['reset', ''],
  warn: ['yellow', 'warning: '],
  error: ['red', 'error: '],
  fatal: ['red', 'error: '],
} as const

/** Returns a function that writes one record synchronously. With `isDebug`, it hides and delays nothing. */
export function createTerminalLog(
  io: Io,
  { isDebug }: { readonly isDebug: boolean },
): (level: LogLevel, fields: LogFields & HintFields, text: string) => void {
  const starts = new Map<string, NodeJS.Timeout>()
  const shown = { syntaxError: '' }
  return (level, fields, text) => {
    const hints = fields[terminalHints] ?? {}
    const { subject } = hints
    if (subject !== undefined) {
      clearTimeout(starts.get(subject))
      starts.delete(subject)
    }
    if (hints.isRoutine === true && level === 'info' && !isDebug) return
    const lines = formatRecord(io, { level, fields, text, hints, isDebug, shown })
    const print = (): void => void io.stderr.write(onTerminal(`${lines.join('\n')}\n`))
    if (subject === undefined || hints.isStart !== true || isDebug) print()
    else starts.set(subject, setTimeout(print, startDelayMs).unref())
  }
}

function formatRecord(
  io: Io,
  record: {
    readonly level: LogLevel
    readonly fields: LogFields
    readonly text: string
    readonly hints: TerminalHints
    readonly isDebug: boolean
    readonly shown: { syntaxError: string }
  },
): readonly string[] {
  const { level, text, hints, isDebug } = record
  const paint = createPaint(io, io.stderr)
  const { stack: own, err, ...others } = record.fields
  const fields = stackOf(err) === undefined && err !== undefined ? { ...others, err } : others
  const stack = hints.stack ?? (typeof own === 'string' ? own : stackOf(err))
  const quoted = [text, fields['error'], err instanceof Error ? err.message : ''].join('\n')
  const positions = stack === undefined || err !== undefined ? [] : findPositions(stack, quoted)
  const shownFields = Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .filter(([name, value]) => isDebug || (hints.isComplete !== true && !isRepeated(name, value, text)))
    .map(([name, value]) => `${name}=${showField(value)}`)
  const short = (line: string): string => showText(withRelativePaths(line, io.cwd))
  const [colour, label] = labels[level]
  const time = paint('dim', formatTimeOfDay(Date.now()))
  const details = shownFields.length === 0 ? '' : ` ${paint('dim', short(shownFields.join(' ')))}`
  // The frames of glyn-node say nothing about a mistake in the application's file.
  const isOfApplication = positions.length > 0 || hints.stack !== undefined || 'file' in fields
  const hasTrace = stack !== undefined && (isDebug || err !== undefined || !isOfApplication)
  const excerpt = formatExcerpt(positions, { cwd: io.cwd, paint, readsSource: true })
  // Each importer of a file reports its syntax error, whose stack has a single frame.
  if (hints.effect && !isDebug && excerpt.length > 0 && stack?.split('\n    at ').length === 2) {
    const same = `${short(text.split(': ', 1).join())}: the same error ${excerpt[0]}. ${hints.effect}`
    if (record.shown.syntaxError === excerpt.join()) return [`${time} ${paint(colour, label)}${same}`]
    record.shown.syntaxError = excerpt.join()
  }
  const below = [
    ...excerpt,
    ...(hints.effect === undefined || (stack === undefined && level !== 'error')
      ? []
      : [showText(hints.effect)]),
  ]
  return [
    `${time} ${label && paint(colour, label)}${asCalled(io, short(text))}${details}`,
    ...below.map(line => `    ${line}`),
    ...(hasTrace ? [paint('dim', indentStack(escapeControls(withSourcePositions(stack))))] : []),
  ]
}

/** Whether the line already has the value. A file's name, or the first item of a list, stands for the whole. */
function isRepeated(name: string, value: unknown, line: string): boolean {
  const [first] = Array.isArray(value) ? value : [value]
  if (first === null || first === undefined) return true
  const shown = name === 'file' ? String(first).replace(/^.*[/\\]/, '') : String(first)
  return typeof first === 'number'
    ? line.split(/[^\d.]+|\.(?!\d)/).includes(shown)
    : line.indexOf(shown) !== -1
}

function showField(value: unknown): string {
  if (typeof value === 'string') return /\s/.test(value) ? JSON.stringify(value) : value
  if (value instanceof Error || typeof value === 'bigint') return showField(String(value))
  if (!Array.isArray(value)) return JSON.stringify(value)
  const shown = value.slice(0, shownItemsMax).map(showField).join(',')
  return value.length > shownItemsMax ? `${shown},… (${value.length})` : shown
}
