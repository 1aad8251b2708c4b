// Shortens the start of a process, most of which Node spends on finding and reading modules.
import { readdirSync } from 'node:fs'
import { registerHooks } from 'node:module'

/**
 * Redirects imports of large dependencies to the `bundles` of bundle-packages.ts. It also resolves the relative imports in the
 * folder `own` without asking the disk, so that folder must have only ES modules and no symbolic links.
 */
export function useQuickImports({ bundles, own }: { readonly bundles: URL; readonly own: URL }): void {
  const files = readdirSync(bundles).filter(file => file.endsWith('.js'))
  const urls = new Map(
    files.map(file => [file.slice(0, -'.js'.length).replaceAll('+', '/'), new URL(file, bundles).href]),
  )
  registerHooks({
    resolve(specifier, context, next) {
      const { parentURL = '', conditions } = context
      if (!conditions.includes('import')) return next(specifier, context)
      const url = urls.get(specifier)
      if (url !== undefined) return { url, format: 'module', shortCircuit: true }
      if (!parentURL.startsWith(own.href) || !/^\..*\.[jt]s$/.test(specifier)) return next(specifier, context)
      const format = specifier.endsWith('.ts') ? 'module-typescript' : 'module'
      return { url: new URL(specifier, parentURL).href, format, shortCircuit: true }
    },
  })
}
