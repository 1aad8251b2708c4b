// The HTTP routes of the archive.
import { z } from 'zod'
import {
  type ArchiveRepair,
  type ArchiveSync,
  archiveChangeMsDefault,
  archiveRepairMsDefault,
  archiveSyncMsDefault,
  type ConfirmedOff,
  type SkippedErasures,
} from './archive-api.ts'
import { type Operation, timeoutMs } from './operation.ts'
import { count, schemaOf, time } from './schema-of.ts'

const archiveSync = schemaOf<ArchiveSync>()(
  'ArchiveSync',
  z.object({
    location: z.string(),
    restorePoint: time().nullable().describe('The time of the newest restore point.'),
    keyLocation: z
      .string()
      .nullable()
      .describe('The URL of the key copy, or null if the cluster runs without `--keys-to`.'),
  }),
)

const archiveRepair = schemaOf<ArchiveRepair>()(
  'ArchiveRepair',
  z.union([
    z.object({
      isDone: z.literal(true),
      location: z.string(),
      checked: count().describe('The number of objects that were checked.'),
      repaired: z.array(z.object({ name: z.string(), problem: z.string(), newName: z.string() })),
      damaged: z.array(
        z.object({
          name: z.string(),
          problem: z.string(),
          reason: z.string().describe('Why the object was not repaired.'),
          isSuperseded: z.boolean().describe('The newest restore point does not need the object.'),
        }),
      ),
      cold: count().describe(
        'The number of objects that were skipped because they are in a cold storage class.',
      ),
    }),
    z.object({ isDone: z.literal(false), done: count(), total: count() }),
  ]),
)

const confirmedOff = schemaOf<ConfirmedOff>()(
  'ConfirmedOff',
  z.object({
    location: z.string().nullable().describe('The URL of the former archive, or null if none was missing.'),
    keyLocation: z
      .string()
      .nullable()
      .describe('The URL of the former key copy, or null if none was missing.'),
  }),
)

const skippedErasures = schemaOf<SkippedErasures>()(
  'SkippedErasures',
  z.object({ wasWaiting: z.boolean().describe('False if no recovery was waiting for the key copy.') }),
)

export const archiveOperations = {
  'POST /v1/archive/sync': {
    id: 'syncArchive',
    group: 'cluster',
    right: 'operate',
    summary: 'Waits until every acknowledged command is in the archive, and its keys are in the key copy',
    parameters: [timeoutMs],
    answers: { 200: { json: archiveSync } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.sync', timeoutMs: archiveSyncMsDefault },
  },
  'POST /v1/archive/repair': {
    id: 'repairArchive',
    group: 'cluster',
    right: 'operate',
    summary: 'Reads the whole archive, and rewrites missing and damaged objects',
    description:
      'After `timeoutMs` the response has the progress, and the repair continues. Repeat the request to wait for the same repair.',
    parameters: [timeoutMs],
    answers: { 200: { json: archiveRepair } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.repair', timeoutMs: archiveRepairMsDefault },
  },
  'POST /v1/archive/confirm-off': {
    id: 'confirmArchiveOff',
    group: 'cluster',
    right: 'operate',
    summary: 'Confirms that the cluster is meant to run without its former archive or key copy',
    parameters: [timeoutMs],
    answers: { 200: { json: confirmedOff } },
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
    answers: { 200: { json: skippedErasures } },
    errors: ['TIMEOUT'],
    call: { method: 'archive.skipErasures', timeoutMs: archiveChangeMsDefault },
  },
} satisfies Readonly<Record<string, Operation>>
