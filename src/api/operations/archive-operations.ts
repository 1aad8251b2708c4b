// The HTTP routes of the archive.
import {
  archiveChangeMsDefault,
  archiveRepairMsDefault,
  archiveSyncMsDefault,
  saveKeysMsDefault,
} from '../history/archive-api.ts'
import { type Operation, timeoutMs } from './operation.ts'

export const archiveOperations = {
  'POST /v1/archive/sync': {
    id: 'syncArchive',
    group: 'cluster',
    right: 'operate',
    summary: 'Waits until every acknowledged command is in the archive, and its keys are in the key copy',
    parameters: [timeoutMs],
    answers: { 200: { json: 'ArchiveSync' } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.sync', timeoutMs: archiveSyncMsDefault },
  },
  'POST /v1/archive/keys': {
    id: 'saveKeys',
    group: 'events',
    right: 'events',
    summary: 'Saves the encryption keys that a backup needs, in the key copy or in a folder of the node',
    description: '`glyn-node backup` calls it. The response has no keys.',
    body: { json: 'KeysToSave' },
    answers: { 200: { json: 'SavedKeys' } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.saveKeys', bodyArguments: [], timeoutMs: saveKeysMsDefault },
  },
  'POST /v1/archive/repair': {
    id: 'repairArchive',
    group: 'cluster',
    right: 'operate',
    summary: 'Reads the whole archive, and rewrites missing and damaged objects',
    description:
      'After `timeoutMs` the response has the progress, and the repair continues. Repeat the request to wait for the same repair.',
    parameters: [timeoutMs],
    answers: { 200: { json: 'ArchiveRepair' } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.repair', timeoutMs: archiveRepairMsDefault },
  },
  'POST /v1/archive/confirm-off': {
    id: 'confirmArchiveOff',
    group: 'cluster',
    right: 'operate',
    summary: 'Confirms that the cluster is meant to run without its former archive or key copy',
    parameters: [timeoutMs],
    answers: { 200: { json: 'ConfirmedOff' } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.confirmOff', timeoutMs: archiveChangeMsDefault },
  },
  'POST /v1/archive/skip-erasures': {
    id: 'skipErasures',
    group: 'cluster',
    right: 'operate',
    summary: 'After a recovery, lets the members decrypt although they cannot read the key copy',
    description: 'Subjects whose erasure the survivors have missed are readable until the copy returns.',
    parameters: [timeoutMs],
    answers: { 200: { json: 'SkippedErasures' } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.skipErasures', timeoutMs: archiveChangeMsDefault },
  },
} satisfies Readonly<Record<string, Operation>>
