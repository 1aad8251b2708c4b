// `checkStore` accepts a correct store, and says what is wrong with a faulty one.
import t from 'tap'
import { sharedMemoryStore } from '../../src/index.ts'
import { checkStore } from '../../src/testing/index.ts'
import { faultyStores } from './faulty-stores.ts'

t.test('the store in memory passes, is closed, and keeps only the rows that it had', async t => {
  const memory = sharedMemoryStore()
  const own = [{ key: 'state/cluster', value: '{}' }]
  await memory.write(own)
  let closed = 0
  const names = await checkStore(() => ({ ...memory, close: async () => void closed++ }))
  t.strictSame([names.length, closed], [9, 2])
  t.strictSame(await memory.read({ from: '', to: '~', limit: 10 }), own)
})

for (const [mistake, [make, requirement, explanation]] of Object.entries(faultyStores))
  t.test(`it finds ${mistake}`, async t => {
    const memory = sharedMemoryStore()
    const { message } = await checkStore(() => ({ ...memory, ...make(memory) })).catch(error => error)
    const [, first] = String(message).split('✗ ')
    t.match(first, requirement, 'the first failure names the requirement')
    t.match(first, explanation, 'it says what is wrong')
  })

t.test('a store that hangs or throws, or an argument that is no function, is explained', async t => {
  const check = replaced => checkStore(() => ({ ...sharedMemoryStore(), ...replaced }), { timeoutMs: 50 })
  await t.rejects(check({ write: () => new Promise(() => {}) }), { message: /did not finish in 50 ms/ })
  await t.rejects(check({ read: () => Promise.reject(new Error('no such table')) }), {
    message: /✗ a write inserts.*\n +no such table/,
  })
  await t.rejects(checkStore(sharedMemoryStore()), {
    code: 'INVALID_ARGUMENT',
    message: /a function that returns/,
  })
})
