// Counts the bytes that a node has written, together with those that it has only postponed.
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Sqlite from 'better-sqlite3'
import { eventually } from '../nodes.ts'
import { type Shop, type ShopNode, storeBytes, writtenBytes } from './shop-node.ts'

/** An idle node folds its tail and commits its read models within this time. */
const quietMs = 1500
/** Even an idle node writes a few pages. */
const quietBytesMax = 200_000

/** Copies a write-ahead log into its database, and returns the bytes that this took. */
async function checkpoint(path: string): Promise<number> {
  const db = new Sqlite(path, { fileMustExist: true })
  const before = writtenBytes('self')
  try {
    await eventually(`a checkpoint of ${path}`, async () => {
      const [result] = db.pragma('wal_checkpoint(passive)') as Record<
        'busy' | 'log' | 'checkpointed',
        number
      >[]
      return result?.busy === 0 && result.checkpointed === result.log ? null : 'the node is using the file'
    })
    return writtenBytes('self') - before
  } finally {
    db.close()
  }
}

/** Call it after a load. The checkpoints run in this process, because the counters of a node's threads end with the node. */
export async function finalBytes(shop: Shop, node: ShopNode): Promise<Record<'all' | 'store', number>> {
  await eventually('the last fold', async () => {
    const before = writtenBytes(node.pid())
    await sleep(quietMs)
    return writtenBytes(node.pid()) - before <= quietBytesMax ? null : 'the node is still writing'
  })
  const ofStore = await checkpoint(join(shop.folder, 'data/glyn.db'))
  let ofReadModels = 0
  for (const path of globSync(join(shop.folder, 'data/queries/*.db'))) ofReadModels += await checkpoint(path)
  return { all: writtenBytes(node.pid()) + ofStore + ofReadModels, store: storeBytes(node) + ofStore }
}
