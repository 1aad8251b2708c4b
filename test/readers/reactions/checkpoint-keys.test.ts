// The keys of checkpoint positions are a stored format: every form is pinned here, and no key changes in a round trip.
import { deepStrictEqual } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import {
  type CheckpointKey,
  entriesOfType,
  formatCheckpointKey,
  parseCheckpointKey,
  readerOfKey,
} from '../../../src/readers/reactions/checkpoint/checkpoint-keys.ts'
import { seed } from '../../support/seed.ts'

const mail = 'handler/mail'

const stored: Readonly<Record<string, CheckpointKey>> = {
  'handler/mail': { type: 'handler', name: 'mail', version: 1 },
  'handler/mail@12': { type: 'handler', name: 'mail', version: 12 },
  'process/pay/in': { type: 'process', name: 'pay', part: 'in' },
  'process/pay/timers': { type: 'process', name: 'pay', part: 'timers' },
  'process/pay/out': { type: 'process', name: 'pay', part: 'out' },
  'process/pay/unlisted': { type: 'process', name: 'pay', part: 'unlisted' },
  'done/handler/mail@2': { type: 'marks', reaction: 'handler/mail@2' },
  'pause/mail/state': { type: 'pause', name: 'mail', part: 'state' },
  'pause/mail/process': { type: 'pause', name: 'mail', part: 'process' },
  'pause/mail/restore': { type: 'pause', name: 'mail', part: 'restore' },
  'consumer/crm/3': { type: 'consumer', name: 'crm', generation: 3 },
  'consumer/crm/3/7': { type: 'consumer', name: 'crm', generation: 3, partition: 7 },
  'formerly/handler/post/mail': { type: 'rename', kind: 'handler', name: 'post', formerly: 'mail' },
  'formerly/process/bill/pay': { type: 'rename', kind: 'process', name: 'bill', formerly: 'pay' },
  'instead/handler/sms#handler/mail': {
    type: 'stand-in',
    by: 'sms',
    of: { type: 'handler', name: 'mail', version: 1 },
  },
  'instead/handler/sms#handler/mail@2': {
    type: 'stand-in',
    by: 'sms',
    of: { type: 'handler', name: 'mail', version: 2 },
  },
  'reads/handler/mail#1#[null,null]': { type: 'reading', reaction: mail, number: 1, filter: {} },
  'reads/handler/mail@2#2#[["order"],[]]': {
    type: 'reading',
    reaction: 'handler/mail@2',
    number: 2,
    filter: { aggregateTypes: ['order'], eventTypes: [] },
  },
  'reads/process/pay/in#21#[null,["A#1","B/2"]]': {
    type: 'reading',
    reaction: 'process/pay/in',
    number: 21,
    filter: { eventTypes: ['A#1', 'B/2'] },
  },
  'filled/handler/mail#true': { type: 'backfill', reaction: mail, backfill: true },
  'filled/process/pay/in#["Paid","Sent"]': {
    type: 'backfill',
    reaction: 'process/pay/in',
    backfill: ['Paid', 'Sent'],
  },
}

t.test('every stored form is parsed and formatted exactly', async t => {
  for (const [text, key] of Object.entries(stored)) {
    t.equal(formatCheckpointKey(key), text)
    t.strictSame(parseCheckpointKey(text), key, text)
  }
})

t.test('the order of types in a definition does not change the key', async t => {
  const filter = { aggregateTypes: ['b', 'a'], eventTypes: ['D', 'C'] }
  t.equal(
    formatCheckpointKey({ type: 'reading', reaction: mail, number: 1, filter }),
    'reads/handler/mail#1#[["a","b"],["C","D"]]',
  )
  t.equal(
    formatCheckpointKey({ type: 'backfill', reaction: mail, backfill: ['D', 'C'] }),
    'filled/handler/mail#["C","D"]',
  )
})

