// The keys of a backup or an archive: where `backup` saves them, and where `restore`, `backup verify` and `check` find them.
import { existsSync } from 'node:fs'
import { mkdir, readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { keyFolderName } from '../../api/history/archive-api.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { type FindKeyCopy, KeyAudit } from '../../features/archive/keys/key-audit.ts'
import { listKeyObjects } from '../../features/archive/keys/key-objects.ts'
import { openObjectStore } from '../../features/archive/locations/open-object-store.ts'
import type { BackupSummary } from '../../features/backup/backup-contents.ts'
import { rereadBackup } from '../../features/backup/save-backup.ts'
import { removeFolder } from '../../machine/remove-file.ts'
import { ignoreInGit } from '../../platform/ignore-in-git.ts'
import { openLocation } from './archived.ts'
import { keyFaults } from './key-report.ts'
import type { ReadProgress } from './read-progress.ts'

const keyFolderOf = (file: string): string => join(dirname(file), keyFolderName)

/** Returns the location that has the keys of this backup. `file` is null for stdout. Throws if they could not be saved. */
export async function saveKeys(
  { archive }: Pick<NodeApi, 'archive'>,
  summary: BackupSummary,
  { file, log, signal }: { readonly file: string | null; readonly log: Log; readonly signal: AbortSignal },
): Promise<string> {
  if (summary.cluster.keyLocation !== undefined) return (await archive.saveKeys({ signal })).location
  if (file === null) throw new GlynError('INVALID_ARGUMENT', 'a backup to stdout has no folder for them')
  const folder = keyFolderOf(file)
  const location = pathToFileURL(folder).href
  await mkdir(folder, { recursive: true, mode: 0o700 })
  try {
    await archive.saveKeys({ folder: location, signal })
  } finally {
    if ((await readdir(folder)).length === 0) await removeFolder(folder)
    else await ignoreInGit(folder, log)
  }
  // A node on another machine may have written to a folder of the same name.
  const audit = new KeyAudit(await openObjectStore(location))
  for await (const part of rereadBackup(file, summary)) await audit.take(part, signal)
  const faults = keyFaults(audit.report())
  if (faults.length > 0) throw new GlynError('FILE_DAMAGED', faults.join('\n'))
  return location
}

/**
 * Looks in the key copy that the history names, and then beside `file`. If neither has the keys, it throws ENTITY_NOT_FOUND
 * with `advice`, unless that is null.
 */
export const findKeys =
  (file: string | null, advice: string | null, progress: ReadProgress): FindKeyCopy =>
  async ({ clusterId: cluster, keyLocation }, signal) => {
    const folders = file === null ? [] : [keyFolderOf(file)]
    const locations = [keyLocation ?? [], folders.filter(existsSync).map(path => pathToFileURL(path).href)]
    const reasons = folders.filter(path => !existsSync(path)).map(path => `there is no folder ${path}`)
    for (const location of locations.flat())
      try {
        const store = await openLocation(location, progress)
        if ((await listKeyObjects(store, { cluster, signal })).length > 0) return store
        reasons.push(`${location} has no keys of cluster ${cluster}`)
      } catch (error) {
        signal.throwIfAborted()
        reasons.push(`${location} cannot be read: ${messageOf(error)}`)
      }
    if (advice === null) return undefined
    const why = reasons.join('; ') || 'it names no key copy'
    throw new GlynError(
      'ENTITY_NOT_FOUND',
      `the history has encrypted personal data, and its keys were not found: ${why}. Name their location with --keys. ${advice}`,
    )
  }

/** Audits the keys at `--keys`, or else those that {@link findKeys} finds. */
export const openKeyAudit = async (
  { keys, file }: { readonly keys: string | undefined; readonly file: string | null },
  advice: string | null,
  progress: ReadProgress,
): Promise<KeyAudit> =>
  new KeyAudit(keys === undefined ? findKeys(file, advice, progress) : await openLocation(keys, progress))
