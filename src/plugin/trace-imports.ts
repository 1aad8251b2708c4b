// Follows the imports of a file through the project, without running any code. The record of a load says what a version consists of.
// This says where the next one will come from: it describes the disk as it is now, with its links and its missing imports.
import { readFile, realpath } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { mountedPath } from '../machine/volume-versions.ts'
import { hashOfUnreadable } from './plugin-files.ts'
import { hashBytes } from './plugin-parts.ts'
import { findByName, isModule, isPath, scanModule } from './scan-module.ts'

export interface Source {
  /** The path under which the file is imported. It may lead through symbolic links. */
  readonly path: string
  readonly realPath: string
  /** The hex SHA-256 hash, or the error code if the file cannot be read. */
  readonly hash: string
  /** The names that it imports or re-exports from `glyn-node`. */
  readonly libraryNames: readonly string[]
}

/** A file and all its imports. The keys are paths as the code spells them, so they stay the same when a link is redirected. */
export type Sources = ReadonlyMap<string, Source>

interface Module extends Source {
  readonly imports: readonly string[]
}

/** Returns the sources of each file. Packages in node_modules are left out. */
export async function traceImports(files: readonly string[]): Promise<ReadonlyMap<string, Sources>> {
  const modules = new Map<string, Module>()
  const traced = new Map<string, Sources>()
  for (const file of files) {
    const sources = new Map<string, Source>()
    const followed = new Set<string>()
    const paths = new Map([[file, file]])
    // Iterating over a Map also visits the entries that are added meanwhile.
    for (const [key, path] of paths) {
      const module = modules.get(path) ?? (await readModule(path))
      modules.set(path, module)
      sources.set(key, module)
      if (followed.has(module.realPath)) continue
      followed.add(module.realPath)
      for (const one of module.imports)
        paths.set(resolve(dirname(key), one), resolve(dirname(module.realPath), one))
    }
    traced.set(file, sources)
  }
  return traced
}

async function readModule(path: string): Promise<Module> {
  try {
    const realPath = mountedPath(await realpath(path))
    const source = await readFile(realPath)
    const hash = hashBytes(source)
    const named = isModule(realPath) ? scanModule({ file: realPath, hash, source }).imports : []
    const imports = named
      .flatMap(({ specifier }) => (isPath(specifier) ? specifier : findByName(specifier, realPath)))
      .filter(one => !/[\\/]node_modules[\\/]/.test(one))
    const libraryNames = named.flatMap(({ specifier, names }) => (specifier === 'glyn-node' ? names : []))
    return { path, realPath, hash, imports, libraryNames }
  } catch (error) {
    return { path, realPath: path, hash: hashOfUnreadable(error), imports: [], libraryNames: [] }
  }
}
