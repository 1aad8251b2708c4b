// A plugin that needs too much memory loses its thread, however it allocates, and the process survives.
import t from 'tap'
import { runPlugin } from './run-plugin.ts'

t.setTimeout(300_000)

const endless = (columns: string): string =>
  `db.prepare('with recursive n(i) as (select 1 union all select i + 1 from n) select ${columns} from n')`
const text = 'hex(zeroblob(1000)) || i'

const allocations = {
  'all()': `${endless(text)}.all()`,
  'pluck().all()': `${endless(text)}.pluck().all()`,
  'raw().all()': `${endless(text)}.raw().all()`,
  'expand().all()': `${endless(text)}.expand().all()`,
  'all() of blobs': `${endless('randomblob(20000)')}.all()`,
  'iterate()': `Array.from(${endless(text)}.iterate())`,
  'a user-defined aggregate': `
    db.aggregate('collect', { start: () => [], step: (all, one) => void all.push(one) })
    ${endless(`collect(${text})`)}.get()`,
  'a virtual table': `
    db.table('v', { columns: ['a'], *rows() { for (let a = 0; ; a++) yield ['x'.repeat(2000) + a] } })
    db.prepare('select * from v').all()`,
  'a growing array': 'const all = []; for (;;) all.push(all.length)',
  'a growing map': 'const all = new Map(); for (;;) all.set(all.size, {})',
  'a large JSON text': `const all = []; for (;;) all.push(JSON.stringify(Array(20_000).fill('x'.repeat(5000))))`,
}

for (const [name, plugin] of Object.entries(allocations)) {
  t.test(`a query runs out of memory in ${name}`, async t => {
    t.match(await runPlugin(t, { plugin, memoryMbMax: 64 }), /it needs \d+ MiB of memory.* allowed: 64/)
  })
}

t.test('an event handler runs out of memory in a database of its own', async t => {
  const reason = await runPlugin(t, { kind: 'handler', plugin: allocations['all()'], memoryMbMax: 64 })
  t.match(reason, /it needs \d+ MiB of memory/)
})

// 8 bytes per element.
const holding = (mb: number): string =>
  `globalThis.held = Array.from({ length: ${mb} }, () => Array(131_072).fill(1))`

t.test('an idle thread that is slightly over its limit is terminated', async t => {
  const plugin = `${holding(210)}; await new Promise(() => setInterval(() => {}, 1000))`
  t.match(await runPlugin(t, { plugin, memoryMbMax: 200 }), /it needs 2\d\d MiB of memory/)
})

t.test('garbage does not count', async t => {
  // The thread exits once its garbage is gone. A thread that is terminated instead has another reason.
  const plugin = `
    import { getHeapStatistics } from 'node:v8'
    ${holding(210)}
    globalThis.held = null
    await new Promise(() => setInterval(() => getHeapStatistics().used_heap_size < 1e8 && process.exit(7), 10))`
  t.equal(await runPlugin(t, { plugin, memoryMbMax: 200 }), 'its thread exited with code 7')
})
