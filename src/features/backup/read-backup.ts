// Reads and verifies a backup: each frame by its checksum, each entry by its partition's hash chain, and the whole file
// by its end frame.
import { createHash } from 'node:crypto'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { type ErrorBody, fromErrorBody, GlynError } from '../../core/errors.ts'
import { toStoredEvents } from '../../core/events/record.ts'
import { formatToken, parseToken } from '../../core/history/token.ts'
import { decodeEntries } from '../../pubsub/topic-message.ts'
import type { Entry } from '../../raft/entry.ts'
import { createContentHash } from '../../store/content-hash.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import { type ChainEnd, emptyChain, findChainBreak } from '../../store/hash-chain.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import {
  type BackupEnd,
  type BackupHeader,
  type BackupPart,
  backupVersion,
  type Gap,
  groupedBackupVersion,
  markedBackupVersion,
  stampedBackupVersion,
} from './backup-contents.ts'
import { backupMagic, type Frame, type FramingError, readFrames } from './backup-frames.ts'
import { createLostRanges } from './lost-ranges.ts'

/** `onBytes` receives all verified bytes in order, so that the caller can copy them. */
export interface ReadBackupOptions {
  readonly onBytes?: (bytes: Buffer) => Promise<void>
  /**
   * Saves the time of decoding each entry. The backup is still verified, but its summary counts no events or commands,
   * and has neither their hash nor the times of lost ranges.
   */
  readonly skipsContent?: boolean
}

/**
 * Yields the header, the entries of each partition, and the end. Throws FILE_DAMAGED with the byte offset and, if
 * known, the partition and index, in both the message and the details. Rethrows the error of a node that failed while
 * sending the backup.
 */
export async function* readBackup(
  source: AsyncIterable<Uint8Array>,
  name: string,
  { onBytes = async () => {}, skipsContent = false }: ReadBackupOptions = {},
): AsyncGenerator<BackupPart, void, undefined> {
  const parser = new BackupParser(name, skipsContent)
  const frames = readFrames(source)
  for (let step = await frames.next(); ; step = await frames.next()) {
    if (step.done === true) return parser.finish(step.value)
    const frame = step.value
    const part = parser.take(frame)
    await onBytes(part.type === 'header' ? Buffer.concat([backupMagic, frame.bytes]) : frame.bytes)
    yield part
  }
}

/** Empty if the position is not known. */
interface EntryPosition {
  readonly partition?: number
  readonly index?: number
}

interface InBody {
  /** `ended`: the end frame has been read, and nothing may follow. */
  readonly type: 'body' | 'ended'
  readonly header: BackupHeader
  /** The last index of each partition, as the header announces it. */
  readonly heads: ReadonlyMap<number, number>
}

class BackupParser {
  readonly #name: string
  readonly #skipsContent: boolean
  readonly #sha256 = createHash('sha256').update(backupMagic)
  readonly #chainEnds = new Map<number, ChainEnd>()
  readonly #content = createContentHash()
  readonly #lost = createLostRanges()
  readonly #counts = { entries: 0, events: 0, commands: 0 }
  #state: { readonly type: 'header' } | InBody = { type: 'header' }
  /** All partitions before this one are complete. */
  #partition = 1
  #bytesRead = backupMagic.length

  constructor(name: string, skipsContent: boolean) {
    this.#skipsContent = skipsContent
    this.#name = name
  }

  take(frame: Frame): BackupPart {
    const part = this.#dispatch(frame)
    if (part.type !== 'end') this.#sha256.update(frame.bytes)
    this.#bytesRead += frame.bytes.length
    return part
  }

  /** Called after the last frame, with the reason why no further one could be read, if any. */
  finish(error: FramingError | null): void {
    if (error !== null) throw this.#damaged(error.offset, reasons[error.type], this.#nextPosition())
    if (this.#state.type !== 'ended')
      throw this.#damaged(
        this.#bytesRead,
        'the backup is truncated: its end is missing',
        this.#nextPosition(),
      )
  }

