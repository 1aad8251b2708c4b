// Records at and beyond every bound of the stores, for the claim that whatever `encodeCommand` accepts can be stored.
import { createHash } from 'node:crypto'
import * as fc from 'fast-check'
import { hasCode } from '../../src/core/errors.ts'
import type { CommandRecord } from '../../src/core/events/record.ts'
import { encodeCommand } from '../../src/store/encode-command.ts'
import { jsonText, name } from './values.ts'

const mostly = <Value>(usual: fc.Arbitrary<Value>, ...extreme: Value[]) =>
  fc.oneof({ weight: 8, arbitrary: usual }, { weight: 1, arbitrary: fc.constantFrom(...extreme) })

/** PostgreSQL compresses the keys of an index, so a long key must not repeat itself. */
const noise = (length: number): string =>
  createHash('shake256', { outputLength: length }).digest('base64').slice(0, length)

const text = mostly(name, '', 'a\u0000b', '\ud800', '\ufeffa', noise(2580), noise(3000))
const number = mostly(
  fc.integer({ min: 1, max: 300 }),
  -1,
  0,
  2 ** 31,
  2 ** 53 - 2,
  2 ** 53,
  2 ** 64,
  Number.NaN,
)

export const extremeRecord: fc.Arbitrary<CommandRecord> = fc
  .record({
    aggregate: fc.record({ type: text, id: text }),
    commandId: text,
    firstSequence: number,
    timeMs: number,
    stamp: number,
    metadata: mostly(fc.constant('{}'), '{"a":"\ud800"}', JSON.stringify({ a: 'b'.repeat(100_000) })),
    event: fc.record({
      type: text,
      version: fc.oneof(number, mostly(number, 1.5)),
      data: mostly(jsonText, '"\ud800"'),
    }),
    count: fc.constantFrom(0, 1, 1, 2, 3, 4, 1000, 1001, 1025),
  })
  .map(({ event, count, ...rest }) => ({ ...rest, events: Array.from({ length: count }, () => event) }))

/** Discards the case if the record is refused. */
export function acceptedPayload(record: CommandRecord): Uint8Array {
  try {
    return encodeCommand([record], 'Test')[0]
  } catch (error) {
    fc.pre(!hasCode(error, 'INVALID_ARGUMENT', 'MESSAGE_TOO_LARGE'))
    throw error
  }
}
