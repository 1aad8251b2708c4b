// Warns about unknown fields, in a log or else on the standard error stream of the process.

import type { UnknownField } from '../../core/code/unknown-fields.ts'
import { type Log, silentLog } from '../../core/log.ts'
import { reportUnknownFields, unknownFieldText } from './unknown-fields.ts'

/** Field names may come from data, so the number of warnings is limited. */
const warningsPerLogMax = 1000
const warnedTexts = new WeakMap<Log, Set<string>>()

/** Warns once per log about each field. Without a log, it emits a process warning with the code `GLYN_UNKNOWN_FIELD`. */
export function warnOfUnknownFields(
  owner: string,
  fields: readonly UnknownField[],
  log: Log = silentLog,
): void {
  if (fields.length === 0) return
  const warned = warnedTexts.get(log) ?? new Set()
  warnedTexts.set(log, warned)
  for (const report of reportUnknownFields(owner, fields)) {
    const text = unknownFieldText(report)
    if (warned.has(text) || warned.size >= warningsPerLogMax) continue
    warned.add(text)
    if (log === silentLog) process.emitWarning(text, { code: 'GLYN_UNKNOWN_FIELD' })
    else log.warn({ options: [report.field] }, text)
  }
}
