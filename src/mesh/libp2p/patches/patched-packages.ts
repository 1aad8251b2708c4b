// Finds the installed copies of the packages whose internals we use. package.json pins each to the tested version, but
// users can override a version, and a package manager can give a package its own copy of `@libp2p/utils`.
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { ownFileUrl } from '../../../core/entry-points.ts'

const utilsName = '@libp2p/utils'

export const patchedNames = [
  'libp2p',
  '@chainsafe/libp2p-gossipsub',
  '@libp2p/kad-dht',
  '@libp2p/noise',
  '@libp2p/pnet',
  '@libp2p/tcp',
  '@libp2p/yamux',
  utilsName,
] as const

export interface PatchedPackage {
  readonly name: string
  /** Undefined if the package is not in a `node_modules` folder, as with a custom loader. */
  readonly version: string | undefined
  readonly testedVersion: string
  /** Set for a copy other than the one that glyn-node itself imports: the URL of its main module. */
  readonly otherCopyUrl?: string
}

interface Manifest {
  readonly version: string
  readonly dependencies: Readonly<Record<string, string>>
  readonly exports?: { readonly '.'?: { readonly import?: string } }
}

/** `root` is the folder of glyn-node's package.json. */
export function findPatchedPackages(root = fileURLToPath(ownFileUrl('../'))): readonly PatchedPackage[] {
  const { dependencies } = manifestIn(root)
  // An alias has the form `npm:name@version`.
  const testedVersionOf = (name: string): string => dependencies[name]?.split('@').at(-1) ?? ''
  const found: PatchedPackage[] = []
  const utilsFolders = new Set<string | undefined>()
  for (const name of patchedNames) {
    const folder = findFolder(name, root)
    const version = folder === undefined ? undefined : manifestIn(folder).version
    found.push({ name, version, testedVersion: testedVersionOf(name) })
    if (folder !== undefined && name !== utilsName) utilsFolders.add(findFolder(utilsName, folder))
  }
  utilsFolders.delete(findFolder(utilsName, root))
  for (const folder of utilsFolders) {
    if (folder === undefined) continue
    const { version, exports } = manifestIn(folder)
    const otherCopyUrl = pathToFileURL(join(folder, exports?.['.']?.import ?? 'index.js')).href
    found.push({ name: utilsName, version, testedVersion: testedVersionOf(utilsName), otherCopyUrl })
  }
  return found
}

/** Searches as Node.js does. `require.resolve` cannot, because these packages do not export their package.json. */
function findFolder(name: string, importer: string): string | undefined {
  const places = createRequire(join(importer, 'package.json')).resolve.paths(name) ?? []
  const folder = places.map(place => join(place, name)).find(one => existsSync(join(one, 'package.json')))
  return folder === undefined ? undefined : realpathSync(folder)
}

const manifestIn = (folder: string): Manifest =>
  JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Manifest
