// Reads what is on disk for a plugin folder: its files, their imports, and the current hashes of the parts that were loaded.
import { readFile } from 'node:fs/promises'
import { hashOfUnreadable, listPluginFiles, type PluginFiles } from './plugin-files.ts'
import { hashBytes } from './plugin-parts.ts'
import { type Sources, traceImports } from './trace-imports.ts'

export interface FolderView extends PluginFiles {
  /** The hex SHA-256 hashes of the requested parts. An unreadable part has its error code instead. */
  readonly hashes: ReadonlyMap<string, string>
  /** One hash of all helper files in the folder, and of the files that its plugins import. */
  readonly helpersHash: string
  /** The sources of each plugin. */
  readonly sources: ReadonlyMap<string, Sources>
}

/**
 * A loaded part is known by its real path. If a symbolic link has been redirected since, that file is unchanged, but another one has
 * taken its place. The reader therefore remembers how each file was reached, and reports the hash of its successor.
 */
export function createFolderReader(directory: string): (parts: readonly string[]) => Promise<FolderView> {
  /** By real path. The size is bounded by the number of files times the link targets that they have had. */
  const routes = new Map<string, { readonly plugin: string; readonly key: string }>()
  return async parts => {
    const listed = await listPluginFiles(directory)
    const sources = await traceImports(listed.files.map(({ file }) => file))
    const imported = new Map<string, string>()
    for (const [plugin, own] of sources)
      for (const [key, { realPath, hash }] of own) {
        routes.set(realPath, { plugin, key })
        if (key !== plugin) imported.set(key, hash)
      }
    const hashes = new Map<string, string>()
    for (const part of parts) {
      const route = routes.get(part)
      hashes.set(
        part,
        (route && sources.get(route.plugin)?.get(route.key)?.hash) ??
          (await readFile(part).then(hashBytes, hashOfUnreadable)),
      )
    }
    const helpersHash = hashBytes(Buffer.from(JSON.stringify([listed.helpers, [...imported]])))
    return { ...listed, helpersHash, hashes, sources }
  }
}
