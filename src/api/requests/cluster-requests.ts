// The schemas of the requests that administer a cluster, its subjects and its access.
import { z } from 'zod'
import { ticketMsDefault, ticketMsMax } from '../access/ticket-api.ts'

const may = z
  .array(z.string())
  .describe(
    'Permissions, such as `execute bank_account/* DepositMoney`, `query balance` or `metrics`. `*` allows everything.',
  )

const timeoutMs = z.int().min(1).optional()

const subject = { subject: z.string(), timeoutMs }

const validForMs = z
  .int()
  .min(1)
  .optional()
  .describe(
    `How long the ticket is valid. The default is ${ticketMsDefault}, and the maximum ${ticketMsMax}.`,
  )

export const clusterRequests = {
  KeysToSave: z.strictObject({
    folder: z.string().optional().describe('The `file:` URL of an existing folder named `glyn-keys`.'),
    timeoutMs,
  }),
  SettingsToChange: z
    .object({
      replicas: z.int().min(0).describe('The maximum number of voters per partition. It must be odd.'),
      replaceAfterMs: z
        .int()
        .min(0)
        .describe(
          'How long a member may be down before its replicas are reassigned. 0 disables reassignment.',
        ),
      placement: z.enum(['hash', 'ring']).describe('How replicas are placed. A change moves data.'),
    })
    .partial(),
  SubjectToForget: z.object({
    ...subject,
    force: z.boolean().optional(),
    acceptUnencrypted: z.boolean().optional(),
    until: z.enum(['clean', 'due']).optional(),
  }),
  Subject: z.object(subject),
  // A `type` or an `id` in the body would narrow the permission that is checked.
  SubjectToFind: z.strictObject(subject),
  FinishedBackup: z.strictObject({
    cluster: z.string().describe('The id of the cluster that was backed up.'),
    takenAt: z.iso.datetime().describe('When the backup started, as in its header.'),
    isRepeated: z.boolean().describe('True if backups recur.'),
  }),
  NewAnswerTicket: z.strictObject({
    parameters: z
      .record(z.string(), z.unknown())
      .optional()
      .describe('The only parameters that the ticket allows. The default is `{}`.'),
    validForMs,
  }),
  NewEventsTicket: z.strictObject({ validForMs }),
  NewToken: z.strictObject({
    name: z.string().min(1),
    may,
    expires: z.iso
      .datetime()
      .nullable()
      .optional()
      .describe('If omitted, the token is valid until it is revoked.'),
    timeoutMs,
  }),
  MoreRights: z.strictObject({ may, timeoutMs }),
  DevelopmentSignIn: z.strictObject({
    subject: z.string().min(1).describe('The `sub` claim.'),
    claims: z.record(z.string(), z.unknown()).optional().describe('Further claims.'),
    validForMs: z.int().min(1).optional().describe('Defaults to one hour.'),
  }),
}
