// Lists the query files of a config directory. Each file is imported later, by the thread that runs it.
import {
  type FailedFile,
  type IgnoredFile,
  listPluginFiles,
  type PluginFile,
  stemOf,
} from '../../plugin/plugin-files.ts'

/** A query that is defined in a file. It runs in its own worker thread. */
export interface QueryPlugin extends PluginFile {
  /** The file name without its extension. Messages use it until the file is loaded. */
  readonly name: string
}

export interface QueryFolder {
  readonly queries: readonly QueryPlugin[]
  readonly failed: readonly FailedFile[]
  readonly ignored: readonly IgnoredFile[]
}

/** Lists `<config>/queries`. Errors inside a file are reported in its {@link QueryStatus}. */
export async function loadQueries(directory: string): Promise<QueryFolder> {
  const { files, failed, ignored } = await listPluginFiles(directory)
  return { queries: files.map(file => ({ ...file, name: stemOf(file.file) })), failed, ignored }
}
