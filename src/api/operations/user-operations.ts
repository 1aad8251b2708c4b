// The HTTP route that signs users in during development.
import { z } from 'zod'
import type { Operation } from './operation.ts'
import { named } from './request-schemas.ts'

export const signInRoute = '/v1/dev/sign-in'

export const userOperations = {
  [`POST ${signInRoute}` as const]: {
    id: 'signInForDevelopment',
    group: 'tokens',
    right: 'open',
    summary: 'Returns a JWT for any user, during development',
    description: 'Only `glyn-node dev --users` serves this route, and only to callers on the same machine.',
    body: {
      json: named(
        'DevelopmentSignIn',
        z.strictObject({
          subject: z.string().min(1).describe('The `sub` claim.'),
          claims: z.record(z.string(), z.unknown()).optional().describe('Further claims.'),
          validForMs: z.int().min(1).optional().describe('Defaults to one hour.'),
        }),
      ),
    },
    answers: {
      200: { json: 'SignedJwt' },
    },
  },
} satisfies Readonly<Record<string, Operation>>
