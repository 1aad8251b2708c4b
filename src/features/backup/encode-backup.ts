// Turns a history into the bytes of a backup.
import { createHash } from 'node:crypto'
import { parseToken } from '../../core/history/token.ts'
import { encodeEntries } from '../../pubsub/topic-message.ts'
import type { BackupEnd, BackupHeader, HistoryPart } from './backup-contents.ts'
import { backupMagic, encodeFrame, type FrameKind } from './backup-frames.ts'

export const jsonFrame = (kind: FrameKind, value: object): Buffer =>
  encodeFrame(kind, Buffer.from(JSON.stringify(value)))

/** Yields the magic with the header, a frame for each part, and the end. `heads` lists the partitions, including those without entries. */
export async function* encodeBackup(
  header: BackupHeader,
  parts: AsyncIterable<HistoryPart>,
  heads: ReadonlyMap<number, number> = parseToken(header.token),
): AsyncGenerator<Uint8Array, void, undefined> {
  const sha256 = createHash('sha256')
  const pass = (bytes: Buffer): Buffer => {
    sha256.update(bytes)
    return bytes
  }
  yield pass(Buffer.concat([backupMagic, jsonFrame('header', header)]))
  const hashes = new Map<number, string>()
  let hasGaps = false
  for await (const part of parts) {
    if ('entries' in part) {
      const last = part.entries.at(-1)
      if (last !== undefined) hashes.set(part.partition, Buffer.from(last.hash).toString('hex'))
      yield pass(encodeFrame('entries', encodeEntries(part)))
    } else {
      hashes.set(part.partition, part.hash)
      hasGaps = true
      yield pass(jsonFrame('gap', part))
    }
  }
  const end: BackupEnd = {
    partitions: [...heads].map(([partition, index]) => ({
      partition,
      index,
      hash: hashes.get(partition) ?? '',
    })),
    sha256: sha256.digest('hex'),
    ...(hasGaps ? { hasGaps } : {}),
  }
  yield jsonFrame('end', end)
}
