// Signs users in without an identity provider. Only `glyn-node dev` allows it.
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { DevelopmentSignIn, SignIn } from '../../api/access/users-api.ts'
import { signInRoute, userOperations } from '../../api/operations/user-operations.ts'
import { isLoopback, isLoopbackHost } from '../../core/access/loopback.ts'
import { GlynError } from '../../core/errors.ts'
import { checkBody } from '../routes/call-routes.ts'

const validForMsDefault = 3_600_000
const validForMsMax = 30 * 86_400_000

/** `signIn` is undefined except under `dev`. */
export function addSignInRoute(app: FastifyInstance, signIn: SignIn | undefined): void {
  function admit(request: FastifyRequest): SignIn {
    if (signIn === undefined)
      throw new GlynError(
        'FORBIDDEN',
        'only `glyn-node dev --users` signs users in. Use your identity provider',
      )
    if (!isLocal(request))
      throw new GlynError(
        'FORBIDDEN',
        'the development sign-in works only on the machine of the node, at localhost',
      )
    return signIn
  }
  // The route needs no credentials, so it refuses a request before the body is read.
  const onRequest = async (request: FastifyRequest): Promise<void> => void admit(request)
  app.post(signInRoute, { onRequest }, async request => {
    const body = checkBody(request.body, userOperations[`POST ${signInRoute}`].body.json)
    const { subject = '', claims = {}, validForMs = validForMsDefault } = body as Partial<DevelopmentSignIn>
    if (validForMs > validForMsMax)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `validForMs is ${validForMs}; allowed: up to ${validForMsMax} (30 days)`,
      )
    return await admit(request)({ subject, claims, validForMs })
  })
}

/** The host matters too, because a page can point its own name at loopback. */
const isLocal = ({ headers: { host = '' }, raw: { socket } }: FastifyRequest): boolean =>
  isLoopbackHost(host) && isLoopback(socket.remoteAddress?.replace(/^::ffff:/, '') ?? '')
