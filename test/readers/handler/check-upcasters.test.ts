// Which changed aggregate files make a handler wait for a restart.
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { checkUpcastersAreCurrent } from '../../../src/readers/handler/check-upcasters.ts'
import { createFolder } from '../../support/memory-io.ts'

t.test('no filter excludes a file that has not loaded, because its type is unknown', async t => {
  const file = join(await createFolder(t), 'order.ts')
  await writeFile(file, "export default { type: 'order', upcast: {} }")
  const changed = { file, parts: [{ file, hash: 'earlier' }], hasUpcasters: false }
  const check = (aggregateType: string | null) => () =>
    checkUpcastersAreCurrent([{ ...changed, aggregateType }], { aggregateTypes: ['invoice'] })
  t.doesNotThrow(check('order'))
  t.throws(check(null), { code: 'PLUGIN_FAILED' })
})
