// Imported first in every test process (see run-tests.ts). It halves the time that the process needs to start.
import { readdirSync } from 'node:fs'
import { registerHooks } from 'node:module'

/** The output of bundle-packages.ts. It is inside `@tapjs`, so that tap omits these files from stack traces. */
export const bundles = new URL('../../.tap/node_modules/@tapjs/bundles/', import.meta.url)

// The tap runner also imports this file, and passes the option on to its children.
if (process.env['TAP_CHILD_ID'] !== undefined) {
  loadBundles()
  // Processes that a test spawns must run without these hooks.
  const { NODE_OPTIONS = '' } = process.env
  const others = NODE_OPTIONS.replace(
    /"?--import=\S*\/(test\/support\/test-process\.ts|@tapjs\/processinfo\/\S*)"?/g,
    '',
  ).trim()
  if (others === '') delete process.env['NODE_OPTIONS']
  else process.env['NODE_OPTIONS'] = others
}

function loadBundles(): void {
  const files = readdirSync(bundles).filter(file => file.endsWith('.js'))
  const urls = new Map(
    files.map(file => [file.slice(0, -'.js'.length).replaceAll('+', '/'), new URL(file, bundles).href]),
  )
  registerHooks({
    resolve(specifier, context, next) {
      const url = urls.get(specifier)
      if (url !== undefined) return { url, format: 'module', shortCircuit: true }
      // tap records which files each process loads, for coverage and for its `--changed`, which we do not use.
      if (specifier.endsWith('/@tapjs/processinfo/dist/esm/import.mjs'))
        return { url: 'data:text/javascript,', format: 'module', shortCircuit: true }
      return next(specifier, context)
    },
  })
}
