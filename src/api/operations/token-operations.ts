// The HTTP routes of named access tokens.
import type { Operation } from './operation.ts'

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
    body: { json: 'NewToken' },
    answers: { 200: { json: 'CreatedToken' } },
    call: { method: 'tokens.create', bodyArguments: ['name'], isOnce: true },
  },
  'POST /v1/tokens/:name/rights': {
    id: 'allowToken',
    group: 'tokens',
    right: '*',
    audited: ['may'],
    summary: 'Adds permissions to an access token',
    body: { json: 'MoreRights' },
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
