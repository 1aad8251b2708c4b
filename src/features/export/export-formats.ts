// Selects an export format by name, or by the first line of a file.
import { cloudEventsLines, controlPrefix, sourceOf } from './cloud-events.ts'
import { type ExportFormat, type ExportFormatName, envelopeLines } from './export-format.ts'

/** How a file begins, in each format. */
export const exportPrefixes: readonly string[] = ['{"export":', controlPrefix('export')]

/** The cluster and its scope form the `source` attribute of CloudEvents. */
export const createExportFormat = (
  name: ExportFormatName,
  from: { readonly cluster: string; readonly scope: string },
): ExportFormat => (name === 'ndjson' ? envelopeLines : cloudEventsLines(sourceOf(from)))

/**
 * Returns the file's format, with the source that its writer used. Returns null if the line does not start an export,
 * and throws if it is invalid JSON.
 */
export function formatOfFirstLine(line: string): ExportFormat | null {
  if (envelopeLines.controlOf(line) === 'export') return envelopeLines
  if (cloudEventsLines('').controlOf(line) !== 'export') return null
  return cloudEventsLines(String((JSON.parse(line) as { readonly source?: unknown }).source))
}
