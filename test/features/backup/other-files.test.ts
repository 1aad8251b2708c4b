// A file or a location of the wrong kind is refused with advice that fits it.
import { Readable } from 'node:stream'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { openObjectStore } from '../../../src/features/archive/locations/open-object-store.ts'
import { backupMagic } from '../../../src/features/backup/backup-frames.ts'
import { readBackup } from '../../../src/features/backup/read-backup.ts'
import { readExport } from '../../../src/features/export/export-reader.ts'

t.test('import and restore name the command that reads the file', async t => {
  for (const [read, bytes, message] of [
    [readExport, backupMagic, /not the header of a glyn-node export.*`glyn-node restore`/],
    [readExport, Buffer.from('SQLite format 3\0\n'), /not UTF-8 text.*binary data/],
    [readExport, Buffer.alloc(0), /the file is empty/],
    [readBackup, Buffer.alloc(0), /the file is empty/],
    [
      readBackup,
      gzipSync(backupMagic),
      /Unpack a compressed file first, and load an export with `glyn-node import`/,
    ],
  ])
    await t.rejects(read(Readable.from([bytes]), 'file').next(), { code: 'FILE_DAMAGED', message })
})

t.test('an invalid bucket URL gets the syntax of its parameters', async t => {
  for (const parameters of [
    'endpoint=127.0.0.1:1',
    'endpoint=localhost:1',
    'endpoint=http://127.0.0.1:1&regoin=eu',
  ])
    await t.rejects(async () => await openObjectStore(`s3://bucket/bank?${parameters}`), {
      message: /optionally with \?endpoint=https:\/\/host and &region=name/,
    })
})
