// Starts a node that serves route files and static files over TLS.
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { createNode } from '../../../src/index.ts'
import { application } from '../../features/users/help-desk.ts'
import { recordLog } from '../../features/users/record-log.ts'
import { createFolder } from '../../support/memory-io.ts'
import { tls } from './visitor.ts'

const source = JSON.stringify(import.meta.resolve('../../../src/features/routes/define-route.ts'))

/** The code of each route may use `defineRoute`. */
export async function serveRoutes(
  t: Test,
  routes: Record<string, string>,
  { pages = {}, web = {}, ...options }: { pages?: Record<string, string>; web?: object; users?: object } = {},
) {
  const root = await createFolder(t)
  for (const folder of ['config/routes', 'pages']) await mkdir(join(root, folder), { recursive: true })
  const save = (name: string, code: string) =>
    writeFile(join(root, `config/routes/${name}.mjs`), `import { defineRoute } from ${source}\n${code}`)
  for (const [name, code] of Object.entries(routes)) await save(name, code)
  for (const [name, text] of Object.entries({ 'index.html': 'index', ...pages }))
    await writeFile(join(root, 'pages', name), text)
  const { log, logged } = recordLog()
  const node = await createNode({
    ...application,
    topic: 'desk',
    dataDirectory: null,
    partitions: 1,
    configDirectory: join(root, 'config'),
    log,
    web: { port: 0, tls, static: join(root, 'pages'), ...web },
    ...options,
  })
  t.teardown(() => node.close())
  return { node, logged, save }
}
