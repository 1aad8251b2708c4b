// Which snapshots of a read model a member gives, and that a new node installs one whole or not at all.
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createSeedFetcher } from '../../../src/features/seeding/fetch-seed.ts'
import { type OfferNeeds, type SeedCalls, serveSeeds } from '../../../src/features/seeding/offer-seeds.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { openReadModel, type ReadModel } from '../../../src/readers/query/thread/read-model/read-model.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const identity = { name: 'q', version: 1, contentHash: 'code', linkedHash: '', selection: '[]', history: 'h' }
const head = 20_000

interface Changes {
  readonly clock?: OfferNeeds['clock']
  readonly onProgress?: () => void
  readonly member?: Partial<OfferNeeds>
  readonly model?: (model: ReadModel) => void
  readonly chunk?: (bytes: Uint8Array, offset: number, ended: AbortController) => Uint8Array
}

/** Returns the rows of the new node's read model, or why it got none. */
async function seed(t: Test, changes: Changes = {}): Promise<unknown> {
  const root = t.testdir({ a: {}, b: {} })
  const { model } = openReadModel(join(root, 'a/q.db'), identity)
  model.db.exec('create table rows as select 7 n, zeroblob(600000) filler')
  model.writeCheckpoint(1, head)
  if (changes.model === undefined) model.complete()
  else changes.model(model)
  const [closed, ended] = [new AbortController(), new AbortController()]
  const reasons: unknown[] = []
  const common = {
    clock: changes.clock ?? systemClock,
    log: { ...silentLog, info: (fields: { reasons?: unknown[] }) => reasons.push(...(fields.reasons ?? [])) },
    feed: { heads: () => new Map([[1, head]]), readableThrough: () => head, updateHead() {} },
    closed: closed.signal,
  }
  const served = serveSeeds({
    ...common,
    members: {
      method: (_name, _duringOutage, handle) => ({ on: async (_peer, input) => await handle(input, 'b') }),
    },
    store: { eventKinds: () => [] },
    keys: { isEmpty: () => true },
    upcaster: { isNeeded: false },
    isLocal: () => true,
    folder: join(root, 'a'),
    scratch: join(root, 'a/seeds'),
    ...changes.member,
  })
  const { chunk: change = bytes => bytes } = changes
  const on: SeedCalls['chunk']['on'] = async (peer, input, options) =>
    change(await served.chunk.on(peer, input, options), input.offset, ended)
  const state = () => ({
    nodes: new Map([['a', { peerId: 'a', name: 'a', state: 'active' }]]),
    queryPlacements: new Map([['q', { holders: ['a'] }]]),
  })
  const scratch = join(root, 'b/seeds')
  const fetcher = createSeedFetcher({ ...common, self: 'b', state, scratch }, { ...served, chunk: { on } })
  const path = join(root, 'b/q.db')
  t.equal(
    fetcher({ path, storedName: 'q', identity, isPlaced: true }),
    undefined,
    'a copy that it does not hold',
  )
  await fetcher({ path, storedName: 'q', identity })?.(ended.signal, changes.onProgress ?? (() => {}))
  t.equal(fetcher({ path, storedName: 'q', identity }), undefined, 'it is tried once')
  closed.abort()
  model.close()
  t.strictSame(existsSync(scratch) ? readdirSync(scratch) : [], [], 'no download is left')
  if (!existsSync(path)) return reasons.join()
  const copy = openReadModel(path, identity).model
  const found = [copy.db.prepare('select n from rows').pluck().get(), copy.positions.get(1), copy.mark]
  copy.close()
  return found
}

t.test('a complete read model arrives with its checkpoint', async t => {
  t.strictSame(await seed(t), [7, head, null])
})

t.test('a read model arrives although each chunk takes longer than a member keeps a snapshot', async t => {
  const manual = createManualClock()
  // Only the polls for the snapshot's thread run on real time.
  const clock = {
    ...systemClock,
    after: (ms, action) => (ms < 1000 ? systemClock : manual).after(ms, action),
  }
  const chunk = bytes => manual.advance(30_000).then(() => bytes)
  let steps = 0
  const onProgress = () => {
    steps += 1
  }
  t.strictSame(await seed(t, { clock, chunk, onProgress }), [7, head, null])
  t.equal(steps, 3, 'each chunk counts as progress')
})

const complete = (change: (model: ReadModel) => void) => (model: ReadModel) => {
  model.complete()
  change(model)
}
const refusals: readonly (readonly [why: string, changes: Changes])[] = [
  ['the history has erasable data', { member: { keys: { isEmpty: () => false } } }],
  ['events were removed', { member: { store: { eventKinds: () => [{ eventType: 'glyn.Removed' }] } } }],
  ['it does not store every partition', { member: { isLocal: () => false } }],
  ['its events are upcast', { member: { upcaster: { isNeeded: true } } }],
  ['its read model is not complete', { model() {} }],
  ['its read model lags', { model: complete(model => model.writeCheckpoint(1, head / 2)) }],
  [
    'it has another version',
    { model: complete(({ db }) => db.exec("update glyn_query set history = 'other'")) },
  ],
  [
    'its read model has parked entries',
    {
      model: complete(({ db }) =>
        db.exec("insert into glyn_parked values (1, 1, '', '', '', '', '', '', 1, '')"),
      ),
    },
  ],
  ['its snapshot arrived damaged', { chunk: (bytes, offset) => (offset > 0 ? bytes.with(9, 99) : bytes) }],
  ['its snapshot arrived damaged', { chunk: (bytes, offset) => (offset > 0 ? new Uint8Array() : bytes) }],
]
for (const [why, changes] of refusals)
  t.test(`nothing is installed if ${why}`, async t => {
    t.match(await seed(t, changes), `a: ${why}`)
  })

t.test('nothing is installed after the query has stopped', async t => {
  const chunk: Changes['chunk'] = (bytes, _offset, ended) => {
    ended.abort()
    return bytes
  }
  t.equal(await seed(t, { chunk }), '')
})
