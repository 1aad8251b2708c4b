// Marks the responses of the API with the method that the node received. See `client/own-answers.ts`.
import type { FastifyReply, FastifyRequest } from 'fastify'
import { methodHeader } from '../api/http/media-types.ts'

/** Static files and the application's routes get no mark, because a client must not take them for results of the API. */
export function markMethod({ is404, url, method }: FastifyRequest, reply: FastifyReply): void {
  if (!is404 || url.startsWith('/v1/')) reply.header(methodHeader, method)
}
