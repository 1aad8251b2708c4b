// Refuses a call that is meant for another cluster, before anything of it is executed. See `client/cluster-choice.ts`.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { clusterHeader } from '../api/http/media-types.ts'
import { statusOfError } from '../api/http/status-of-error.ts'
import { mistakenClusterError, standingOf } from '../api/status/cluster-standing.ts'
import { GlynError, toErrorBody } from '../core/errors.ts'
import type { ServerContext } from './server-context.ts'

const preference = /(?:^|,)\s*cluster(?:=([\w.-]{1,100}))?\s*(?:,|$)/

/**
 * Returns true if it has refused the request. It runs before authentication, because another cluster does not know the
 * caller's credentials. Throws UNAVAILABLE while the node starts, because its cluster is not known yet.
 */
export function refuseOtherCluster(
  { headers: { prefer } }: FastifyRequest,
  reply: FastifyReply,
  context: Pick<ServerContext, 'node'>,
): boolean {
  const asked = prefer === undefined ? null : preference.exec(String(prefer))
  const standing = asked === null ? undefined : standingOf(context.node())
  if (standing === undefined) return false
  const name = standing.name()
  reply.header(clusterHeader, name)
  const [id] = name.split(' ')
  const expected = asked?.[1] ?? id
  if (expected === id && !standing.isMistaken()) return false
  const text = standing.isMistaken()
    ? mistakenClusterError().message
    : `the call is for cluster ${expected}, but this node belongs to cluster ${id}. Check the address`
  // With this code, clients know that the call had no effect, and try their next address.
  const error = toErrorBody(new GlynError('NODE_NOT_RUNNING', text))
  void reply.code(statusOfError.NODE_NOT_RUNNING).send({ error })
  return true
}
