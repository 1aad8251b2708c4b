// Loads the definitions in a plugin folder. A file that fails to load is reported, and does not affect the others.

import { GlynError } from '../core/errors.ts'
import { isShortage } from '../machine/machine-faults.ts'
import { checkDefinition, importPlugin, partsOfImported } from './import-plugin.ts'
import { type FailedFile, failureOf, type IgnoredFile, listPluginFiles, plainStack } from './plugin-files.ts'
import type { CodePart } from './plugin-parts.ts'

export interface LoadedPlugin<Definition> {
  /** Absolute path. */
  readonly file: string
  readonly definition: Definition
  /** The record of its code. */
  readonly parts: readonly CodePart[]
}

export interface PluginFolder<Definition> {
  /** Sorted by file name. */
  readonly loaded: readonly LoadedPlugin<Definition>[]
  readonly failed: readonly FailedFile[]
  readonly ignored: readonly IgnoredFile[]
  /** All files that were read, including the imports of plugins, even of plugins that failed. */
  readonly parts: readonly CodePart[]
  /** The same files by plugin. Each list begins with the plugin's own file. */
  readonly partsByFile: ReadonlyMap<string, readonly CodePart[]>
}

export interface PluginFolderOptions<Definition> {
  readonly directory: string
  /** What the files define, such as `aggregate`, for messages. */
  readonly kind: string
  /** Validates the default export, and throws an error that names the invalid field. */
  readonly check: (value: unknown, file: string) => Definition
  /** Returns the name that must be unique within the folder. */
  readonly nameOf: (definition: Definition) => string
  /** The deadline for each file. Defaults to 10,000. */
  readonly importTimeoutMs?: number
  /** Reloads all files. See {@link PluginFile}. */
  readonly generation?: string | undefined
}

/** Imports the files one at a time on this thread. Errors in the folder's contents are returned, never thrown. */
export async function loadPluginFolder<Definition>(
  options: PluginFolderOptions<Definition>,
): Promise<PluginFolder<Definition>> {
  const { directory, kind, check, nameOf, importTimeoutMs, generation } = options
  const { files, failed: unreadable, ignored } = await listPluginFiles(directory)
  const failed: FailedFile[] = [...unreadable]
  const candidates: LoadedPlugin<Definition>[] = []
  const partsByFile = new Map<string, readonly CodePart[]>()
  for (const file of files) {
    const plugin = generation === undefined ? file : { ...file, generation }
    try {
      const value = await importPlugin(
        plugin,
        importTimeoutMs === undefined ? {} : { timeoutMs: importTimeoutMs },
      )
      const definition = checkDefinition(plugin.file, kind, () => check(value, plugin.file))
      candidates.push({ file: plugin.file, definition, parts: partsOfImported(plugin) })
    } catch (error) {
      failed.push(toFailure(plugin.file, error))
    }
    partsByFile.set(plugin.file, partsOfImported(plugin))
  }
  const byName = Map.groupBy(candidates, candidate => nameOf(candidate.definition))
  for (const [name, duplicates] of byName) {
    if (duplicates.length === 1) continue
    for (const { file } of duplicates) {
      const others = duplicates.filter(duplicate => duplicate.file !== file).map(duplicate => duplicate.file)
      const message = `${file}: ${kind} ${name} is also defined by ${others.join(', ')}; none of them is loaded`
      failed.push({ file, message, stack: null })
    }
  }
  const loaded = candidates.filter(({ definition }) => byName.get(nameOf(definition))?.length === 1)
  const read = new Map([...partsByFile.values()].flat().map(part => [part.file, part]))
  return { loaded, failed, ignored, parts: [...read.values()], partsByFile }
}

function toFailure(file: string, error: unknown): FailedFile {
  if (!(error instanceof GlynError) || isShortage(error)) return failureOf(file, 'failed', error)
  return { file, message: error.message, stack: error.cause === undefined ? null : plainStack(error) }
}