  #dispatch(frame: Frame): BackupPart {
    const state = this.#state
    if (state.type === 'ended') throw this.#damaged(frame.offset, 'it follows the end of the backup')
    if (!frame.isChecksumValid)
      throw this.#damaged(
        frame.offset,
        'its checksum does not match',
        state.type === 'header' ? {} : this.#findFault(frame),
      )
    if (frame.kind === 'error') throw fromErrorBody(this.#parse<ErrorBody>(frame))
    if (state.type === 'header' && frame.kind === 'header') return this.#takeHeader(frame)
    if (state.type === 'body' && frame.kind === 'entries') return this.#takeEntries(frame, state)
    if (state.type === 'body' && frame.kind === 'gap') return this.#takeGap(frame, state)
    if (state.type === 'body' && frame.kind === 'end') return this.#takeEnd(frame, state)
    throw this.#damaged(frame.offset, 'unexpected frame', this.#nextPosition())
  }

  #parse<T>(frame: Frame): T {
    try {
      return JSON.parse(frame.body.toString('utf8')) as T
    } catch (cause) {
      throw this.#damaged(frame.offset, `it is not readable: ${(cause as Error).message}`)
    }
  }

  /** Finds the first entry of a frame that breaks the chain. A frame with a wrong checksum may be undecodable. */
  #findFault(frame: Frame): EntryPosition {
    try {
      const { partition, entries } = decodeEntries(frame.body)
      if (partition !== this.#nextPosition().partition) return this.#nextPosition()
      const end = this.#chainEndOf(partition)
      return { partition, index: (findChainBreak(end, entries) ?? entries.at(-1) ?? end).index }
    } catch {
      // The frame cannot be decoded, so the damage is reported right after the last valid entry.
      return this.#nextPosition()
    }
  }

  #takeEntries(frame: Frame, { header }: InBody): BackupPart {
    const expected = this.#nextPosition()
    let group: ReturnType<typeof decodeEntries>
    try {
      group = decodeEntries(frame.body)
    } catch (cause) {
      throw this.#damaged(frame.offset, (cause as Error).message, expected)
    }
    const { partition, entries } = group
    if (partition !== expected.partition && header.isMixed !== true)
      throw this.#damaged(frame.offset, `found partition ${partition} instead`, expected)
    const end = this.#chainEndOf(partition)
    const broken = findChainBreak(end, entries)
    if (broken !== null) throw this.#damaged(frame.offset, broken.reason, { partition, index: broken.index })
    const { index, hash } = entries.at(-1) ?? end
    this.#chainEnds.set(partition, { index, hash })
    this.#counts.entries += entries.length
    if (!this.#skipsContent) for (const entry of entries) this.#addContent(partition, entry)
    return { type: 'entries', partition, entries }
  }

  #addContent(partition: number, { kind, index, payload }: Entry): void {
    if (kind !== 'command') return
    const record = decodeRecord(payload)
    this.#lost.addCommand(partition, record.timeMs)
    if (isSystemType(record.aggregate.type)) return
    this.#counts.commands += 1
    for (const row of toStoredEvents(record, { partition, index })) {
      this.#content.add(toExactEnvelope(row))
      this.#counts.events += 1
    }
  }

  #takeGap(frame: Frame, { heads }: InBody): BackupPart {
    const gap = this.#parse<Gap>(frame)
    const { partition, firstIndex, lastIndex } = gap
    const index = this.#chainEndOf(partition).index + 1
    if (firstIndex !== index || !(lastIndex >= firstIndex && lastIndex <= (heads.get(partition) ?? 0)))
      throw this.#damaged(frame.offset, `unexpected gap from ${firstIndex} to ${lastIndex}`, {
        partition,
        index,
      })
    this.#chainEnds.set(partition, { index: lastIndex, hash: Buffer.from(gap.hash, 'hex') })
    this.#lost.addGap(gap)
    return { type: 'gap', gap }
  }

  #takeHeader(frame: Frame): BackupPart {
    const found = this.#parse<BackupHeader>(frame)
    if (
      ![backupVersion, stampedBackupVersion, groupedBackupVersion, markedBackupVersion].includes(
        found.version,
      )
    ) {
      const text = `${this.#name} is a backup of version ${String(found.version)}; this glyn-node reads ${backupVersion} to ${markedBackupVersion}`
      throw new GlynError('STORE_FORMAT', text)
    }
    this.#state = { type: 'body', header: found, heads: parseToken(found.token) }
    return { type: 'header', header: found }
  }

  #takeEnd(frame: Frame, body: InBody): BackupPart {
    const { header } = body
    const end = this.#parse<BackupEnd>(frame)
    for (const { partition, index, hash } of end.partitions) {
      const chainEnd = this.#chainEndOf(partition)
      const at = { partition, index: chainEnd.index + 1 }
      if (chainEnd.index !== index || (index > 0 && Buffer.from(chainEnd.hash).toString('hex') !== hash))
        throw this.#damaged(frame.offset, `the partition ends here, but should end at ${index}`, at)
    }
    const token = formatToken(new Map(end.partitions.map(({ partition, index }) => [partition, index])))
    if (token !== header.token)
      throw this.#damaged(frame.offset, `it ends at ${token}, but should end at ${header.token}`)
    if (end.sha256 !== this.#sha256.digest('hex'))
      throw this.#damaged(frame.offset, 'the hash of the whole file does not match')
    this.#state = { ...body, type: 'ended' }
    const bytes = frame.offset + frame.bytes.length
    const summary = { ...header, bytes, ...this.#counts, hash: this.#content.text() }
    const lostRanges = this.#lost.all(header.takenAt)
    return { type: 'end', summary: lostRanges.length === 0 ? summary : { ...summary, lostRanges } }
  }

  #chainEndOf(partition: number): ChainEnd {
    return this.#chainEnds.get(partition) ?? emptyChain
  }

  /** Returns the expected position of the next entry. */
  #nextPosition(): EntryPosition {
    if (this.#state.type === 'header') return {}
    const { header, heads } = this.#state
    const isComplete = (partition: number): boolean =>
      this.#chainEndOf(partition).index >= (heads.get(partition) ?? 0)
    while (this.#partition < header.cluster.partitions && isComplete(this.#partition)) this.#partition += 1
    return { partition: this.#partition, index: this.#chainEndOf(this.#partition).index + 1 }
  }

  #damaged(offset: number, why: string, at: EntryPosition = {}): GlynError {
    const where = at.partition === undefined ? '' : `, partition ${at.partition}, index ${at.index}`
    return new GlynError('FILE_DAMAGED', `${this.#name}, byte ${offset}${where}: ${why}`, {
      details: { file: this.#name, offset, ...at },
    })
  }
}

const reasons: Readonly<Record<FramingError['type'], string>> = {
  empty: 'the file is empty. Check the program that wrote it',
  magic:
    'it does not have the header of a glyn-node backup. Unpack a compressed file first, and load an export with `glyn-node import`',
  cut: 'the backup is truncated here',
  length: 'the length of the frame is damaged',
}
