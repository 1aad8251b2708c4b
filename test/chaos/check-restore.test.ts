// The checks of restores and of removals find what they are for: each mistake is planted in a small run that is right.
import t from 'tap'
import { startingWith } from '../support/starting-with.ts'
import { pairCalls } from './calls.ts'
import { checkParcels } from './check-parcels.ts'
import { checkRestore, type Restored, type Told } from './check-restore.ts'
import type { ParcelEvent, ParcelsOfNode } from './dump.ts'
import type { ParcelCall } from './parcels.ts'
import { createSmallRun } from './small-history.ts'

const { lines, dump } = createSmallRun()
const events = dump.nodes[0]?.events ?? []
const call = (id: string, op: ParcelCall['op'], invokedAt: number, end: ParcelCall['end']): ParcelCall => ({
  id,
  op,
  invokedAt,
  end,
  endedAt: invokedAt + 10,
  node: 'n1',
  commandId: op === 'pack' || op === 'close' ? `${id}/${op}` : null,
})
const packed = (id: string): ParcelEvent => ({ id, sequence: 1, type: 'Packed', commandId: `${id}/pack` })
const removed = (id: string): ParcelEvent => ({ id, sequence: 2, type: 'glyn.Removed', commandId: 'x' })
const calls = [
  call('kept', 'pack', 100, { type: 'accepted', sequence: 1 }),
  call('gone', 'pack', 100, { type: 'accepted', sequence: 1 }),
  call('gone', 'delete', 900, { type: 'deleted' }),
]
const told: Told = {
  lines,
  calls: pairCalls(lines),
  truth: new Map([[1, events]]),
  deleted: new Set(['gone']),
  parcelCalls: Map.groupBy(calls, ({ id }) => id),
}
/** After c1 was acknowledged, and before c2 was sent. */
const right: Restored = {
  madeAt: 'then',
  atMs: 440,
  beforeMs: 420,
  isPartial: false,
  mayLackEnded: false,
  events: events.slice(0, 3),
  parcels: [packed('kept'), removed('gone')],
  balances: { 'acc-0': [10, 10] },
}

t.test('a restore that is not as it was then is found', async t => {
  t.strictSame(checkRestore(right, told), [])
  const wrongs: readonly (readonly [Partial<Restored>, RegExp])[] = [
    [{ events: events.slice(0, 2), balances: null }, /acc-0 ends at 1, and a client was told of 2/],
    [{ events: events.slice(0, 4), balances: null }, /it has c2 .* which nobody had sent by then/],
    [{ events: right.events.slice(1) }, /partition 1 has open-1 .* where the cluster has open-0/],
    [{ events: right.events.map(event => ({ ...event, amount: 3 })) }, /where the cluster has/],
    [{ balances: { 'acc-0': [10, 0] } }, /the restored node says 10 and 0/],
    [{ parcels: [packed('kept'), packed('gone')] }, /gone has 1 Packed, though it was deleted/],
    [{ parcels: [] }, /kept has nothing, and kept\/pack was acknowledged/],
    [{ parcels: [removed('kept')] }, /kept has 2 glyn.Removed before its time/],
  ]
  for (const [wrong, text] of wrongs)
    t.match(checkRestore({ ...right, ...wrong }, told), [{ text }], String(text))
})

t.test('what is removed without a reason, or comes back, is found', async t => {
  const feed = [packed('kept'), removed('gone')]
  const node: ParcelsOfNode = {
    node: 'n1',
    feed,
    disk: feed,
    rows: { kept: 1 },
    rebuiltRows: { kept: 1 },
    tally: null,
  }
  t.strictSame(checkParcels(calls, [node]), [])
  const seen = (sequences: readonly number[], id: string) => [
    ...calls,
    call(id, 'look', 950, { type: 'seen', sequences }),
  ]
  const wrongs: readonly (readonly [readonly ParcelCall[], Partial<ParcelsOfNode>, RegExp])[] = [
    [calls.slice(0, 2), {}, /gone is removed, and nobody has closed or deleted it/],
    [calls, { feed: [packed('kept'), packed('gone')] }, /gone is to be gone/],
    [calls, { feed: [removed('gone')] }, /kept has nothing, and kept\/pack was acknowledged/],
    [calls, { disk: [packed('gone'), ...feed] }, /the disk of n1 has 1 Packed, 2 glyn.Removed/],
    [calls, { rebuiltRows: { kept: 1, gone: 1 } }, /the rebuilt query parcels of n1 counts 1/],
    [calls, { tally: [] }, /the query tally of n1 saw \[\]/],
    [seen([1], 'gone'), {}, /gone was gone at 910 ms, and showed the events \[1\]/],
    [seen([], 'kept'), {}, /showed the events \[\] .* after 1 was acknowledged/],
    [
      [
        ...calls,
        call('kept', 'close', 200, { type: 'unknown', code: '' }),
        call('kept', 'pack', 300, { type: 'gone', code: '' }),
      ],
      {},
      /before its time/,
    ],
  ]
  for (const [made, wrong, text] of wrongs)
    t.match(checkParcels(made, [{ ...node, ...wrong }]), startingWith({ text }), String(text))
})
