// Lets a test compile programs against the published declarations. Against `src`, the compiler would check all of it again.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import type { Installation } from '../manual/support/installation.ts'

/**
 * Copies the declarations to `folder`, and returns the `paths` for a tsconfig.json. The folder must be inside the checkout,
 * so that the declarations and the programs share the types of zod, pg and React.
 */
export function copyPublishedTypes({ modules }: Installation, folder: string): Record<string, string[]> {
  cpSync(join(modules, 'glyn-node/dist'), folder, { recursive: true })
  return {
    'glyn-node': [join(folder, 'index.d.ts')],
    'glyn-node/client': [join(folder, 'client/fetch/index.d.ts')],
    'glyn-node/react': [join(folder, 'client/react/index.d.ts')],
    'glyn-node/testing': [join(folder, 'testing/index.d.ts')],
    'glyn-node/zod': [join(folder, 'zod.d.ts')],
  }
}
