// Builds the envelope that carries a command to its aggregate's leader. Nodes and mesh clients share it.

import { sentBy, type User } from '../../core/access/user.ts'
import {
  type AggregateKey,
  asRetry,
  type Command,
  type CommandEnvelope,
  toJsonCommand,
} from '../../core/aggregate/command.ts'
import { checkAggregateKey, checkName } from '../../core/aggregate/names.ts'
import { refuseOwnNames } from '../../core/aggregate/system-types.ts'
import { withCause } from '../../readers/reactions/cause.ts'
import { checkMetadata, checkRetry } from '../input/check-arguments.ts'
import type { ExecuteOptions } from '../node-api.ts'
import { callTimeoutMs, timeoutMsMax } from '../timeouts.ts'
import { createCommandId } from './command-id.ts'
import { readForLeader } from './execute-options.ts'

/** Throws INVALID_ARGUMENT. */
export function toEnvelope(
  aggregate: AggregateKey,
  command: Command,
  options: ExecuteOptions & { readonly [sentBy]?: User },
  createId: () => string = createCommandId,
): CommandEnvelope {
  checkAggregateKey(aggregate)
  checkName('command', command?.type)
  const commandId = options.commandId ?? createId()
  checkName('command id', commandId)
  const user = options[sentBy]
  // The server has put a user's id into that user's scope, which is reserved.
  refuseOwnNames({ type: aggregate.type, commandId: user === undefined ? commandId : '' })
  const metadata = withCause(checkMetadata(options.metadata ?? {}), aggregate.type)
  const conditions = readForLeader(options)
  const envelope = { ...conditions, aggregate, command: toJsonCommand(command), commandId, metadata }
  if (user !== undefined) return asRetry({ ...envelope, user }, checkRetry(options))
  // Clients also send a timeout that nobody chose, which must not override a lower limit of the node.
  const longTimeoutMs = Math.min(options.timeoutMs ?? 0, timeoutMsMax)
  return asRetry(
    longTimeoutMs > callTimeoutMs ? { ...envelope, longTimeoutMs } : envelope,
    checkRetry(options),
  )
}
