// Backups that are made again and again, for example by a timer: each has the date in its name, and old ones go once there is a new one.
import { createReadStream, existsSync, statSync } from 'node:fs'
import { open, readdir, rm, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { GlynError } from '../core/errors.ts'
import { syncDirectory } from '../store/sync-directory.ts'
import type { BackupHeader } from './backup-contents.ts'
import { readBackup } from './read-backup.ts'

/** What a folder gets. */
const nameInFolder = 'glyn-node-{date}-{time}.backup'
const placeholders: Readonly<
  Record<string, { readonly pattern: string; readonly read: (iso: string) => string }>
> = {
  '{date}': { pattern: String.raw`\d{4}-\d\d-\d\d`, read: iso => iso.slice(0, 10) },
  '{time}': { pattern: String.raw`\d{6}`, read: iso => iso.slice(11, 19).replaceAll(':', '') },
}

export interface BackupName {
  /** Where the backup goes. */
  readonly file: string
  /** Others of the series have such names in the same folder. Null: it has no date, and is none of a series. */
  readonly pattern: RegExp | null
}

/** `path`: a folder that is there, or a file, whose name may have `{date}` and `{time}`. Both are UTC. Throws INVALID_ARGUMENT. */
export function nameBackup(path: string, timeMs: number): BackupName {
  const isFolder = existsSync(path) && statSync(path).isDirectory()
  const [folder, name] = isFolder ? [path, nameInFolder] : [dirname(path), basename(path)]
  const misplaced = Object.keys(placeholders).find(placeholder => folder.includes(placeholder))
  if (misplaced !== undefined)
    throw new GlynError('INVALID_ARGUMENT', `${path}: ${misplaced} is allowed in the name of the file only`)
  const iso = new Date(timeMs).toISOString()
  let file = name
  let pattern = escapeRegExp(name)
  for (const [placeholder, { read, pattern: own }] of Object.entries(placeholders)) {
    file = file.replaceAll(placeholder, read(iso))
    pattern = pattern.replaceAll(escapeRegExp(placeholder), own)
  }
  return { file: join(folder, file), pattern: file === name ? null : new RegExp(`^${pattern}$`) }
}

/** What a backup is called until it is whole. */
export const partOf = (file: string): string => `${file}.part`
const partEnd = partOf('')
/** One that nobody has written to for so long was left behind by a process that was killed: the next night has another name. */
const partMsMax = 3_600_000

const escapeRegExp = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')

export interface Pruned {
  readonly removed: readonly string[]
  /** What could not be read or removed, in words. */
  readonly problems: readonly string[]
}

/**
 * Removes all but the newest `keep` of the series, the one that was made just now among them. Only files with such a name that are backups of
 * this cluster are touched, and the newest one with a restore point stays in any case, as does the newest one without gaps. What was left behind half-written goes, too.
 */
export async function pruneBackups(
  { file, pattern }: { readonly file: string; readonly pattern: RegExp },
  { keep, newest }: { readonly keep: number; readonly newest: BackupHeader },
): Promise<Pruned> {
  const folder = dirname(file)
  const problems: string[] = []
  const found: { readonly path: string; readonly header: BackupHeader; readonly hasGaps: boolean }[] = [
    { path: file, header: newest, hasGaps: await hasGaps(file) },
  ]
  const halves: string[] = []
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    const isHalf = entry.name.endsWith(partEnd)
    const name = isHalf ? entry.name.slice(0, -partEnd.length) : entry.name
    if (!entry.isFile() || path === file || !pattern.test(name)) continue
    try {
      if (isHalf && Date.now() - (await stat(path)).mtimeMs < partMsMax) continue
      const header = await readHeader(path)
      if (header.cluster.clusterId !== newest.cluster.clusterId || header.takenAt > newest.takenAt) continue
      if (isHalf) halves.push(path)
      else found.push({ path, header, hasGaps: await hasGaps(path) })
    } catch (error) {
      problems.push(`${path} stays: ${error instanceof Error ? error.message : String(error)}`)
    }
  }
  found.sort((one, other) => (one.header.takenAt < other.header.takenAt ? 1 : -1))
  const best = found.find(({ header }) => header.restorePoint?.isMade === true)
  const complete = found.find(one => !one.hasGaps)
  const removed: string[] = []
  const old = found.slice(keep).filter(one => one !== best && one !== complete && one.path !== file)
  for (const path of [...halves, ...old.map(one => one.path)]) {
    try {
      await rm(path)
      removed.push(path)
    } catch (error) {
      problems.push(`${path} could not be removed: ${error instanceof Error ? error.message : String(error)}`)
    }
  }
  if (removed.length > 0) syncDirectory(folder)
  return { removed, problems }
}

/** Only the end of a backup says so, because the header is written before the gaps are known. */
async function hasGaps(path: string): Promise<boolean> {
  const handle = await open(path)
  try {
    const tail = Buffer.alloc(64)
    await handle.read(tail, 0, tail.length, Math.max(0, (await handle.stat()).size - tail.length))
    return tail.includes('"hasGaps":true}')
  } finally {
    await handle.close()
  }
}

async function readHeader(path: string): Promise<BackupHeader> {
  const source = createReadStream(path, { highWaterMark: 64 * 1024 })
  try {
    for await (const part of readBackup(source, path)) if (part.type === 'header') return part.header
    throw new GlynError('FILE_DAMAGED', `${path}: it has no header`)
  } finally {
    source.destroy()
  }
}
