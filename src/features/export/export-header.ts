// The first line of an export, which describes its contents.
import { formatToken, parseToken } from '../../core/history/token.ts'
import type { ExportFormatName, Fields } from './export-format.ts'

export const exportVersion = 1

export interface ExportHeader {
  readonly version: number
  readonly format: ExportFormatName
  /** Identifies the history that the positions refer to. For a cluster, this is its id. */
  readonly history: string
  /** The identity of the history. Present only if the cluster was restored or recovered. */
  readonly identity?: string
  readonly scope: string
  readonly partitions: number
  /** The position token after which the export starts. Empty for the whole history. */
  readonly from: string
  /** The exported aggregate types, or null for all. */
  readonly types: readonly string[] | null
  /** True if events were upcast to the versions and names that were current at the time of the export. */
  readonly upcast?: boolean
  /** Set if events are in the global order. */
  readonly order?: 'cluster'
  /** True if causes precede their effects. An import keeps the order of such a file, and sorts any other by time. */
  readonly causal?: boolean
  /** An ISO 8601 timestamp. */
  readonly startedAt: string
}

/** Throws an Error that names the field. */
export function parseHeader(fields: Fields): ExportHeader {
  const { version, format, history, scope, partitions, from, types, upcast, order, startedAt } = fields
  if (version !== exportVersion)
    throw new Error(`version is ${String(version)}; this glyn-node reads ${exportVersion}`)
  const texts = { format, history, scope, from, startedAt }
  for (const [field, value] of Object.entries(texts))
    if (typeof value !== 'string') throw new Error(`${field} is ${JSON.stringify(value)}; allowed: a string`)
  if (!Number.isSafeInteger(partitions)) throw new Error(`partitions is ${JSON.stringify(partitions)}`)
  return {
    ...texts,
    version,
    partitions,
    types,
    ...(typeof fields['identity'] === 'string' ? { identity: fields['identity'] } : {}),
    ...(upcast === true ? { upcast } : {}),
    ...(order === 'cluster' ? { order } : {}),
    ...(fields['causal'] === true ? { causal: true } : {}),
  } as ExportHeader
}

/**
 * Returns null if an export with the header `found` can be resumed as `wanted`, and otherwise describes the difference.
 */
export function differenceOf(found: ExportHeader, wanted: ExportHeader): string | null {
  const shown = (value: unknown): string => JSON.stringify(value)
  for (const field of ['format', 'history', 'scope', 'partitions', 'types'] as const)
    if (shown(found[field]) !== shown(wanted[field]))
      return `its ${field} is ${shown(found[field])}, not ${shown(wanted[field])}`
  if ((found.upcast ?? false) !== (wanted.upcast ?? false))
    return `its events are ${found.upcast === true ? 'upcast' : 'as they were stored'}`
  if (found.order !== wanted.order)
    return `its events are ${found.order === undefined ? 'not ' : ''}in global order`
  if (found.causal === true && wanted.causal !== true) return 'its events are in causal order'
  const isSame = formatToken(parseToken(found.from)) === formatToken(parseToken(wanted.from))
  return isSame ? null : `it begins after ${shown(found.from)}, not ${shown(wanted.from)}`
}
