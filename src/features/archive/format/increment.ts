// The content of an archive object: a sequence of increments of the history, in the frame format of backups.
//
// An increment consists of a header, which records where each partition ends, and a `packed` frame, which holds the
// deflated `entries` frames since the previous increment. Entry hashes are omitted, because 32 random bytes are larger
// than most events. A reader recomputes them from the chain and compares each partition's last hash with the header,
// which detects changed or missing entries.
import { promisify } from 'node:util'
import { deflateRaw, deflateRawSync, inflateRaw, inflateRawSync } from 'node:zlib'
import type { ClusterSettings } from '../../../cluster/cluster-state.ts'
import { GlynError } from '../../../core/errors.ts'
import { decodeEntries, encodeEntries } from '../../../pubsub/topic-message.ts'
import { type Entry, genesisHash } from '../../../raft/entry.ts'
import { emptyChain } from '../../../store/hash-chain.ts'
import { hashEntry } from '../../../store/hash-entry.ts'
import { backupMagic, encodeFrame, frameBytesMax, readFrames } from '../../backup/index.ts'
import type { Span } from './archive-names.ts'

/**
 * Inputs up to this size take a few milliseconds at most, and are processed on the main thread. They then do not wait for the thread pool, where
 * a hung network file system can block threads, and tests on virtual time stay deterministic.
 */
let inlineBytesMax = { deflate: 128 * 1024, inflate: 32 * 1024 }

/** For the simulator, whose time would run on while the thread pool works. It applies to the whole process. */
export function packOnMainThread(): void {
  inlineBytesMax = { deflate: Number.POSITIVE_INFINITY, inflate: Number.POSITIVE_INFINITY }
}

async function deflate(bytes: Buffer): Promise<Buffer> {
  return bytes.length <= inlineBytesMax.deflate ? deflateRawSync(bytes) : await promisify(deflateRaw)(bytes)
}

async function inflate(bytes: Buffer, options: { readonly maxOutputLength: number }): Promise<Buffer> {
  if (bytes.length <= inlineBytesMax.inflate) return inflateRawSync(bytes, options)
  return await promisify(inflateRaw)(bytes, options)
}

export const archiveMagic = Buffer.from('glyn-node archive 1\n')
/**
 * An increment is closed once its entries reach this size before compression. The last frame may exceed it by up to a
 * full frame.
 */
export const incrementBytesTarget = 8 * 1024 * 1024
export const unpackedBytesMax = incrementBytesTarget + 2 * frameBytesMax

/** The last archived entry of a partition. */
export interface End {
  readonly index: number
  readonly hash: Uint8Array
}
/** The last archived entry of each partition. Partitions without entries are omitted. */
export type Ends = ReadonlyMap<number, End>

/** Identifies an increment within a cluster's archive. */
export interface IncrementRef {
  readonly series: number
  readonly number: number
}

export interface IncrementHeader {
  readonly number: number
  /** An ISO 8601 timestamp, later than that of every earlier increment. */
  readonly madeAt: string
  /**
   * Set if the increment ends at a restore point, and null if the rest follows in later increments. `closedMs` is how
   * long the partitions were closed to make the point. `lacks` describes the partitions that were left out because they
   * had no leader.
   */
  readonly point: { readonly closedMs: number; readonly lacks?: string } | null
  readonly cluster: ClusterSettings
  readonly nodeVersion: string
  /** The cluster level, which a release must understand to restore the entries. Releases up to 0.12.0 omit it. */
  readonly level?: number
  /** The increment that this series continues from. Null if it starts with the first entries. */
  readonly after: IncrementRef | null
}

/** The tolerated clock skew between nodes. */
const clockSkewMsMax = 60_000
export const isAheadOfClock = (madeAtMs: number, nowMs: number): boolean => madeAtMs - nowMs > clockSkewMsMax

export interface Increment extends IncrementHeader {
  readonly ends: Ends
  /** The deflated frames. Empty if the increment has no new entries. */
  readonly packed: Buffer
}

/**
 * A stored header. Within an object, values that are unchanged since the previous increment are omitted. With a
 * thousand partitions, that covers most partition ends.
 */
export type StoredHeader = Partial<IncrementHeader> &
  Pick<IncrementHeader, 'number' | 'madeAt' | 'point'> & {
    readonly ends: readonly (readonly [partition: number, index: number, hash: string])[]
  }

const shared = ['cluster', 'nodeVersion', 'after'] as const

export function encodeObject(increments: readonly Increment[]): Buffer {
  const parts: Buffer[] = [archiveMagic]
  let before: Increment | undefined
  for (const increment of increments) {
    const { number, madeAt, point, level, ends, packed } = increment
    const text: StoredHeader = {
      number,
      madeAt,
      point,
      ...(level !== undefined && { level }),
      ...Object.fromEntries(
        shared
          .filter(field => JSON.stringify(before?.[field]) !== JSON.stringify(increment[field]))
          .map(field => [field, increment[field]]),
      ),
      ends: [...ends]
        .filter(([partition, { index }]) => before?.ends.get(partition)?.index !== index)
        .map(([partition, { index, hash }]) => [partition, index, Buffer.from(hash).toString('base64url')]),
    }
    parts.push(encodeFrame('header', Buffer.from(JSON.stringify(text))))
    if (packed.length > 0) parts.push(encodeFrame('packed', packed))
    before = increment
  }
  return Buffer.concat(parts)
}

