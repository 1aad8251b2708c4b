// Loads route files on the main thread, for `check`, `doctor` and the test cluster, and finds the conflicts between routes.
import { join } from 'node:path'
import { messageOf } from '../../core/errors.ts'
import { checkDefinition, importPlugin } from '../../plugin/import-plugin.ts'
import { listPluginFiles, type PluginFile, stemOf } from '../../plugin/plugin-files.ts'
import { traceImports } from '../../plugin/trace-imports.ts'
import { type NormalRoute, normalizeRoute, type RouteSettings } from './define-route.ts'
import { overlaps } from './route-paths.ts'

interface Declared {
  readonly file: string
  readonly settings: RouteSettings
}

export type NamedRoute = NormalRoute & Declared & { readonly name: string }

export const routesFolderOf = (configDirectory: string): string => join(configDirectory, 'routes')

/** Returns why the route cannot be served together with the others, or null. */
export function findConflict(route: Declared, all: readonly Declared[], hasUsers: boolean): string | null {
  const { file, settings } = route
  if (settings.access === 'users' && !hasUsers)
    return `${file}: the route is for signed-in users, but the node has none. Start it with --users`
  for (const other of all.filter(one => one !== route)) {
    if (stemOf(other.file) === stemOf(file))
      return `${file} and ${other.file} have the same name. Rename or remove one`
    if (overlaps(settings, other.settings))
      return `${file}: its path ${settings.path} overlaps ${other.settings.path} in ${other.file}. Change the path or the method of one`
  }
  return null
}

/**
 * An application may have an unrelated `routes` folder, which must not be imported. So this lists only the files that import
 * `defineRoute`, directly or through a helper.
 */
export async function findRouteFiles(configDirectory: string | null): Promise<readonly PluginFile[]> {
  if (configDirectory === null) return []
  const { files } = await listPluginFiles(routesFolderOf(configDirectory))
  const traced = await traceImports(files.map(({ file }) => file))
  return files.filter(({ file }) =>
    [...(traced.get(file)?.values() ?? [])].some(one => one.libraryNames.includes('defineRoute')),
  )
}

/** Returns the routes that load, and a message for each file that fails or has a conflict. `generation` bypasses the module cache. */
export async function loadRoutes(
  configDirectory: string | null,
  { hasUsers, generation }: { readonly hasUsers: boolean; readonly generation?: string },
): Promise<{
  readonly routes: readonly NamedRoute[]
  readonly failed: readonly { readonly file: string; readonly message: string }[]
}> {
  const routes: NamedRoute[] = []
  const failed = []
  for (const plugin of await findRouteFiles(configDirectory)) {
    const { file } = plugin
    try {
      const value = await importPlugin(generation === undefined ? plugin : { ...plugin, generation })
      routes.push({
        ...checkDefinition(file, 'route', () => normalizeRoute(value)),
        file,
        name: stemOf(file),
      })
    } catch (error) {
      failed.push({ file, message: messageOf(error) })
    }
  }
  for (const route of routes) {
    const message = findConflict(route, routes, hasUsers)
    if (message !== null) failed.push({ file: route.file, message })
  }
  return { routes, failed }
}
