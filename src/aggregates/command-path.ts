// What a feature needs to send a command to the leader of an aggregate.

import type { AggregateKey, CommandEnvelope } from '../core/aggregate/command.ts'
import type { Outcome } from '../core/aggregate/outcome.ts'
import type { Router } from '../registry/router.ts'
import type { AggregateHost } from './aggregate-host.ts'
import { type RemoteAggregates, sendCommand } from './remote-aggregates.ts'

export interface CommandPath {
  readonly router: Router
  readonly host: AggregateHost
  readonly remote: RemoteAggregates
  readonly partitionOf: (aggregate: AggregateKey) => number
}

export type SendCommand = (
  command: CommandEnvelope,
  options: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
) => Promise<Outcome>

/** Binds {@link sendCommand} to a node. Unlike `execute`, it accepts internal aggregates and counts nothing. */
export function createCommandSender({ router, host, remote, partitionOf }: CommandPath): SendCommand {
  const path = { router, host: () => host, remote, partitionOf }
  return (command, options) => sendCommand(path, command, options)
}
