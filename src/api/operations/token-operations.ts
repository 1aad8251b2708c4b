// The HTTP routes of named access tokens.
import { z } from 'zod'
import type { Operation } from './operation.ts'
import { named, time } from './request-schemas.ts'

const may = z
  .array(z.string())
  .describe(
    'Permissions, such as `execute bank_account/* DepositMoney`, `query balance` or `metrics`. `*` allows everything.',
  )

const timeoutMs = z.int().min(1).optional()

export const tokenOperations = {
  'GET /v1/access': {
    id: 'getOwnAccess',
    group: 'tokens',
    right: 'any',
    summary: 'Returns the permissions of the caller',
    answers: { 200: { json: 'OwnAccess' } },
  },
  'GET /v1/tokens': {
    id: 'getTokens',
    group: 'tokens',
    right: '*',
    summary: 'Lists the access tokens with their permissions',
    answers: { 200: { json: 'Tokens' } },
    call: { method: 'tokens.list' },
  },
  'POST /v1/tokens': {
    id: 'createToken',
    group: 'tokens',
    right: '*',
    audited: ['name', 'may', 'expires'],
    summary: 'Creates an access token, and returns its secret only this once',
    body: {
      json: named(
        'NewToken',
        z.strictObject({
          name: z.string().min(1),
          may,
          expires: time()
            .nullable()
            .optional()
            .describe('If omitted, the token is valid until it is revoked.'),
          timeoutMs,
        }),
      ),
    },
    answers: { 200: { json: 'CreatedToken' } },
    call: { method: 'tokens.create', bodyArguments: ['name'], isOnce: true },
  },
  'POST /v1/tokens/:name/rights': {
    id: 'allowToken',
    group: 'tokens',
    right: '*',
    audited: ['may'],
    summary: 'Adds permissions to an access token',
    body: { json: named('MoreRights', z.strictObject({ may, timeoutMs })) },
    answers: { 200: { json: 'Token' } },
    errors: ['ENTITY_NOT_FOUND'],
    call: { method: 'tokens.allow', bodyArguments: ['may'] },
  },
  'DELETE /v1/tokens/:name': {
    id: 'revokeToken',
    group: 'tokens',
    right: '*',
    audited: [],
    summary: 'Revokes an access token on every node',
    answers: { 200: { json: 'RevokedToken' } },
    errors: ['ENTITY_NOT_FOUND'],
    call: {
      method: 'tokens.revoke',
      toBody: (_: undefined, { args: [revoked] }) => ({ revoked }),
      fromBody: () => undefined,
    },
  },
} satisfies Readonly<Record<string, Operation>>
