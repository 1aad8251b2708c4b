// Damage to encoded bytes. Random bytes rarely get past a decoder's first check, so most inputs are valid encodings with a few edits.
import * as fc from 'fast-check'

/** Replaces `remove` bytes at offset `at`. Offsets wrap around, so that every edit fits every input. */
interface Edit {
  readonly at: number
  readonly remove: number
  readonly insert: readonly number[] | { readonly flipBit: number } | { readonly copyFrom: number }
}

export type Damage = readonly Edit[]

const offset = fc.noBias(fc.nat(0xffff))
const byte = fc.nat(255)
/** Large numbers as varints and as 32-bit lengths, to provoke an allocation or a long loop. */
const hugeNumber = fc.constantFrom(
  [0xff, 0xff, 0xff, 0xff, 0x03],
  [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f],
  [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
  [0x7f, 0xff, 0xff, 0xff],
)

const edit: fc.Arbitrary<Edit> = fc.oneof(
  fc.record({ at: offset, remove: fc.constant(1), insert: fc.record({ flipBit: fc.nat(7) }) }),
  fc.record({ at: offset, remove: fc.constant(Number.POSITIVE_INFINITY), insert: fc.constant([]) }),
  fc.record({ at: offset, remove: fc.nat(8), insert: fc.array(byte, { maxLength: 8 }) }),
  fc.record({ at: offset, remove: fc.nat(4), insert: hugeNumber }),
  fc.record({ at: offset, remove: fc.nat(64), insert: fc.record({ copyFrom: offset }) }),
)

export const damage: fc.Arbitrary<Damage> = fc.array(edit, { minLength: 1, maxLength: 3 })

export const applyDamage = (bytes: Uint8Array, edits: Damage): Buffer =>
  edits.reduce<Buffer>(applyEdit, Buffer.from(bytes))

function applyEdit(bytes: Buffer, { at, remove, insert }: Edit): Buffer {
  const start = at % (bytes.length + 1)
  let inserted: Uint8Array
  if ('flipBit' in insert) inserted = Uint8Array.of((bytes[start] ?? 0) ^ (1 << insert.flipBit))
  else if ('copyFrom' in insert)
    inserted = bytes.subarray(insert.copyFrom % (bytes.length + 1)).subarray(0, 32)
  else inserted = Uint8Array.from(insert)
  return Buffer.concat([bytes.subarray(0, start), inserted, bytes.subarray(start + remove)])
}

/** Damaged encodings, and some random bytes. */
export const damaged = (encodings: fc.Arbitrary<Uint8Array>): fc.Arbitrary<Uint8Array> =>
  fc.oneof(
    { weight: 9, arbitrary: fc.tuple(encodings, damage).map(([bytes, edits]) => applyDamage(bytes, edits)) },
    { weight: 1, arbitrary: fc.uint8Array({ maxLength: 64 }) },
  )

/** Damage that keeps every frame or line valid: the part at `at` is lost, or another part is written before it or over it. */
export const misplacement = fc.record({
  type: fc.constantFrom('lose', 'repeat', 'overwrite'),
  at: fc.nat(50),
  from: fc.nat(50),
})

export function misplace<Part>(
  parts: readonly Part[],
  { type, at, from }: { readonly type: string; readonly at: number; readonly from: number },
): Part[] {
  const copy = type === 'lose' ? [] : parts.slice(from % parts.length).slice(0, 1)
  return parts.toSpliced(at % parts.length, type === 'repeat' ? 0 : 1, ...copy)
}

/** Splits bytes into chunks of the given sizes, as a stream might deliver them. The last chunk has the rest. */
export function inChunks(bytes: Uint8Array, sizes: readonly number[]): Uint8Array[] {
  let start = 0
  const chunks = sizes.map(size => {
    start += size
    return bytes.subarray(start - size, start)
  })
  return [...chunks, bytes.subarray(start)]
}

export const chunkSizes = fc.array(fc.oneof(fc.nat(5), fc.nat(300)), { maxLength: 20 })
