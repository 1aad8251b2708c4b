// Serves a static folder with given files on the public listener.
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Test } from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { createFolder } from '../../support/memory-io.ts'
import { createVisitor, type Protocol, tls } from './visitor.ts'

export const asPage = { accept: 'text/html,*/*;q=0.8' }

/** The paths of `files` are relative to the parent of the static folder `dist`. */
export const sitesOf =
  node =>
  async (t: Test, protocol: Protocol, files: Record<string, string | Buffer> = {}, folder = 'dist') => {
    const root = await createFolder(t)
    for (const [name, text] of Object.entries({ 'dist/index.html': 'the page', ...files })) {
      await mkdir(dirname(join(root, name)), { recursive: true })
      await writeFile(join(root, name), text)
    }
    await symlink('dist', join(root, 'current'))
    const web = { host: '127.0.0.1', port: 0, tls, static: join(root, folder) }
    const warnings: string[] = []
    const log = { ...silentLog, warn: (_fields, text) => warnings.push(text) }
    const server = await createControlServer({ node, web, log })
    t.teardown(() => server.close())
    const visitor = createVisitor(t, server.web, protocol)
    async function get(path: string, headers = {}, method = 'GET') {
      const response = await visitor.fetch(path, { method, headers })
      return { status: response.status, text: await response.text(), ...Object.fromEntries(response.headers) }
    }
    return { root, warnings, get, visitor, url: server.web }
  }
