// The stored form of a key copy: objects named `<cluster>/keys/<group>-<number>`, with one page of keys on each line, as JSON.
//
// Groups 00 to 63 are the buckets of the key store, and group 64 has recent keys of all buckets. A reader joins all objects, and a subject that any
// object lists as forgotten stays forgotten. Release 0.4.0 reads this form, and writes it without group 64 and without checksums.
import { createHash } from 'node:crypto'
import { hasCode } from '../../../core/errors.ts'
import { type KnownKeys, keyBuckets } from '../../../store/key-store.ts'
import { formatKnownKeys, parseKnownKeys } from '../../erasure/index.ts'
import type { ListedObject, ObjectStore } from '../locations/object-store.ts'

export const recentGroup = keyBuckets

const namePattern = /^([0-9a-f-]{36})\/keys\/(\d{2})-(\d+)$/
/** The number in a name is the wall time in milliseconds, followed by six random digits. Release 0.4.0 uses a shorter fingerprint. */
const timedNumberPattern = /^(\d{13})\d{6}$/

export interface KeyObject extends ListedObject {
  readonly cluster: string
  readonly group: number
  /** Null for an object of release 0.4.0. */
  readonly writtenAtMs: number | null
}

/** `random` is between 0 and 1. A name is never used twice, so deleting it cannot remove newer content. */
export function keyObjectName(cluster: string, group: number, timeMs: number, random: number): string {
  const digits = (value: number, count: number): string => String(Math.floor(value)).padStart(count, '0')
  return `${cluster}/keys/${digits(group, 2)}-${digits(timeMs, 13)}${digits(random * 1e6, 6)}`
}

/** Lists the key objects of one cluster, or of all clusters. Other objects are ignored. */
export async function listKeyObjects(
  store: Pick<ObjectStore, 'list'>,
  { cluster, signal }: { readonly cluster?: string; readonly signal: AbortSignal },
): Promise<readonly KeyObject[]> {
  const listed = await store.list(cluster === undefined ? '' : `${cluster}/keys/`, signal)
  return listed.flatMap(object => {
    const [, owner, group, number = ''] = namePattern.exec(object.name) ?? []
    if (owner === undefined) return []
    const time = timedNumberPattern.exec(number)?.[1]
    return {
      ...object,
      cluster: owner,
      group: Number(group),
      writtenAtMs: time === undefined ? null : Number(time),
    }
  })
}

const checksumOf = (page: KnownKeys, index: number, count: number): string =>
  createHash('sha256')
    .update(JSON.stringify([index, count, formatKnownKeys(page)]))
    .digest('base64url')

/** Each line has its own checksum, so damage costs one page and not the whole object. `pages` must not be empty. */
export function encodeKeyObject(pages: readonly KnownKeys[]): Buffer {
  const count = pages.length
  const lines = pages.map((page, index) =>
    JSON.stringify({ ...formatKnownKeys(page), index, count, sha256: checksumOf(page, index, count) }),
  )
  return Buffer.from(lines.join('\n'))
}

export interface KeyObjectContent {
  /** The pages that can be trusted. */
  readonly pages: readonly KnownKeys[]
  /** An object is `unchecked` if it has no checksums. */
  readonly state: 'intact' | 'unchecked' | 'damaged'
}

export function decodeKeyObject(bytes: Buffer): KeyObjectContent {
  const lines = bytes.toString('utf8').split('\n').map(decodeLine)
  const pages = lines.flatMap(line => line?.page ?? [])
  // A line in the wrong position has a valid checksum, but it may have replaced another one.
  if (lines.every((line, index) => line?.count === lines.length && line.index === index))
    return { pages, state: 'intact' }
  return { pages, state: lines.every(line => line?.count === null) ? 'unchecked' : 'damaged' }
}

interface KeyLine {
  readonly page: KnownKeys
  /** The position of the line in its object, or null in release 0.4.0. */
  readonly index: number | null
  /** The number of lines that the object must have, or null in release 0.4.0. */
  readonly count: number | null
}

/** Returns null for a damaged line. */
function decodeLine(line: string): KeyLine | null {
  try {
    const value = JSON.parse(line) as {
      readonly index: number
      readonly count: number
      readonly sha256?: string
    }
    const page = parseKnownKeys(value)
    if (Object.keys(value).join() === 'keys,forgotten') return { page, index: null, count: null }
    const { index, count, sha256 } = value
    return sha256 === checksumOf(page, index, count) ? { page, index, count } : null
  } catch (error) {
    if (error instanceof SyntaxError || hasCode(error, 'INVALID_ARGUMENT')) return null
    throw error
  }
}

/** Returns null if the object is gone. An object counts as damaged only if a second read fails, too. */
export async function readKeyObject(
  store: Pick<ObjectStore, 'read'>,
  name: string,
  signal: AbortSignal,
): Promise<KeyObjectContent | null> {
  const read = async (): Promise<KeyObjectContent | null> => {
    const bytes = await store.read(name, signal)
    return bytes === null ? null : decodeKeyObject(bytes)
  }
  const content = await read()
  return content?.state === 'damaged' ? await read() : content
}
