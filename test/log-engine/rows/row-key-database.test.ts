// The KeyDatabase on a Store: the conformance suite, the cost in calls, races and restores.
import t from 'tap'
import { createRowKeyDatabase } from '../../../src/features/erasure/index.ts'
import { keyOf, subjectOf, testKeyDatabase } from '../../features/erasure/key-database-conformance.ts'
import { createWatchedStore } from './watched-store.ts'

t.test('it conforms', async t => {
  const stores = new Map<string, ReturnType<typeof createWatchedStore>>()
  await testKeyDatabase(t, async name => {
    if (!stores.has(name)) stores.set(name, createWatchedStore())
    return createRowKeyDatabase(stores.get(name).connect())
  })
})

async function created() {
  const watched = createWatchedStore()
  const open = (replaced = {}) => {
    const database = createRowKeyDatabase(watched.connect(replaced))
    return {
      ...database,
      add: (...keys) => database.join('ours', { keys, forgotten: [] }),
      forget: (name: string) => database.join('ours', { keys: [], forgotten: [subjectOf(name)] }),
      poll: (after = 0) => database.changes('ours', { after, limit: 2000 }),
    }
  }
  await open().create({ id: 'keys', clusterId: 'ours' })
  return { ...watched, open, keys: open() }
}

const many = (count: number, name?: string) =>
  Array.from({ length: count }, (_, at) => keyOf(name ?? `person-${at}`, `${at}`))

t.test('keys are looked up in batches, and a few among many need few rows', async t => {
  const { keys, cost } = await created()
  const all = many(1200).sort((one, other) => (one.id < other.id ? -1 : 1))
  for (const what of ['new', 'known']) {
    const { reads } = await cost(() => keys.add(...all))
    t.ok(reads <= 20, `1,200 ${what} keys took ${reads} reads`)
  }
  const few = await cost(async () =>
    t.equal((await keys.add(all[3], all[600], all[1199], keyOf('new'))).added, 1),
  )
  t.ok(few.rows < 150, `${few.rows} rows`)
  const page = await keys.poll()
  t.hasStrict(page, { revision: 500, hasMore: true })
  t.hasStrict(await cost(() => keys.poll(1201)), { reads: 2, writes: 1 }, 'an idle poll')
})

t.test('an erasure of many keys is recorded only with the last of them, and leaves no bytes', async t => {
  const { keys, open, store, all, changedByRepeats } = await created()
  const bob = keyOf('bob')
  await keys.add(bob, ...many(700, 'ann'))
  let writes = 0
  const interrupted = open({
    write: changes => (++writes > 1 ? Promise.reject(new Error('lost')) : store.write(changes)),
  })
  await t.rejects(interrupted.forget('ann'), { code: 'UNAVAILABLE' })
  t.strictSame(await all('keys/forgotten/'), [])
  t.strictSame(await keys.forget('ann'), { forgotten: [subjectOf('ann')], added: 1 })
  t.strictSame(await changedByRepeats(), [])
  const live = (await all()).flatMap(({ value }) => JSON.parse(value).key?.key ?? [])
  t.strictSame(live, [Buffer.from(bob.key).toString('base64')])
})

t.test('an erasure reads only a page of the keys that are left, for each page that it destroys', async t => {
  const { keys, open, store, all } = await created()
  await keys.add(...many(5000, 'tenant'))
  let listed = 0
  async function read(range) {
    const rows = await store.read(range)
    if (range.from.startsWith('keys/of/')) listed += rows.length
    return rows
  }
  await open({ read }).forget('tenant')
  t.ok(listed <= 10_000, `${listed} rows`)
  t.strictSame(await all('keys/of/'), [])
})

t.test('a join that loses a race looks its keys up again only if the winner concerns them', async t => {
  const { keys, open, store } = await created()
  async function race(winner: () => Promise<unknown>, name: string) {
    let [lookups, hasRaced] = [0, false]
    const loser = open({
      read(range) {
        if (range.from.startsWith('keys/forgotten/')) lookups += 1
        return store.read(range)
      },
      async write(changes) {
        if (!hasRaced) await winner()
        hasRaced = true
        return store.write(changes)
      },
    })
    return { ...(await loser.add(keyOf(name))), lookups }
  }
  t.strictSame(await race(() => keys.add(keyOf('bob')), 'ann'), { forgotten: [], added: 1, lookups: 1 })
  t.strictSame(await race(() => keys.forget('eve'), 'eve'), {
    forgotten: [subjectOf('eve')],
    added: 1,
    lookups: 2,
  })
})

t.test('the epoch changes when the store has lost a revision that this node wrote', async t => {
  for (const others of [0, 1, 2]) {
    const { keys, open, backUp } = await created()
    await keys.add(keyOf('ann'))
    const { epoch } = await keys.poll()
    await open().add(keyOf('bob'))
    t.equal((await keys.poll()).epoch, epoch, "another node's key changes nothing")
    const restore = await backUp()
    await keys.add(keyOf('lost'))
    await restore()
    await open().add(...many(others))
    t.not((await keys.poll(2)).epoch, epoch, `with ${others} keys after the restore`)
  }
})
