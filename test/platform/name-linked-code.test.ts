// Snapshots of aggregates whose rules lie partly elsewhere in the project: made by other rules they are not used, and those of earlier releases stay good.
import t from 'tap'
import type { AggregateBinding } from '../../src/aggregates/aggregate-host.ts'
import { nameLinkedCode } from '../../src/aggregates/name-linked-code.ts'
import type { StoreBatch } from '../../src/store/store.ts'

const createStore = () => {
  const rows = new Map<string, string>()
  return {
    settings: () => rows,
    async write({ settings }: StoreBatch) {
      for (const [name, value] of Object.entries(settings)) rows.set(name, value ?? '')
    },
  }
}
type Store = ReturnType<typeof createStore>

/** The name that the code of this file with these rules gets. */
async function nameOf(store: Store, file: string, rules: string, options = {}): Promise<string | undefined> {
  const binding = { definitionId: `file:${file}` } as AggregateBinding
  const bindings = new Map([['card', binding]])
  const linked = new Map([['card', { contentHash: file, linkedHash: rules }]])
  await nameLinkedCode({ bindings, linked }, store, options)
  return bindings.get('card')?.definitionId
}

t.test('the name changes with the rules, and not with the release', async t => {
  const store = createStore()
  t.equal(await nameOf(store, 'a', '1'), 'file:a', 'as earlier releases name it')
  t.equal(await nameOf(store, 'a', '1'), 'file:a', 'after a restart')
  t.equal(await nameOf(store, 'a', '2'), 'file:a+2', 'the rules have changed')
  t.equal(await nameOf(store, 'b', '1'), 'file:b+1')
  t.equal(await nameOf(store, 'a', '1'), 'file:a')
})

t.test('a new node on a shared store takes no snapshots of rules that it does not know', async t => {
  const store = createStore()
  t.equal(await nameOf(store, 'a', '1', { hasOlder: false }), 'file:a+1')
  t.equal(await nameOf(store, 'a', '1'), 'file:a+1')
})

t.test('what is only read is not written', async t => {
  const { settings } = createStore()
  const binding = { definitionId: 'file:a' } as AggregateBinding
  const linked = new Map([['card', { contentHash: 'a', linkedHash: '1' }]])
  await nameLinkedCode({ bindings: new Map([['card', binding]]), linked }, { settings })
  t.equal(settings().size, 0)
})
