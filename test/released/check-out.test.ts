// A checkout of a release shares the installed packages unless they really differ.
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { directoryOf } from '../support/directory-of.ts'
import { hasPackagesOf } from './check-out.ts'

t.test('a new version of the project needs no installation, and a new version of a package does', async t => {
  const root = directoryOf(t)
  const checkout = (version: string, pino: string, more = {}): string => {
    const folder = mkdtempSync(join(root, 'checkout-'))
    const packages = { '': { version }, 'node_modules/pino': { version: pino }, ...more }
    writeFileSync(join(folder, 'package-lock.json'), JSON.stringify({ version, packages }))
    return folder
  }
  t.ok(hasPackagesOf(checkout('0.4.0', '10.0.0'), checkout('0.5.0', '10.0.0')))
  t.ok(hasPackagesOf(checkout('0.4.0', '10.0.0'), checkout('0.5.0', '10.0.0', { 'node_modules/new': {} })))
  t.notOk(hasPackagesOf(checkout('0.4.0', '10.0.0'), checkout('0.4.0', '10.1.0')))
})
