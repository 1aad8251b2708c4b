// A thread with a small heap that opens the keys of a directory: it cannot hold them all.
import { parentPort, workerData } from 'node:worker_threads'
import { openSqliteKeyWriter } from '../../../../src/store/sqlite/keys/sqlite-key-writer.ts'

openSqliteKeyWriter(workerData as string).close()
parentPort?.postMessage('opened')
