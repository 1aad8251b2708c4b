// Many commands over one connection.
import type { FastifyInstance } from 'fastify'
import { createCommandId } from '../../api/commands/command-id.ts'
import { parseBatchRequest, parseJson } from '../../api/commands/command-request.ts'
import { callTimeoutMs, timeoutMsMax } from '../../api/timeouts.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { isEarlyRefusal } from '../../core/errors.ts'
import { systemClock } from '../../platform/system-clock.ts'
import { overloadBackoff, retrying } from '../../time/waiting.ts'
import type { ServerContext } from '../server-context.ts'
import { executeCommand } from './aggregate-routes.ts'
import { addLineRoute, type LineCall, lineKeyOf } from './line-calls.ts'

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
            return { key, outcome: await executeLine({ ...context, node: () => node }, command, from) }
          } catch (error) {
            return { key, error: errorBodyOf(error) }
          }
        },
      }
    },
  })
}

/**
 * A line that an overloaded leader refuses is repeated, until its own timeout if it has one. It keeps its place among the
 * running lines meanwhile, so the connection is read more slowly.
 */
async function executeLine(
  context: ServerContext,
  command: Parameters<typeof executeCommand>[1],
  from: Parameters<typeof executeCommand>[2],
): Promise<Outcome> {
  const deadlineMs = systemClock.now() + (command.timeoutMs ?? timeoutMsMax)
  const mayRetry = (error: unknown): boolean => isEarlyRefusal(error) && !context.closing.aborted
  try {
    return await executeCommand(context, command, from)
  } catch (error) {
    if (!mayRetry(error)) throw error
    // The error may be that of the predecessor.
    await from.before?.settled
    const leftMs = deadlineMs - systemClock.now()
    if (leftMs < overloadBackoff.backoffMsMin) throw error
    return await retrying(
      ({ timeoutMs }) => executeCommand(context, { ...command, timeoutMs }, { ...from, before: undefined }),
      {
        clock: systemClock,
        random: Math.random,
        backoff: overloadBackoff,
        timeoutMs: leftMs,
        attemptMsMax: command.timeoutMs ?? callTimeoutMs,
        signal: from.signal,
        mayRetry,
      },
    )
  }
}
