// Load this file with `node --import` to run examples from the docs. It resolves `glyn-node` to the package that `npm
// test` has built, or otherwise to this checkout.
import { registerHooks } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { installPluginResolution } from '../../src/plugin/resolve-hook.ts'

const built = process.env['PACKAGE_UNDER_TEST']
if (built === undefined) installPluginResolution()
else {
  const urlOf = (file: string): string => pathToFileURL(join(built, 'dist', file)).href
  const urls = new Map([
    ['glyn-node', urlOf('index.js')],
    ['glyn-node/client', urlOf('client/fetch/index.js')],
    ['glyn-node/testing', urlOf('testing/index.js')],
    ['glyn-node/zod', urlOf('zod.js')],
  ])
  registerHooks({
    resolve: (specifier, context, next) => next(urls.get(specifier) ?? specifier, context),
  })
}