t.test('a key of another release is unknown, even if it resembles a known one', async t => {
  for (const text of [
    '',
    'paused/handler/mail',
    'handler/mail@1',
    'handler/mail@02',
    'handler/mail/shard',
    'process/pay/retries',
    'process/pay',
    'process/pay/undefined',
    'pause/mail/until',
    'filled/handler/mail#[1]',
    'consumer/crm/next',
    'formerly/consumer/a/b',
    'instead/handler/sms#process/pay/in',
    'reads/handler/mail#1#[null,null,["tenant"]]',
    'reads/handler/mail#1#[1,null]',
    'reads/handler/mail#1#[',
    'filled/handler/mail#false',
  ])
    t.strictSame(parseCheckpointKey(text), { type: 'unknown', text }, text)
})

t.test('entries are selected by the type of their key', async t => {
  const positions = { 'handler/mail@12': 4, 'handler/mail/shard': 5, 'reads/handler/mail#1#[null,null]': 6 }
  t.strictSame(entriesOfType(positions, 'handler'), [[stored['handler/mail@12'], 4]])
  t.strictSame(entriesOfType(positions, 'consumer'), [])
})

t.test('the key of a position names its reader', async t => {
  t.strictSame(['handler/mail@12', 'process/pay/out', 'consumer/crm/3/7', 'other'].map(readerOfKey), [
    { kind: 'handler', name: 'mail' },
    { kind: 'process', name: 'pay' },
    { kind: 'consumer', name: 'crm' },
    { kind: 'reader', name: 'other' },
  ])
})

const name = fc.stringMatching(/^[a-z0-9][a-z0-9_-]{0,20}$/)
const count = fc.oneof(fc.constant(1), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }))
const types = fc
  .array(fc.string({ unit: fc.constantFrom(...'aB#/@"\\[],\n\u2028é') }), { maxLength: 3 })
  .map(all => all.toSorted())
const handler = fc.record({ type: fc.constant('handler'), name, version: count })
const process = fc.record({
  type: fc.constant('process'),
  name,
  part: fc.constantFrom('in', 'timers', 'out', 'unlisted'),
})
const reaction = fc.oneof(handler, process).map(formatCheckpointKey)
const filter = fc.record({ aggregateTypes: types, eventTypes: types }, { requiredKeys: [] })
const anyKey: fc.Arbitrary<CheckpointKey> = fc.oneof(
  handler,
  process,
  fc.record(
    { type: fc.constant('consumer'), name, generation: count, partition: count },
    { requiredKeys: ['type', 'name', 'generation'] },
  ),
  fc.record({
    type: fc.constant('rename'),
    kind: fc.constantFrom('handler', 'process'),
    name,
    formerly: name,
  }),
  fc.record({ type: fc.constant('stand-in'), by: name, of: handler }),
  fc.record({ type: fc.constant('reading'), reaction, number: count, filter }),
  fc.record({ type: fc.constant('backfill'), reaction, backfill: fc.oneof(fc.constant(true), types) }),
)

t.test('parsing a formatted key returns the key', async t => {
  const survives = (key: CheckpointKey): void =>
    deepStrictEqual(parseCheckpointKey(formatCheckpointKey(key)), structuredClone(key))
  await t.resolves(fc.assert(fc.property(anyKey, survives), { seed, numRuns: 500 }))
})

t.test('formatting a parsed string returns the string, whether or not the key is known', async t => {
  const damaged = fc
    .tuple(anyKey.map(formatCheckpointKey), fc.nat(), fc.nat(2), fc.constantFrom('', ...'0/@#," x'))
    .map(([text, at, removed, added]) => [...text].toSpliced(at % (text.length + 1), removed, added).join(''))
  const survives = (text: string): boolean => formatCheckpointKey(parseCheckpointKey(text)) === text
  await t.resolves(fc.assert(fc.property(fc.oneof(damaged, fc.string()), survives), { seed, numRuns: 1000 }))
})
