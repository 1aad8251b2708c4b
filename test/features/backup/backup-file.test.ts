// The file of a backup: whole or refused, with the place of the damage.
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { BackupSummary } from '../../../src/features/backup/backup-contents.ts'
import { readBackup } from '../../../src/features/backup/read-backup.ts'
import {
  readToEnd,
  rereadBackup,
  saveBackup,
  verifyBackup,
} from '../../../src/features/backup/save-backup.ts'
import { writeBackup } from '../../../src/features/backup/write-backup.ts'
import type { Entry } from '../../../src/raft/entry.ts'
import { eventually } from '../../support/eventually.ts'
import { bytesOf, cluster, copyOf, init, logs, pieces, signal } from './some-backup.ts'

const summaryOf = async (bytes: Buffer): Promise<BackupSummary> => await readToEnd(pieces(bytes), 'file', {})

t.test('what was written is read, entry by entry, with the tokens of all partitions', async t => {
  const bytes = await bytesOf()
  const found = new Map<number, Entry[]>()
  for await (const part of readBackup(pieces(bytes), 'file'))
    if (part.type === 'entries')
      found.set(part.partition, [...(found.get(part.partition) ?? []), ...part.entries])
  t.strictSame([...found.keys()], [1, 2, 3])
  for (const [partition, entries] of logs)
    t.strictSame(
      found
        .get(partition)
        ?.map(({ payload, hash, ...entry }) => ({ ...entry, payload: [...payload], hash: [...hash] })),
      entries.map(({ payload, hash, ...entry }) => ({ ...entry, payload: [...payload], hash: [...hash] })),
    )
  t.match(await summaryOf(bytes), {
    cluster,
    token: '1:202,2:2,3:113',
    entries: 317,
    events: 310,
    commands: 310,
    bytes: bytes.length,
    takenAt: '1970-01-01T00:00:00.000Z',
  })
  t.equal((await summaryOf(await bytesOf({ page: 1000 }))).hash, (await summaryOf(bytes)).hash)
})

t.test('a flipped bit is found wherever it is, and the entry is named', async t => {
  const bytes = await bytesOf()
  const marks = [0, 5, 19, 20, 25, bytes.length - 1, bytes.length - 5, bytes.length - 100]
  for (let at = 400; at < bytes.length; at += 997) marks.push(at)
  for (const at of marks) {
    const damaged = Buffer.from(bytes)
    damaged[at] = (damaged[at] ?? 0) ^ 1
    await t.rejects(summaryOf(damaged), { code: 'FILE_DAMAGED', message: /^file, byte \d+/ }, `byte ${at}`)
  }
  // The data of one event.
  const at = bytes.indexOf('{"by":57}')
  const damaged = Buffer.from(bytes)
  damaged[at + 6] = '9'.charCodeAt(0)
  await t.rejects(summaryOf(damaged), {
    code: 'FILE_DAMAGED',
    message: /, partition 1, index 59: its checksum does not match$/,
  })
})

t.test('a cut one is refused, and says where it ends', async t => {
  const bytes = await bytesOf()
  for (const length of [0, 10, 19, 200, bytes.length >> 1, bytes.length - 1])
    await t.rejects(summaryOf(bytes.subarray(0, length)), { code: 'FILE_DAMAGED' }, `${length} bytes`)
  await t.rejects(summaryOf(Buffer.concat([bytes, bytes.subarray(19)])), /it follows the end/)
  // At the end of a frame: everything that is there is good.
  const frame = bytes.readUInt32BE(19) + 8
  await t.rejects(
    summaryOf(bytes.subarray(0, 19 + frame)),
    /partition 1, index 1: the backup is truncated: its end is missing/,
  )
})

t.test('what fails on the way is told to the reader, and leaves no file', async t => {
  const file = join(t.testdir(), 'x.backup')
  const failing = writeBackup({ ...init, copy: copyOf({ failing: true }) })
  await t.rejects(saveBackup(failing, file, { signal }), /the disk is gone/)
  t.strictSame(readdirSync(join(file, '..')), [])
  const bytes = await bytesOf()
  await saveBackup(pieces(bytes), file, { signal })
  t.match(await verifyBackup(file), { entries: 317 })
  await t.rejects(saveBackup(pieces(bytes), file, { signal }), {
    code: 'INVALID_ARGUMENT',
    message: /already exists/,
  })
  await t.rejects(verifyBackup(join(file, 'no')), { code: 'INVALID_ARGUMENT' })
})

t.test('a saved file is read again with the same parts, and refused if it has changed', async t => {
  const file = join(t.testdir(), 'x.backup')
  const bytes = await bytesOf()
  const summary = await saveBackup(pieces(bytes), file, { signal })
  const reread = () => Array.fromAsync(rereadBackup(file, summary))
  t.match(await reread(), await Array.fromAsync(readBackup(pieces(bytes), 'file')))
  const middle = bytes.length >> 1
  for (const changed of [bytes.with(middle, bytes.readUint8(middle) ^ 1), bytes.subarray(0, -1)]) {
    writeFileSync(file, changed)
    await t.rejects(reread(), { code: 'FILE_DAMAGED', message: /has changed since it was written/ })
  }
})

t.test('of two that write the same file one ends, and what it leaves is whole', async t => {
  const file = join(t.testdir(), 'x.backup')
  const bytes = await bytesOf()
  const gate = Promise.withResolvers<void>()
  const slow = async function* (): AsyncGenerator<Uint8Array> {
    yield bytes.subarray(0, 5000)
    await gate.promise
    yield bytes.subarray(5000)
  }
  const first = saveBackup(slow(), file, { signal })
  const refused = t.rejects(first, { code: 'INVALID_ARGUMENT', message: /another backup is being written/ })
  await eventually(() => existsSync(`${file}.part`), 'the first has begun')
  await saveBackup(pieces(bytes), file, { signal })
  gate.resolve()
  await refused
  t.match(await verifyBackup(file), { entries: 317 })
  t.strictSame(readdirSync(join(file, '..')), ['x.backup'])
})
