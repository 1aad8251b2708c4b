// Completes the record of a plugin with the files that its modules name, but that no loader has seen: lazy imports, `.sql` files,
// and modules that the process had loaded before the plugin.
import { readFileSync } from 'node:fs'
import { dirname, extname, join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ownFileUrl } from '../core/entry-points.ts'
import { unlessShortage } from './plugin-files.ts'
import { type CodePart, type FileHash, hashBytes } from './plugin-parts.ts'
import { findByName, isModule, isPath, scanModule } from './scan-module.ts'

const installation = fileURLToPath(ownFileUrl(''))

/** Follows literal paths only, and reads the added files as they are on disk now. */
export function withNamedFiles(loaded: readonly CodePart[]): readonly CodePart[] {
  const parts = new Map(loaded.map(part => [part.file, part]))
  /** The modules that only a call of `import` reaches. Such a writer, as for an export, produces only what it names. */
  const late = new Set<string>()
  const written = new Set<string>()
  let canWrite = false
  // Iterating over a Map also visits the entries that are added meanwhile.
  for (const [importer, part] of parts) {
    if (!isModule(importer) || importer.startsWith(installation)) continue
    const scan = scanModule(part)
    canWrite ||= scan.canWrite && !late.has(importer)
    // The loader may have resolved a name to another file than `require` would.
    const modules = scan.imports
      .filter(({ specifier, isLazy }) => isLazy || isPath(specifier) || !loaded.includes(part))
      .flatMap(({ specifier, isImportCall }) =>
        findByName(specifier, importer).map(file => ({ file, isImportCall })),
      )
    const scripts = scan.sqlPaths.map(path => ({ file: join(dirname(importer), path), isImportCall: false }))
    for (const { file, isImportCall } of [...modules, ...scripts]) {
      if (scan.canWrite) written.add(file)
      if (parts.has(file) || file.includes(`${sep}node_modules${sep}`)) continue
      if (isImportCall === true || late.has(importer)) late.add(file)
      const source = readIfPossible(file)
      if (source !== null)
        parts.set(file, { file, hash: hashBytes(source), source, isLinked: true, isIncluded: true })
    }
  }
  // Code that writes files may produce these, and each rebuild would then cause another.
  const mayBeOutput = ({ file, isIncluded }: CodePart): boolean =>
    (canWrite || written.has(file)) && isIncluded === true && ['.sql', '.json'].includes(extname(file))
  return [...parts.values()].filter(part => !mayBeOutput(part))
}

/** Whether the file still has this content. */
export function isOnDisk({ file, hash }: FileHash): boolean {
  const source = readIfPossible(file)
  return source !== null && hashBytes(source) === hash
}

/** A file that is missing or unreadable is an expected state while a release is being copied. */
export function readIfPossible(file: string): Buffer | null {
  try {
    return readFileSync(file)
  } catch (error) {
    return unlessShortage(error, null)
  }
}
