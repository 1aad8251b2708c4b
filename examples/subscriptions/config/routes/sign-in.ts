// Tells the page where users sign in. None of these values is a secret.
import { defineRoute } from 'glyn-node'
import { provider } from '../_provider.ts'

export default defineRoute({
  method: 'GET',
  path: '/api/sign-in',
  access: 'anyone',
  handle: () => Response.json(provider),
})
