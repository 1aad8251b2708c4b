// Evaluates the conditions and the range of a request for a file, in the order of RFC 9110, section 13.2.2.
import type { IncomingHttpHeaders } from 'node:http'
import { LRUCache } from 'lru-cache'
import type { ByteRange, OpenFile } from './open-file.ts'

export interface FileDate {
  /** As in `Last-Modified`. */
  readonly text: string
  /** False if the path has had other content under the same date. */
  readonly isUnique: boolean
}

export type Selection =
  | { readonly status: 200 | 206; readonly range: ByteRange }
  | { readonly status: 304 | 412 | 416; readonly range?: undefined }

const datesMax = 10_000

/** A date counts only seconds, so the returned function remembers which content it has stood for. */
export function createFileDates(): (path: string, file: OpenFile) => FileDate {
  const etags = new LRUCache<string, string>({ max: datesMax })
  return (path, { stats, etag }) => {
    // Reproducible builds give all versions of a file one modification time.
    const text = stats.ctime.toUTCString()
    const key = `${text} ${path}`
    const isUnique = (etags.get(key) ?? etag) === etag
    etags.set(key, isUnique ? etag : 'several')
    return { text, isUnique }
  }
}

export function evaluateConditions(
  headers: IncomingHttpHeaders,
  { etag, stats: { size } }: OpenFile,
  date: FileDate,
): Selection {
  const { range, 'if-match': match, 'if-none-match': noneMatch } = headers
  const dateMs = Date.parse(date.text)
  // A rollback may bring back an older file, so a later date belongs to another version too.
  const hasDate = (name: string): boolean => date.isUnique && Date.parse(String(headers[name])) === dateMs
  const lists = (tags: string): boolean => tags === '*' || tags.split(',').some(tag => tag.trim() === etag)

  const limitMs = Date.parse(headers['if-unmodified-since'] ?? '')
  const isUnmodified = Number.isNaN(limitMs) || (range ? hasDate('if-unmodified-since') : dateMs <= limitMs)
  if (!(match ? lists(match) : isUnmodified)) return { status: 412 }
  // A proxy that compresses a response makes its ETag weak, which is enough only here.
  if (noneMatch ? lists(noneMatch.replaceAll('W/', '')) : hasDate('if-modified-since')) return { status: 304 }
  const isSame = (headers['if-range'] ?? etag) === etag || hasDate('if-range')
  return selectRange(isSame ? (range ?? '') : '', size)
}

/** A header that is malformed, or has several ranges, selects the whole file. */
function selectRange(header: string, size: number): Selection {
  const [, first, last] = /^bytes=\s*(\d*)-(\d*)$/i.exec(header) ?? []
  if (!first && !last) return { status: 200, range: { start: 0, end: size } }
  const start = first ? Number(first) : Math.max(0, size - Number(last))
  const end = first && last ? Math.min(size, Number(last) + 1) : size
  return start < end ? { status: 206, range: { start, end } } : { status: 416 }
}
