// Reads the names in one folder. Node.js delivers them all at once, so a large folder is read in a thread of its own.
// `opendir` is no alternative: where a file system reports no file types, as NFS may, it makes a synchronous call for each name.
import { once } from 'node:events'
import { readdir } from 'node:fs/promises'
import { isClutter } from '../../../core/code/folder-clutter.ts'
import { entryPointUrl } from '../../../core/entry-points.ts'
import { countAsFileCall } from '../../../platform/file-calls.ts'
import { GuardedWorker } from '../../../threads/guarded-worker.ts'
import { sliceLength } from '../../../time/slices.ts'

/** No file name has this character. */
export const nameSeparator = '\0'

export interface FolderQuery {
  readonly path: string
  /** Precedes each name. It is empty, or ends with a slash. */
  readonly folder: string
  readonly after: string
}

export interface FolderNames {
  /** Counts the names before `after`, too. */
  readonly count: number
  /** The sorted names, with a slash after each folder. A slice is one string, which passes cheaply between threads. */
  readonly slices: readonly string[]
}

/** Whether a name sorts after `after`, or is a folder that may have such names. */
export const reachesPast = (name: string, after: string): boolean =>
  name > after || (name.endsWith('/') && after.startsWith(name))

export async function readNames({ path, folder, after }: FolderQuery): Promise<FolderNames> {
  const entries = await readdir(path, { withFileTypes: true })
  const fileAfter = after.startsWith(folder) ? after.slice(folder.length) : ''
  const names = entries
    .filter(
      entry => !isClutter(entry.name) && (entry.isFile() ? entry.name > fileAfter : entry.isDirectory()),
    )
    .map(entry => `${folder}${entry.name}${entry.isDirectory() ? '/' : ''}`)
    .filter(name => reachesPast(name, after))
    .sort()
  const slices: string[] = []
  for (let start = 0; start < names.length; start += sliceLength)
    slices.push(names.slice(start, start + sliceLength).join(nameSeparator))
  return { count: entries.length, slices }
}

export async function readInThread(workerData: FolderQuery): Promise<FolderNames> {
  const thread = entryPointUrl('features/archive/locations/folder-thread')
  const worker = new GuardedWorker(thread, { workerData, name: 'glyn-folder' })
  countAsFileCall(worker)
  const [names] = (await once(worker, 'message')) as [FolderNames]
  return names
}
