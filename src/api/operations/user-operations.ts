// The HTTP route that signs users in during development.
import type { Operation } from './operation.ts'

export const signInRoute = '/v1/dev/sign-in'

export const userOperations = {
  [`POST ${signInRoute}` as const]: {
    id: 'signInForDevelopment',
    group: 'tokens',
    right: 'open',
    summary: 'Returns a JWT for any user, during development',
    description: 'Only `glyn-node dev --users` serves this route, and only to callers on the same machine.',
    body: { json: 'DevelopmentSignIn' },
    answers: {
      200: { json: 'SignedJwt' },
    },
  },
} satisfies Readonly<Record<string, Operation>>