/**
 * Throws FILE_DAMAGED if the object is damaged or incomplete. `span` comes from the object's name. With `isBeginning`,
 * the bytes may end anywhere after the first header.
 */
export async function decodeObject(
  bytes: Buffer,
  name: string,
  { span, isBeginning = false }: { readonly span: Span; readonly isBeginning?: boolean },
): Promise<readonly Increment[]> {
  const damaged = (offset: number, why: string): GlynError =>
    new GlynError('FILE_DAMAGED', `${name}, byte ${offset}: ${why}`, { details: { file: name, offset } })
  const increments: Increment[] = []
  const frames = readFrames([bytes], { magic: archiveMagic, bytesMax: unpackedBytesMax })
  for (let step = await frames.next(); ; step = await frames.next()) {
    if (step.done === true) {
      if (step.value !== null && !(isBeginning && increments.length > 0))
        throw damaged(step.value.offset, 'the object is truncated here, or is not part of an archive')
      break
    }
    const { kind, body, offset, isChecksumValid } = step.value
    if (!isChecksumValid) throw damaged(offset, 'its checksum does not match')
    const last = increments.at(-1)
    if (kind === 'packed' && last?.packed.length === 0)
      increments[increments.length - 1] = { ...last, packed: body }
    else if (kind === 'header') {
      const number = span.first + increments.length
      const increment = headerOf(JSON.parse(body.toString('utf8')) as StoredHeader, last)
      if (increment === null || increment.number !== number)
        throw damaged(offset, `it is not increment ${number}`)
      increments.push(increment)
    } else throw damaged(offset, 'unexpected frame')
  }
  if (!isBeginning && increments.at(-1)?.number !== span.last)
    throw damaged(bytes.length, `it ends before increment ${span.last}`)
  return increments
}

export function headerOf({ ends, ...text }: StoredHeader, before: Increment | undefined): Increment | null {
  const { cluster = before?.cluster, nodeVersion = before?.nodeVersion, after = before?.after } = text
  if (cluster === undefined || nodeVersion === undefined || after === undefined) return null
  const all = new Map(before?.ends)
  for (const [partition, index, hash] of ends)
    all.set(partition, { index, hash: Buffer.from(hash, 'base64url') })
  return { ...text, cluster, nodeVersion, after, ends: all, packed: Buffer.alloc(0) }
}

/** Encodes one frame of an increment, before compression. */
export const frameOf = (partition: number, entries: readonly Entry[]): Buffer =>
  encodeFrame(
    'entries',
    // Each hash is replaced with zeros, which compress to almost nothing.
    encodeEntries({ partition, entries: entries.map(entry => ({ ...entry, hash: genesisHash })) }),
  )

export const pack = async (frames: readonly Buffer[]): Promise<Buffer> =>
  frames.length === 0 ? Buffer.alloc(0) : await deflate(Buffer.concat(frames))

/**
 * Yields the frames of an increment in their original order, without verifying the hash chain. Throws FILE_DAMAGED if
 * they cannot be unpacked.
 */
export async function* framesOf(
  increment: Increment,
  name: string,
): AsyncGenerator<{ readonly partition: number; readonly entries: readonly Entry[] }, void, undefined> {
  if (increment.packed.length === 0) return
  let bytes: Buffer
  try {
    bytes = await inflate(increment.packed, { maxOutputLength: unpackedBytesMax })
  } catch (error) {
    throw damagedIn(increment, name, `its entries cannot be inflated: ${(error as Error).message}`)
  }
  for await (const { body, isChecksumValid } of readFrames([backupMagic, bytes])) {
    if (!isChecksumValid) throw damagedIn(increment, name, 'the checksum of its entries does not match')
    yield decodeEntries(body)
  }
}

const damagedIn = ({ number }: Increment, name: string, why: string): GlynError =>
  new GlynError('FILE_DAMAGED', `${name}, increment ${number}: ${why}`, { details: { file: name } })

/**
 * Yields the entries that follow `ends`, with their hashes, in their original order. Throws FILE_DAMAGED unless their
 * chains end in the hashes in the increment's header.
 */
export async function* unpack(
  increment: Increment,
  { name, ends }: { readonly name: string; readonly ends: Ends },
): AsyncGenerator<{ readonly partition: number; readonly entries: readonly Entry[] }, void, undefined> {
  const found = new Map(ends)
  for await (const { partition, entries } of framesOf(increment, name)) {
    // Only the hash in the header can verify these entries.
    if (entries.length > 0 && !increment.ends.has(partition))
      throw damagedIn(
        increment,
        name,
        `it has entries of partition ${partition}, which its header does not list`,
      )
    let { index, hash } = found.get(partition) ?? emptyChain
    const hashed = entries.map(entry => {
      if (entry.index !== index + 1)
        throw damagedIn(
          increment,
          name,
          `partition ${partition}, index ${index + 1}: found index ${entry.index} instead`,
        )
      index = entry.index
      hash = hashEntry(hash, entry)
      return { ...entry, hash }
    })
    found.set(partition, { index, hash })
    yield { partition, entries: hashed }
  }
  for (const [partition, { index, hash }] of increment.ends) {
    const end = found.get(partition)
    if (end?.index !== index || Buffer.compare(end.hash, hash) !== 0)
      throw damagedIn(
        increment,
        name,
        `partition ${partition}, index ${index}: its content, or the entry before it, does not match its hash`,
      )
  }
}
