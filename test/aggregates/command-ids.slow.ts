// What was added is found; what was not is hardly ever found.
import t from 'tap'
import { IdFilter } from '../../src/aggregates/command-ids.ts'

const idOf = (number: number): string => `0192f0c1-7b7e-7c4c-9d5e-${String(number).padStart(12, '0')}`
const numbers = (count: number, from = 0): number[] => Array.from({ length: count }, (_, n) => from + n)

t.test('every id that was added may be held, and of ten thousand others none', async t => {
  for (const count of [1, 64, 65, 20_000]) {
    const filter = new IdFilter()
    for (const number of numbers(count)) filter.add(idOf(number))
    const missing = numbers(count).filter(number => !filter.mayHold(idOf(number)))
    t.same(missing, [], `${count} ids`)
    const wrong = numbers(10_000, count).filter(number => filter.mayHold(idOf(number)))
    t.equal(wrong.length, 0, `with ${count} ids ${wrong.length} of 10,000 others seem to be held`)
    t.ok(filter.bytes <= Math.max(256, 11 * count), `${count} ids take ${filter.bytes} bytes`)
  }
})

t.test('an empty one holds nothing and takes nothing', async t => {
  const filter = new IdFilter()
  t.notOk(filter.mayHold(idOf(1)))
  t.equal(filter.bytes, 0)
})

t.test('past its bound every id may be held, and it takes nothing', async t => {
  const filter = new IdFilter()
  let count = 0
  for (; count < 2_000_000 && !filter.mayHold('another'); count += 1) filter.add(idOf(count))
  t.ok(count > 1_000_000 && count < 2_000_000, `after ${count} ids`)
  t.ok(filter.mayHold(idOf(1)))
  t.equal(filter.bytes, 0)
})
