// The HTTP routes that erase personal data and handle lost keys.
import { z } from 'zod'
import { aggregateKey } from './event-schemas.ts'
import type { LostKeys, SubjectReport } from './node-api.ts'
import { type Operation, timeoutMs, timeoutMsMax } from './operation.ts'
import { count, named, schemaOf } from './schema-of.ts'

const subjectReport = schemaOf<SubjectReport>()(
  'SubjectReport',
  z.object({
    subject: z.string(),
    reference: z.string().describe('The pseudonym that stands for the subject in key files.'),
    complete: z
      .boolean()
      .describe(
        'True once every member has destroyed the keys, every affected aggregate has a tombstone in its log, and the keys have left the key copy.',
      ),
    members: z.array(
      z.object({
        peerId: z.string(),
        name: z.string(),
        state: z.enum(['forgotten', 'remembers', 'unknown']),
        keys: count().nullable(),
        untold: count().nullable(),
        error: z.string().nullable(),
      }),
    ),
    notReached: z
      .array(z.object({ text: z.string(), nodes: z.array(z.string()) }))
      .describe('Where the data may remain, each with advice and the names of the affected members.'),
    keyCopy: z
      .object({
        location: z.string(),
        isRemoved: z.boolean().describe('False while the removal is pending.'),
        problem: z.string().nullable(),
        otherClusters: z
          .array(z.string())
          .describe('The ids of other clusters that have keys in the same location.'),
      })
      .optional()
      .describe('With `--keys-to`: whether the keys have left the key copy.'),
  }),
)

const lostKeys = schemaOf<LostKeys>()(
  'LostKeys',
  z.object({
    keys: count(),
    events: count().describe('The number of events that cannot be decrypted.'),
    aggregates: z.array(aggregateKey).describe('The first ten aggregates with such events.'),
    notAsked: z.array(z.string()).describe('The names of the members that did not report their keys.'),
  }),
)

const subject = { subject: z.string(), timeoutMs: z.int().min(1).optional() }

export const erasureOperations = {
  'POST /v1/subjects/forget': {
    id: 'forgetSubject',
    group: 'cluster',
    right: 'forget',
    audited: ['force'],
    summary: 'Permanently destroys the keys of a subject on every node',
    body: { json: named('SubjectToForget', z.object({ ...subject, force: z.boolean().optional() })) },
    answers: { 200: { json: subjectReport } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'forget', bodyArguments: ['subject'] },
  },
  'POST /v1/subjects/status': {
    id: 'getSubjectStatus',
    group: 'cluster',
    right: 'forget',
    summary: 'Reports which members have forgotten a subject',
    body: { json: named('Subject', z.object(subject)) },
    answers: { 200: { json: subjectReport } },
    call: { method: 'forgetStatus', bodyArguments: ['subject'], timeoutMs: 2000 },
  },
  'GET /v1/lost-keys': {
    id: 'getLostKeys',
    group: 'cluster',
    right: 'forget',
    summary: 'Finds the encryption keys that events need but no member has',
    description: 'It reads the whole history.',
    parameters: [timeoutMs],
    answers: { 200: { json: lostKeys } },
    errors: ['TIMEOUT'],
    call: { method: 'lostKeys', timeoutMs: timeoutMsMax },
  },
  'DELETE /v1/lost-keys': {
    id: 'forgetLostKeys',
    group: 'cluster',
    right: 'forget',
    audited: [],
    summary: 'Declares the missing keys permanently lost, so that readers continue past their events',
    parameters: [timeoutMs],
    answers: { 200: { json: lostKeys } },
    errors: ['TIMEOUT'],
    call: { method: 'forgetLostKeys', timeoutMs: timeoutMsMax },
  },
} satisfies Readonly<Record<string, Operation>>
