// Follows the imports of a file through the project, without running any code. Unlike the parts that a load records, the result
// describes the disk as it is now, including imports that are missing. It does not find computed imports.
import { readFile, realpath } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { dirname, isAbsolute, resolve } from 'node:path'
import { mountedPath } from '../machine/volume-versions.ts'
import { hashOfUnreadable } from './plugin-files.ts'
import { hashBytes } from './plugin-parts.ts'

export interface Source {
  /** The path under which the file is imported. It may lead through symbolic links. */
  readonly path: string
  readonly realPath: string
  /** The hex SHA-256 hash, or the error code if the file cannot be read. */
  readonly hash: string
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

/** Removes the comments that begin a line. Elsewhere, their marks may be part of a string. */
export const withoutComments = (code: string): string =>
  code.replaceAll(/^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm, '')

const typeImports = /\b(?:import|export)\s+type\s+(?:\{[^}]*\}|\w+|\* as \w+)\s*from/g
/** Leaves out data files, which a string such as an SQL statement may name after `from`. */
const modulePath = /\.([cm]?[jt]sx?|json)$|^\..*\/[^./]+$/
const specifiers = /\b(?:from|import|require)[\s(]*['"]([^'"\n]+)['"]/g

async function readModule(path: string): Promise<Module> {
  try {
    const realPath = mountedPath(await realpath(path))
    const bytes = await readFile(realPath)
    const code = withoutComments(bytes.toString()).replaceAll(typeImports, '')
    const imports = [...code.matchAll(specifiers)]
      .flatMap(([, specifier = '']) =>
        /^\.{0,2}\//.test(specifier) ? specifier : findByName(specifier, realPath),
      )
      .filter(one => modulePath.test(one) && !/[\\/]node_modules[\\/]/.test(one))
    return { path, realPath, hash: hashBytes(bytes), imports }
  } catch (error) {
    return { path, realPath: path, hash: hashOfUnreadable(error), imports: [] }
  }
}

/** Finds a package of the same repository, or an entry of `imports` in package.json. */
export function findByName(specifier: string, importer: string): readonly string[] {
  if (/^glyn-node(\/|$)/.test(specifier)) return []
  try {
    return [createRequire(importer).resolve(specifier)].filter(isAbsolute).map(mountedPath)
  } catch {
    // The text may be no import at all. If it is one, the loader reports it.
    return []
  }
}
