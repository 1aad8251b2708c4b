// UUIDs (RFC 9562) from a seed. `node:crypto` accepts neither a source of randomness nor a time.
import type { Random } from '../../../core/clock.ts'

export const bytesOf = (random: Random, count: number): Uint8Array =>
  Uint8Array.from({ length: count }, () => Math.floor(256 * random()))

export function seededUuidV4(random: Random): string {
  const bytes = Buffer.from(bytesOf(random, 16))
  bytes.writeUInt8(0x40 | (bytes.readUInt8(6) & 0x0f), 6)
  bytes.writeUInt8(0x80 | (bytes.readUInt8(8) & 0x3f), 8)
  return textOf(bytes)
}

/** Recorded seeds depend on which random bits are used, because an id can choose a partition. */
export function seededUuidV7(random: Random, timeMs: number): string {
  const bytes = Buffer.from(bytesOf(random, 16))
  const bits = bytes.readUInt32BE(6) & 0x7fffffff
  bytes.writeUIntBE(Math.max(0, Math.floor(timeMs)), 0, 6)
  bytes.writeUInt16BE(0x7000 | (bits >> 20), 6)
  bytes.writeUIntBE(0x800000 | ((bits & 0xfffff) << 2) | (bytes.readUInt8(10) & 3), 8, 3)
  return textOf(bytes)
}

const textOf = (bytes: Buffer): string =>
  bytes.toString('hex').replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
