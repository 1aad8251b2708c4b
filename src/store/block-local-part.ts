// Computes the part of an offloaded block that stays local: the few events that a node needs even without the archive.
// They can be located without the other events. This module is pure.
import { deflateSync, inflateSync } from 'node:zlib'
import { isSystemType, processPrefix } from '../core/aggregate/system-types.ts'
import { cutsAggregate } from '../core/history/event-order.ts'
import { type Block, type CommandLine, eventsAt } from './block.ts'
import { readStamps, stampsLines } from './block-stamps.ts'

/**
 * Checkpoints of handlers and consumers, unique values and outcomes stay local. Process manager steps and cuts do not,
 * because they grow with the history.
 */
export const staysLocal = (aggregateType: string): boolean =>
  isSystemType(aggregateType) &&
  !aggregateType.startsWith(processPrefix) &&
  aggregateType !== cutsAggregate.type

/**
 * Returns the block with 0 in place of each offloaded line, or null if every line stays. `openBlock` can read the
 * result, except through `entries`. Throws an Error if the text is incomplete.
 */
export function localPartOf(block: Block): Block | null {
  const bytes = inflateSync(block.text, { maxOutputLength: Math.max(block.textBytes, 1) })
  if (bytes.length !== block.textBytes)
    throw new Error(`its text has ${bytes.length} bytes, not ${block.textBytes}`)
  const data = bytes.subarray(block.linesBytes)
  const kept: Buffer[] = []
  let keptBytes = 0
  let hasOffloaded = false
  const linesText = bytes.toString('utf8', 0, block.linesBytes)
  const stampAt = readStamps(linesText)
  const all = JSON.parse(linesText) as unknown[]
  if (stampAt !== undefined) all.pop()
  const lines = all.map(line => {
    if (!Array.isArray(line)) return line
    const [type] = line as unknown as CommandLine
    if (!staysLocal(type)) {
      hasOffloaded = true
      return 0
    }
    const events = (line as unknown as CommandLine).slice(eventsAt) as [string, number, number, number][]
    return [
      ...line.slice(0, eventsAt),
      ...events.map(([event, version, at, length]) => {
        const offset = keptBytes
        kept.push(data.subarray(at, at + length))
        keptBytes += length
        return [event, version, offset, length]
      }),
    ]
  })
  if (!hasOffloaded) return null
  const stamps = lines.map((line, position) =>
    Array.isArray(line) ? { timeMs: line[4], stamp: stampAt?.(position, line[4]) } : undefined,
  )
  const texts = [...lines.map(line => JSON.stringify(line)), ...stampsLines(stamps)]
  const beginning = Buffer.from(`[\n${texts.join(',\n')}]`)
  const text = Buffer.concat([beginning, ...kept])
  return { ...block, textBytes: text.length, linesBytes: beginning.length, text: deflateSync(text) }
}
