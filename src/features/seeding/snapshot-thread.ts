// Copies one read model to a file, while its query keeps writing. The copy has its own thread, because it blocks.
import { createHash } from 'node:crypto'
import { createReadStream, statfsSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { workerData } from 'node:worker_threads'
import Sqlite from 'better-sqlite3'
import { readMark } from '../../readers/query/thread/read-model/building-mark.ts'
import {
  differenceOf,
  type ReadModelIdentity,
  readIdentity,
} from '../../readers/query/thread/read-model/read-model.ts'
import { readVerification } from '../../readers/query/verify/read-model-facts.ts'
import { parentChannel } from '../../threads/own-messages.ts'

export interface SnapshotInit {
  readonly from: string
  readonly to: string
  readonly identity: ReadModelIdentity
}

export interface Snapshot {
  readonly bytes: number
  /** In hexadecimal. */
  readonly sha256: string
  readonly positions: readonly (readonly [partition: number, index: number])[]
}

/** The space that must remain for commands. */
const freeBytesMin = 256 * 1024 ** 2
const allPages = 2 ** 31 - 1

/** Throws an Error that says why the read model must not be copied. */
async function takeSnapshot({ from, to, identity }: SnapshotInit): Promise<Snapshot> {
  const db = new Sqlite(from, { readonly: true, fileMustExist: true })
  let positions: Snapshot['positions']
  try {
    // The checks and the copy see one state.
    db.exec('begin')
    const found = readIdentity(db)
    // `rebuildOn: 'version'` is the author's word for an existing read model, but a new node must have the same code.
    if (found?.selection === undefined || differenceOf(found, { ...identity, rebuildOn: 'code' }) !== null)
      throw new Error('it has another version of the query')
    if (readMark(db) !== null) throw new Error('its read model is not complete')
    if (readVerification(db)?.isStale === true) throw new Error('its read model has stale rows')
    if (db.prepare('select 1 from glyn_parked').get() !== undefined)
      throw new Error('its read model has parked entries')
    const { bavail, bsize } = statfsSync(dirname(to))
    if (bavail * bsize < 2 * statSync(from).size + freeBytesMin) throw new Error('it lacks the disk space')
    positions = db
      .prepare<[], [number, number]>('select partition, position from glyn_checkpoint')
      .raw()
      .all()
    // Unlike VACUUM INTO, a backup keeps all rowids.
    await db.backup(to, { progress: () => allPages })
  } finally {
    db.close()
  }
  const hash = createHash('sha256')
  for await (const part of createReadStream(to)) hash.update(part as Buffer)
  return { bytes: statSync(to).size, sha256: hash.digest('hex'), positions }
}

parentChannel<never, Snapshot>().post(await takeSnapshot(workerData as SnapshotInit))
