// The HTTP routes of named access tokens.
import { z } from 'zod'
import { type Verb, verbs } from '../core/rights.ts'
import type { Operation } from './operation.ts'
import { named, schemaOf, time } from './schema-of.ts'
import type { OwnAccess, TokenStatus } from './tokens-api.ts'

const may = z
  .array(z.string())
  .describe(
    'Rights, such as `execute bank_account/* DepositMoney`, `query balance` or `metrics`. `*`: everything.',
  )

const fields = { name: z.string(), may, created: time(), expires: time().nullable() }
const status = schemaOf<TokenStatus>()('Token', z.object(fields))

const timeoutMs = z.int().min(1).optional()

const ownAccess = schemaOf<OwnAccess>()(
  'OwnAccess',
  z.object({
    name: z
      .string()
      .nullable()
      .describe('Of the token. Null for a caller without a name, who may do everything.'),
    may,
    verbs: z
      .array(z.enum(Object.keys(verbs) as [Verb, ...Verb[]]))
      .describe('The rights among them, whatever they are about; with those that others include.'),
  }),
)

export const tokenOperations = {
  'GET /v1/access': {
    id: 'getOwnAccess',
    group: 'tokens',
    right: 'any',
    summary: 'What the caller may do',
    answers: { 200: { json: ownAccess } },
  },
  'GET /v1/tokens': {
    id: 'getTokens',
    group: 'tokens',
    right: '*',
    summary: 'Who may do what',
    answers: { 200: { json: named('Tokens', z.array(status)) } },
    call: { method: 'tokens.list' },
  },
  'POST /v1/tokens': {
    id: 'createToken',
    group: 'tokens',
    right: '*',
    audited: ['name', 'may', 'expires'],
    summary: 'Creates a token with rights, and tells it this once',
    body: {
      json: named(
        'NewToken',
        z.strictObject({
          name: z.string().min(1),
          may,
          expires: time().nullable().optional().describe('It is valid until it is revoked when left out.'),
          timeoutMs,
        }),
      ),
    },
    answers: { 200: { json: named('CreatedToken', z.object({ ...fields, token: z.string() })) } },
    call: { method: 'tokens.create', bodyArguments: ['name'], isOnce: true },
  },
  'POST /v1/tokens/:name/rights': {
    id: 'allowToken',
    group: 'tokens',
    right: '*',
    audited: ['may'],
    summary: 'A token may do more',
    body: { json: named('MoreRights', z.strictObject({ may, timeoutMs })) },
    answers: { 200: { json: status } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'tokens.allow', bodyArguments: ['may'] },
  },
  'DELETE /v1/tokens/:name': {
    id: 'revokeToken',
    group: 'tokens',
    right: '*',
    audited: [],
    summary: 'A token opens nothing any more, on any node',
    answers: { 200: { json: named('RevokedToken', z.object({ revoked: z.string() })) } },
    errors: ['ENTITY_NOT_FOUND'],
    call: {
      method: 'tokens.revoke',
      toBody: (_: undefined, { args: [revoked] }) => ({ revoked }),
      fromBody: () => undefined,
    },
  },
} satisfies Readonly<Record<string, Operation>>
