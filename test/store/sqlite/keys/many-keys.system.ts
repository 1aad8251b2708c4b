// A key store with a million keys opens in a thread with a small heap.
import { readdirSync, readFileSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import Database from 'better-sqlite3'
import t from 'tap'
import { createSubjectKey } from '../../../../src/store/event-cipher.ts'
import { keyBytesPath, keyDatabasePath } from '../../../../src/store/sqlite/keys/key-files.ts'
import { openSqliteKeyStore } from '../../../../src/store/sqlite/keys/sqlite-key-store.ts'

t.test('opening keys takes no memory for each of them: there may be more than a Set can hold', async t => {
  const directory = t.testdir()
  const store = await openSqliteKeyStore({ directory })
  const key = createSubjectKey('ann'.padEnd(43, 'x'), { type: 'account', id: '1' })
  await store.join({ keys: [key], forgotten: [] })
  await store.close()
  const keys = 1_000_000
  const database = new Database(keyDatabasePath(directory))
  database.pragma('synchronous = off')
  database.exec(`drop index keys_by_subject;
    with recursive n(i) as (select 1 union all select i + 1 from n where i + 1 < ${keys})
    insert into keys select printf('%08x', i), 's', 'c', 'x', i, 0, 0 from n`)
  database.close()
  truncateSync(keyBytesPath(directory), keys * 32)
  const worker = new Worker(new URL('./open-many-keys.ts', import.meta.url), {
    workerData: directory,
    resourceLimits: { maxOldGenerationSizeMb: 24 },
  })
  const outcome = await new Promise((resolve, reject) => worker.on('message', resolve).on('error', reject))
  t.equal(outcome, 'opened')
  const hasKey = (name: string): boolean =>
    readFileSync(join(directory, name)).includes(Buffer.from(key.key ?? []))
  t.same(readdirSync(directory).filter(hasKey), ['keys.bin'], 'no key was wiped')
})
