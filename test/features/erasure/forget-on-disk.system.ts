// Three nodes with real files: personal data is never on disk in the clear, and `forget` removes the bytes of the keys from every file.
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { eventually } from '../../support/eventually.ts'
import { filesWith, type Keeper, keysIn, startKeepers, tell } from './customers.ts'

/** The keys of a subject, when all nodes have them. */
async function keysOf(keepers: readonly Keeper[], reference: string): Promise<readonly Buffer[]> {
  const known = (): readonly string[] =>
    keepers.map(({ directory }) =>
      keysIn(directory, reference)
        .own.map(key => key.toString('hex'))
        .sort()
        .join(),
    )
  await eventually(
    () => known().every(keys => keys !== '' && keys === known()[0]),
    'all nodes have the same keys',
  )
  return keysIn(keepers[0]?.directory ?? '', reference).own
}

/** Of the snapshots of all nodes: as text. */
const snapshotsOf = (keepers: readonly Keeper[]): readonly string[] =>
  keepers.flatMap(({ directory }) => {
    const database = new Database(join(directory, 'glyn.db'), { readonly: true })
    const states = database.prepare('select state from snapshots').pluck().all() as string[]
    database.close()
    return states
  })

t.test('no file has the data in the clear, and no file has the keys after forget', async t => {
  const keepers = await startKeepers(t, 3)
  const nodes = keepers.map(({ node }) => node)
  const [a, b, c] = nodes as [NodeApi, NodeApi, NodeApi]
  await tell(a, '1', 'Register', { name: 'Grace Secretname' }, 'first')
  await tell(b, '1', 'Visit', { page: 'plainpage' })
  await tell(c, '1', 'Move', { city: 'Secretcity' })
  await tell(a, '2', 'Register', { name: 'Other Keptname' })
  await tell(a, '1', 'Move', { city: 'Secretcity 2' })

  const { reference } = await a.forgetStatus('person-1', { timeoutMs: 60_000 })
  const keys = await keysOf(keepers, reference)
  // What was acknowledged rests on a majority, and on the third a moment later.
  await eventually(
    () => keepers.every(({ directory }) => filesWith(directory, 'plainpage').length > 0),
    'what is about nobody rests everywhere as it is',
  )
  await eventually(
    () => keepers.every(({ directory }) => keysIn(directory, reference).others > 0),
    'all nodes have the key of the other subject',
  )
  await eventually(() => snapshotsOf(keepers).length > 0, 'there is a snapshot')
  for (const { directory } of keepers) {
    t.same(filesWith(directory, 'Secret'), [], 'not on the disk, neither in events nor in snapshots')
    t.same(filesWith(directory, 'Keptname'), [])
    t.same(filesWith(directory, 'person-1'), [], 'nor the name of the subject')
    for (const key of keys) t.same(filesWith(directory, key), ['keys.bin'])
  }
  const snapshots = snapshotsOf(keepers)
  t.ok(snapshots.length > 0 && snapshots.every(state => state.startsWith('{"$encrypted":')), 'sealed states')

  const report = await b.forget('person-1', { timeoutMs: 60_000 })
  t.match(report, { complete: true, subject: 'person-1' })
  for (const { directory } of keepers) {
    const left = keysIn(directory, reference)
    t.same(left.own, [])
    t.ok(left.others > 0, 'the other subject has its key')
    for (const key of keys) t.same(filesWith(directory, key), [], 'the bytes are in no file')
  }
})

t.test('a node that was down erases the keys from its files before it is ready', async t => {
  const keepers = await startKeepers(t, 3)
  const [first, , last] = keepers
  if (first === undefined || last === undefined) throw new Error('three nodes')
  await tell(first.node, '1', 'Register', { name: 'Grace' })
  await tell(first.node, '2', 'Register', { name: 'Ada' })
  const { reference } = await first.node.forgetStatus('person-1')
  const keys = await keysOf(keepers, reference)
  await last.close()
  const report = await first.node.forget('person-1', { timeoutMs: 3000 })
  t.equal(report.complete, false)
  t.equal(keysIn(last.directory, reference).own.length, keys.length, 'it still has them')

  await last.reopen()
  t.same(keysIn(last.directory, reference).own, [], 'gone when it is ready')
  for (const key of keys) t.same(filesWith(last.directory, key), [])
})
