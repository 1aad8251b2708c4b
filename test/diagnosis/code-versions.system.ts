// The code version of a node with a config directory: it follows the loaded files and their imports, wherever they are.
// The last test covers half an hour of a stalled rollout.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { eventually } from '../support/eventually.ts'
import { createFolder } from '../support/memory-io.ts'
import { cappedCounter, startMemoryNode } from '../support/memory-node.ts'
import { onVirtualTime, slowTiming } from '../support/virtual-cluster.ts'

const files: Readonly<Record<string, string>> = {
  'aggregates/_rule.js': 'export const rule = 1',
  'aggregates/order.js': `import './_rule.js'
    export default { type: 'order', emptyState: {}, handle: () => [], apply: state => state }`,
  'handlers/_text.js': 'export const text = 1',
  'handlers/mails.js': `import './_text.js'
    export default { name: 'mails', handle() {} }`,
  'processes/hold.js': `export default { name: 'hold', emptyState: {}, correlate: () => null, react: () => [] }`,
  'queries/orders.js': `export default { name: 'orders', handle() {} }`,
}

async function deploy(t: Test, { changed = '', reload = false } = {}) {
  const configDirectory = await createFolder(t)
  const put = (path: string, text: string): void => {
    mkdirSync(dirname(join(configDirectory, path)), { recursive: true })
    writeFileSync(join(configDirectory, path), text)
  }
  const change = (path: string): void => put(path, `${files[path]}\n// changed`)
  for (const [path, text] of Object.entries(files)) put(path, text)
  if (changed !== '') change(changed)
  const node = await startMemoryNode(t, {
    configDirectory,
    reload,
    partitions: 1,
    aggregates: [],
    queries: [],
  })
  const version = async () => (await node.status()).members[0]?.codeVersion ?? null
  await eventually(async () => (await version()) !== null, 'all files have loaded')
  return { version, put, change, remove: (path: string) => rmSync(join(configDirectory, path)) }
}

t.test('the directory does not count, but a file that a handler imports does', async t => {
  const original = await (await deploy(t)).version()
  t.equal(await (await deploy(t)).version(), original)
  t.not(await (await deploy(t, { changed: 'handlers/_text.js' })).version(), original)
})

t.test('without reloading, only query files change the version of a running node', async t => {
  const { version, put, change, remove } = await deploy(t)
  const original = await version()
  change('aggregates/order.js')
  put('queries/report.js', `export default { name: 'report', handle() {} }`)
  await eventually(async () => (await version()) !== original, 'the new query counts')
  remove('queries/report.js')
  await eventually(async () => (await version()) === original, 'the changed aggregate does not count')
  t.equal(await version(), original)
})

t.test('a reload gives the version that a start with the same files gives', async t => {
  for (const changed of [
    'aggregates/_rule.js',
    'handlers/mails.js',
    'processes/hold.js',
    'queries/orders.js',
  ]) {
    await t.test(changed, async t => {
      const expected = await (await deploy(t, { changed })).version()
      const { version, change } = await deploy(t, { reload: true })
      t.not(await version(), expected)
      change(changed)
      await eventually(async () => (await version()) === expected, 'the changed file is loaded')
    })
  }
})

t.test('a mix becomes a problem when the rollout has stalled for 30 minutes', async t => {
  await onVirtualTime(t, async world => {
    const options = { partitions: 1, timing: slowTiming }
    const a = await world.start('a', { ...options, aggregates: [cappedCounter] })
    const b = await world.start('b', { ...options, aggregates: [{ ...cappedCounter, handle: () => [] }] })
    const mixesOf = async (node: typeof a) =>
      (await node.status()).problemDetails.filter(({ promise }) => promise === 'same-code')
    await world.advance(29 * 60_000)
    t.same(await mixesOf(a), [])
    await world.advance(2 * 60_000)
    const what = /^the members run different code for aggregate counter \(\w{8} on a; \w{8} on b\)$/
    t.match(await mixesOf(b), [{ what, isPassing: false }], 'a node reports it when it is first asked')
  })
})
