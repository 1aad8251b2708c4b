// Follows the page about stores. `stores-postgres.edge.ts` follows the steps that need PostgreSQL.
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createBankProject } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/operate/stores.md#run-on-another-database', async t => {
  const project = await createBankProject(t, 'docs/operate/stores.md')
  await follow(t, project, stepsOf('docs/operate/stores.md#run-on-another-database'))
  await follow(t, project, stepsOf('docs/operate/stores.md#write-your-own-store'))
})

t.test('CHANGELOG.md#move-from-a-shared-store', async t => {
  const project = await createBankProject(t, 'docs/operate/stores.md')
  const recorded = join(import.meta.dirname, '../released/shared/0.12.0')
  cpSync(join(recorded, 'store.db'), join(project.folder, 'history.db'))
  cpSync(join(recorded, 'node'), join(project.folder, 'data'), { recursive: true })
  // The recorded store has events of this type.
  writeFileSync(
    join(project.folder, 'config/aggregates/order.ts'),
    "export default { type: 'order', emptyState: null, handle: () => [], apply: state => state }",
  )
  await follow(t, project, stepsOf('CHANGELOG.md#move-from-a-shared-store'))
})
