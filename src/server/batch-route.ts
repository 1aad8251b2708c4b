// Many commands over one connection.
import type { FastifyInstance } from 'fastify'
import { createCommandId } from '../api/command-id.ts'
import { parseBatchRequest, parseJson } from '../api/command-request.ts'
import { executeCommand } from './aggregate-routes.ts'
import { addLineRoute, type LineCall, lineKeyOf } from './line-calls.ts'
import type { ServerContext } from './server-context.ts'

/**
 * `POST /v1/batch`: each line is a command with `type`, `id`, `command`, `data` and an optional `key`, which defaults
 * to the line number. Responses are `{"key","outcome"}` or `{"key","error"}`, in order of completion. Commands of one
 * aggregate run in line order. With `Prefer: in-order`, a command that may not have been executed fails those after it.
 */
export function addBatchRoute(app: FastifyInstance, context: ServerContext): void {
  addLineRoute(app, context, {
    path: '/v1/batch',
    hasCommands: true,
    parse(line, lineNumber): LineCall {
      const where = `line ${lineNumber}`
      const value = parseJson(line, where)
      const input = parseBatchRequest(value, where, ['key'])
      const { commandId = createCommandId() } = input
      const command = { ...input, commandId }
      const key = lineKeyOf(value, lineNumber)
      return {
        key,
        about: command,
        lane: `${command.type}\0${command.id}`,
        commandId,
        async run({ node, errorBodyOf, ...from }) {
          try {
            return { key, outcome: await executeCommand({ ...context, node: () => node }, command, from) }
          } catch (error) {
            return { key, error: errorBodyOf(error) }
          }
        },
      }
    },
  })
}
