// Recovers what is intact in a damaged object, so that a repair keeps its restore points.
import { readFrames } from '../../backup/index.ts'
import type { Span } from '../format/archive-names.ts'
import { ignoreDamage } from '../format/archive-series.ts'
import { decodeObject, encodeObject, type Increment } from '../format/increment.ts'

/**
 * Returns the increments before the first damaged header: a header records only what changed, so the later ones cannot be interpreted. An
 * increment whose entries are damaged is returned without them.
 */
export async function salvageObject(bytes: Buffer, span: Span): Promise<readonly Increment[]> {
  const magic = encodeObject([])
  const kept: Buffer[] = [magic]
  let expected = span.first
  let isAfterHeader = false
  const frames = readFrames([magic, bytes.subarray(magic.length)], { magic, bytesMax: bytes.length })
  for await (const frame of frames) {
    const isHeader = frame.isChecksumValid && frame.kind === 'header'
    if (isHeader) {
      const { number } = JSON.parse(frame.body.toString('utf8')) as { readonly number: number }
      if (number !== expected || number > span.last) break
      expected += 1
    } else if (!isAfterHeader) break
    if (frame.isChecksumValid) kept.push(frame.bytes)
    isAfterHeader = isHeader
  }
  const decoding = decodeObject(Buffer.concat(kept), 'salvaged object', { span, isBeginning: true })
  return (await decoding.catch(ignoreDamage)) ?? []
}
