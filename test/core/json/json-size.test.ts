// The size of a value is bounded from below without encoding it.
import t from 'tap'
import { toJsonCommand } from '../../../src/core/aggregate/command.ts'
import { upcastEvent } from '../../../src/core/events/upcast.ts'
import { checkEncodable, leastJsonBytes, sizeAbove } from '../../../src/core/json/json-size.ts'

const megabyte = 'x'.repeat(2 ** 20)

t.test('the count never exceeds the real size', async t => {
  const values = [
    0,
    '',
    'é\n',
    [[], {}, undefined, null, () => {}],
    { aLongKey: undefined, method() {}, date: new Date(0) },
    { hidden: megabyte, toJSON: () => 1 },
    { bytes: new Uint8Array(10), buffer: Buffer.alloc(10) },
  ]
  for (const value of values) {
    const bytes = leastJsonBytes(value, Number.POSITIVE_INFINITY)
    t.ok(bytes > 0 && bytes <= Buffer.byteLength(JSON.stringify(value)), JSON.stringify(value))
  }
})

t.test('shared parts count each time, and the count stops at the limit', async t => {
  let doubled: unknown = []
  for (let level = 0; level < 60; level += 1) doubled = [doubled, doubled]
  t.equal(leastJsonBytes(doubled, 1000), 1001)
  t.equal(leastJsonBytes(new Array(2 ** 32 - 1), 1000), 1001)
  t.ok(leastJsonBytes({ toJSON: () => Array(1000).fill({ megabyte }) }, 5e6) > 5e6)
})

t.test('a value that cannot be encoded is left to the encoder, which names the cause', async t => {
  for (const text of ['', megabyte]) {
    const parent = { text, children: [] }
    parent.children.push({ parent }, { parent })
    t.doesNotThrow(() => checkEncodable('it has', parent, 10))
    t.throws(() => sizeAbove({ parent: text === '' ? parent : 1n }, 10), TypeError)
  }
})

t.test('a size is exact unless encoding would be unsafe', async t => {
  t.equal(sizeAbove(['éé'], 8), undefined)
  t.equal(sizeAbove(['éé'], 7), '8 bytes')
  t.equal(sizeAbove(Array(1000).fill(megabyte), 7), 'more than 4194304 bytes')
})

t.test('the commands of routes and clients are added up before they are encoded', async t => {
  t.throws(() => toJsonCommand({ type: 'Send', data: Array(1000).fill(megabyte) }), {
    code: 'MESSAGE_TOO_LARGE',
    message: /^command Send has more than 4194304 bytes/,
  })
})

t.test('the parts of a split event may repeat its data, within a limit', async t => {
  const split = ({ count }) => Array(count).fill({ type: 'Line', data: { megabyte } })
  const aggregate = { type: 'order', upcast: { Placed: { into: ['Line'], split } } }
  const partsOf = (count: number) => upcastEvent(aggregate, { type: 'Placed', version: 1, data: { count } })
  t.equal(partsOf(10).length, 10)
  t.throws(() => void partsOf(100), {
    code: 'AGGREGATE_FAILED',
    message: /split of v1 returned too much data/,
  })
})
