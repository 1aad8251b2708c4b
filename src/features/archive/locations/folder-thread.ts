// The thread that reads the names in one large folder.
import { workerData } from 'node:worker_threads'
import { parentChannel } from '../../../threads/own-messages.ts'
import { type FolderNames, type FolderQuery, readNames } from './folder-names.ts'

parentChannel<never, FolderNames>().post(await readNames(workerData as FolderQuery))
