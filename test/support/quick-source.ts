// Speeds up a process that imports `src`, with the bundles and the build that run-tests.ts has made.
import { registerHooks } from 'node:module'
import { useQuickImports } from './quick-imports.ts'

/** The output of bundle-packages.ts. It is inside `@tapjs`, so that tap omits these files from stack traces. */
export const bundles = new URL('../../.tap/node_modules/@tapjs/bundles/', import.meta.url)
const source = new URL('../../src/', import.meta.url)

/** From `src`, each thread of each node loads many small modules. `hasBuiltThreads` starts them from the build instead. */
export function useQuickSource({ hasBuiltThreads }: { readonly hasBuiltThreads: boolean }): void {
  useQuickImports({ bundles, own: source })
  if (!hasBuiltThreads) return
  const url = new URL('./built-entry-points.ts', import.meta.url).href
  registerHooks({
    resolve: (specifier, context, next) =>
      specifier.endsWith('/entry-points.ts') && context.parentURL?.startsWith(source.href)
        ? { url, format: 'module-typescript', shortCircuit: true }
        : next(specifier, context),
  })
}
