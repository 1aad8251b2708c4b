import t from 'tap'
import { type Entry, genesisHash } from '../../src/raft/entry.ts'
import { type Block, checkBlock, encodeBlock, openBlock, termIn } from '../../src/store/block.ts'
import { hashEntry } from '../../src/store/hash-entry.ts'
import { decodeRecord, encodeRecord } from '../../src/store/record-codec.ts'
import { type Chain, createChain } from './entries.ts'

const first = { previousHash: genesisHash, hashEntry }

const faultIn = (block: Block, was: Parameters<typeof checkBlock>[1]): number | null =>
  checkBlock(block, was).fault

function blockOf(entries: readonly Entry[], charactersMin = 1): Block {
  const block = encodeBlock(entries, charactersMin)
  if (block === null) throw new Error('these entries fill no block')
  return block
}

/** One of each kind that the log of a partition can hold. */
function fill(chain: Chain): void {
  chain.noop()
  chain.config(['peer-b/s', 'peer-a/s'])
  chain.command('a', { events: 3 })
  chain.term = 4
  chain.command('unicode "äöü" 漢字 😀\u2028\u0000', {
    data: '"\ufeff\n,\n\\"]"',
    metadata: '{"trace":"漢"}',
  })
  chain.command('a', { type: 'Renamed', version: 3 })
  const { aggregate, ...rest } = decodeRecord(chain.command('group').payload)
  chain.cut(6)
  chain.append('command', encodeRecord({ aggregate, ...rest }, { isWithNext: true }))
  chain.term = 5
  chain.command('b')
  const known = decodeRecord(chain.command('newer').payload)
  chain.cut(8)
  // Field 100, of a newer version.
  chain.append('command', Uint8Array.of(...encodeRecord(known), 0xa2, 0x06, 3, 1, 2, 3))
}

t.test('a block gives back each entry as it was, and events like the log', t => {
  const chain = createChain()
  fill(chain)
  const text = 850
  const block = blockOf(chain.entries, text)
  t.equal(block.lastIndex, 8)
  t.strictSame(openBlock(block).entries(genesisHash, hashEntry), chain.entries)
  t.equal(faultIn(block, { ...first, entries: chain.entries }), null)
  t.strictSame(
    chain.entries.map(({ index }) => termIn(block, index)),
    [1, 1, 1, 4, 4, 4, 5, 5],
  )
  const everything = { partition: 7, afterIndex: 0, throughIndex: 99 }
  const events = openBlock(block).events(everything)
  t.strictSame(
    events.map(({ index, offset }) => `${index}.${offset}`),
    ['3.0', '3.1', '3.2', '4.0', '5.0', '6.0', '7.0', '8.0'],
  )
  t.strictSame(openBlock(block).events({ ...everything, afterIndex: 3, throughIndex: 5 }), events.slice(3, 5))
  for (const { aggregateId: id } of events) {
    t.strictSame(
      openBlock(block).eventsOf({ type: 'bank_account', id }, 7),
      events.filter(event => event.aggregateId === id).map(({ isWithNext: _, ...event }) => event),
    )
  }
  t.strictSame(openBlock(block).eventsOf({ type: 'bank_account', id: 'nobody' }, 7), [])
  t.end()
})

t.test('a block ends when it is full, and never between entries that belong together', t => {
  const chain = createChain()
  fill(chain)
  const ends: number[] = []
  for (let after = 0; after < chain.entries.length; after = ends.at(-1) ?? 99)
    ends.push(blockOf(chain.entries.slice(after)).lastIndex)
  t.strictSame(ends, [1, 2, 3, 4, 5, 7, 8], 'the sixth is one with the seventh')
  t.equal(encodeBlock(chain.entries, 100_000), null)
  t.equal(encodeBlock(chain.entries.slice(5, 6), 1), null, 'nor when the other one is not there yet')
  t.equal(encodeBlock([], 1), null)
  t.end()
})

t.test('a block that holds something else than the log is found out, with the index', t => {
  const chain = createChain()
  for (let number = 0; number < 9; number += 1) chain.command(`account-${number % 3}`, { events: 2 })
  const { entries } = chain
  const fault = (changed: readonly Entry[]): number | null =>
    faultIn(blockOf(changed, 900), { ...first, entries })
  t.equal(fault(entries), null)
  const [one, two, three, four, ...rest] = entries
  if (one === undefined || two === undefined || three === undefined || four === undefined) throw new Error()
  t.equal(fault([one, two, four, three, ...rest]), 3, 'a wrong order')
  t.equal(fault([one, two, four, ...rest]), 1, 'a missing entry: whose place is empty is not said')
  t.equal(fault([one, two, { ...three, term: 2 }, four, ...rest]), 3, 'another term')
  const record = decodeRecord(three.payload)
  const shortened = encodeRecord({ ...record, events: record.events.slice(0, 1) })
  t.equal(fault([one, two, { ...three, payload: shortened }, four, ...rest]), 3, 'a missing row')
  const damaged = [one, two, { ...three, hash: four.hash }, four, ...rest]
  t.equal(faultIn(blockOf(entries, 900), { ...first, entries: damaged }), 3, 'a wrong hash in the log')
  const beginning = { ...first, previousHash: one.hash }
  t.equal(faultIn(blockOf(entries, 900), { ...beginning, entries }), 1, 'another log before it')
  t.end()
})

t.test('a text that is cut, damaged or of another length is refused', t => {
  const chain = createChain()
  for (let number = 0; number < 9; number += 1) chain.command('a')
  const { entries } = chain
  const block = blockOf(entries, 900)
  const flipped = Uint8Array.from(block.text)
  flipped[20] = (flipped[20] ?? 0) ^ 1
  for (const damaged of [
    { ...block, text: block.text.subarray(0, -9) },
    { ...block, text: flipped },
    { ...block, textBytes: block.textBytes + 1 },
    { ...block, textBytes: block.textBytes - 1 },
    { ...block, lastIndex: block.lastIndex + 1 },
  ]) {
    t.throws(() => openBlock(damaged).entries(genesisHash, hashEntry))
    const one = { type: 'bank_account', id: 'a' }
    if (damaged.lastIndex === block.lastIndex) t.throws(() => openBlock(damaged).eventsOf(one, 1))
    t.equal(faultIn(damaged, { ...first, entries }), 1)
  }
  t.end()
})
