// An import that misses its deadline gets more time only if the thread was busy.
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { importPlugin } from '../../src/plugin/import-plugin.ts'
import { createFolder } from '../support/memory-io.ts'

async function load(t, source) {
  const file = join(await createFolder(t), 'slow.mjs')
  await writeFile(file, source)
  return await importPlugin({ file, contentHash: '0'.repeat(64) }, { timeoutMs: 1000 })
}

t.test('a file that was kept from the processor until after its deadline still loads', async t => {
  // The timer of the deadline is overdue when the loop ends, and so it fires before the file's own timer.
  const source = `const end = performance.now() + 1100
    while (performance.now() < end);
    await new Promise(resolve => setTimeout(resolve, 1))
    export default 'loaded'`
  t.equal(await load(t, source), 'loaded')
})

t.test('a file that never finishes loading fails', async t => {
  await t.rejects(load(t, 'await new Promise(() => {})'), {
    code: 'PLUGIN_FAILED',
    message: /did not finish/,
  })
})
