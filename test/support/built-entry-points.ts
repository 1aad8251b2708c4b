// Replaces src/core/entry-points.ts (see quick-source.ts), so that threads and helper processes start from the test build.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { clientEntryPoint, entryPointUrl as sourceUrl } from '../../src/core/entry-points.ts'

export {
  clientEntryPoint,
  entryPoints,
  ownFileUrl,
  reactEntryPoint,
  resolveOwnChunk,
} from '../../src/core/entry-points.ts'

const dist = join(process.env['PACKAGE_UNDER_TEST'], 'dist')
/** A plugin on the main thread must get the same classes as its node, which runs from `src`. */
const libraries = new Set(['index', 'testing/index', 'zod', clientEntryPoint])

export const entryPointUrl: typeof sourceUrl = name =>
  libraries.has(name) ? sourceUrl(name) : pathToFileURL(join(dist, `${name}.js`))
