// Tells the commands that glyn-node sends itself from those of the application. Their ids and types are stored and sent.
import { claimCommand } from '../core/aggregate/claims.ts'
import type { CommandEnvelope } from '../core/aggregate/command.ts'
import { forgetIdPrefix, removeIdPrefix } from '../core/aggregate/system-types.ts'
import { acceptLossCommand } from '../core/history/lost-events.ts'
import { holdsId } from './claims.ts'

export interface CommandKind {
  readonly name: 'application' | 'claim' | 'holds' | 'forget' | 'remove' | 'accept-loss'
  /** If false, the command also works for a type whose file is gone. */
  readonly needsCode: boolean
  /** Whether an aggregate that has ended still takes the command. */
  readonly reachesEnded: boolean
  /** Whether `expectedSequence` and `unless` apply. */
  readonly checksConditions: boolean
}

const kinds = {
  application: { name: 'application', needsCode: true, reachesEnded: false, checksConditions: true },
  claim: { name: 'claim', needsCode: true, reachesEnded: true, checksConditions: true },
  holds: { name: 'holds', needsCode: true, reachesEnded: true, checksConditions: false },
  forget: { name: 'forget', needsCode: false, reachesEnded: true, checksConditions: false },
  remove: { name: 'remove', needsCode: false, reachesEnded: true, checksConditions: true },
  acceptLoss: { name: 'accept-loss', needsCode: false, reachesEnded: false, checksConditions: true },
} as const

export function kindOf({ commandId, command }: CommandEnvelope): CommandKind {
  if (commandId === holdsId) return kinds.holds
  if (commandId.startsWith(forgetIdPrefix)) return kinds.forget
  if (commandId.startsWith(removeIdPrefix)) return kinds.remove
  if (command.type === acceptLossCommand) return kinds.acceptLoss
  return command.type === claimCommand ? kinds.claim : kinds.application
}
