// The byte format of a backup: a magic line, followed by frames. A frame has a four-byte big-endian length, that many
// bytes starting with its kind, and a four-byte CRC-32 of those bytes.
import { crc32 } from 'node:zlib'

export const backupMagic = Buffer.from('glyn-node backup 1\n')

/**
 * `error` ends a failed stream and never appears in a file. `packed` appears only in archives (see `increment.ts`).
 * `gap` replaces lost entries.
 */
export const frameKinds = { header: 1, entries: 2, end: 3, error: 4, packed: 5, gap: 6 } as const
export type FrameKind = keyof typeof frameKinds

export interface Frame {
  readonly kind: FrameKind | null
  readonly body: Buffer
  /** The offset of the frame's first byte. */
  readonly offset: number
  /** The complete frame, including its length and checksum. */
  readonly bytes: Buffer
  /** Whether the checksum matches. */
  readonly isChecksumValid: boolean
}

/** The maximum frame size, which fits the largest entry and a page of entries. */
export const frameBytesMax = 16 * 1024 * 1024
const lengthBytes = 4
const checksumBytes = 4

export function encodeFrame(kind: FrameKind, body: Uint8Array): Buffer {
  const frame = Buffer.alloc(lengthBytes + 1 + body.length + checksumBytes)
  frame.writeUInt32BE(1 + body.length, 0)
  frame.writeUInt8(frameKinds[kind], lengthBytes)
  frame.set(body, lengthBytes + 1)
  const end = frame.length - checksumBytes
  frame.writeUInt32BE(crc32(frame.subarray(lengthBytes, end)), end)
  return frame
}

export type FramingError = {
  readonly type: 'empty' | 'magic' | 'cut' | 'length'
  /** The offset at which the data stops being valid. */
  readonly offset: number
}

/**
 * Yields the complete frames. Returns the reason for stopping early, or null if the data ends with a complete frame.
 */
export async function* readFrames(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  {
    magic = backupMagic,
    bytesMax = frameBytesMax,
  }: { readonly magic?: Buffer; readonly bytesMax?: number } = {},
): AsyncGenerator<Frame, FramingError | null> {
  let rest: Buffer = Buffer.alloc(0)
  let offset = 0
  let hasReadMagic = false
  for await (const chunk of source) {
    rest =
      rest.length === 0
        ? Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength)
        : Buffer.concat([rest, chunk])
    if (!hasReadMagic) {
      if (rest.length < magic.length) continue
      if (!rest.subarray(0, magic.length).equals(magic)) return { type: 'magic', offset: 0 }
      rest = rest.subarray(magic.length)
      offset = magic.length
      hasReadMagic = true
    }
    while (rest.length >= lengthBytes) {
      const length = rest.readUInt32BE(0)
      if (length < 1 || length > bytesMax) return { type: 'length', offset }
      const size = lengthBytes + length + checksumBytes
      if (rest.length < size) break
      yield toFrame(rest.subarray(0, size), offset)
      rest = rest.subarray(size)
      offset += size
    }
  }
  if (!hasReadMagic) return { type: rest.length === 0 ? 'empty' : 'magic', offset: 0 }
  return rest.length === 0 ? null : { type: 'cut', offset }
}

function toFrame(bytes: Buffer, offset: number): Frame {
  const end = bytes.length - checksumBytes
  const number = bytes[lengthBytes]
  const kind = (Object.keys(frameKinds) as FrameKind[]).find(name => frameKinds[name] === number) ?? null
  const isChecksumValid = crc32(bytes.subarray(lengthBytes, end)) === bytes.readUInt32BE(end)
  return { kind, body: bytes.subarray(lengthBytes + 1, end), offset, bytes, isChecksumValid }
}
