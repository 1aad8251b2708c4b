// Each process manager has a list of refused commands. It is an aggregate, so it survives restarts and leader changes.
// Operators inspect it, and resend or drop its commands.
import { type AnyAggregate, reject } from '../../core/aggregate/aggregate.ts'
import type { AggregateKey, Command } from '../../core/aggregate/command.ts'
import { systemPrefix } from '../../core/aggregate/system-types.ts'
import type { DomainEvent } from '../../core/events/event.ts'

/** A process manager's command that was rejected or could not be delivered, and is still unresolved. */
export interface RefusedCommand {
  /** The entry's id: `<step>.<number within the step>/<instance>`. */
  readonly entry: string
  readonly instance: string
  /** The target of the command. */
  readonly aggregate: AggregateKey
  /** The command's type. Its data is stored with the step that decided it. */
  readonly command: string
  /**
   * Set if the entry is not a command, but an event that the process manager failed to handle. `command` and
   * `aggregate` then describe that event.
   */
  readonly event?: string
  /** A domain rejection code, or an error code from docs/reference/errors.md. */
  readonly code: string
  readonly message: string
  /** The time of the last refusal, in ISO 8601. @format date-time */
  readonly time: string
  /**
   * The attempt number in the command's next id. A rejection is the permanent outcome of its id, so a retry needs a new
   * one. A command without an outcome keeps its id, because it may have been accepted. @count
   */
  readonly attempt: number
}

/** The `code` of a parked event at which the process manager was stopped for exceeding its time limit. */
export const stoppedCode = 'TIMEOUT'
/** The `code` of a parked event whose personal field the process manager has tried to read. */
export const personalFieldCode = 'personal_field'

export const refusedType = `${systemPrefix}refused`

/** Each process has one list, in the partition that its name hashes to, so any node can find it. */
export const refusedKey = (process: string): AggregateKey => ({ type: refusedType, id: process })

/** Keyed by entry, in the order of first refusal. */
export type RefusedCommands = Readonly<Record<string, RefusedCommand>>

/** Without a limit, a process that ignores refusals but has no `rejected` would fill the log. */
export const refusedMax = 1000
export const listFullCode = 'list_full'

type ListCommand = Command<'Refuse', RefusedCommand> | Command<'Settle', { readonly entry: string }>
type ListEvent =
  | { readonly type: 'Refused'; readonly data: RefusedCommand }
  | { readonly type: 'Settled'; readonly data: { readonly entry: string } }

/** The state can reach a few hundred kilobytes. */
const snapshotEvery = 1000

export const refusedAggregate: AnyAggregate = {
  type: refusedType,
  emptyState: {},
  frozenState: true,
  snapshotEvery,
  handle(commands: RefusedCommands, command: ListCommand) {
    const isListed = Object.hasOwn(commands, command.data.entry)
    if (command.type === 'Settle') return isListed ? { type: 'Settled', data: command.data } : []
    if (isListed || Object.keys(commands).length < refusedMax) return { type: 'Refused', data: command.data }
    return reject(listFullCode, `${refusedMax} commands are listed already`)
  },
  apply(commands: RefusedCommands, event: DomainEvent): RefusedCommands {
    const { type, data } = event as ListEvent
    if (type === 'Refused') return { ...commands, [data.entry]: data }
    const { [data.entry]: _, ...rest } = commands
    return rest
  },
}

/** Keeps only the ids of the entries. It changes the set, because a copy for each event makes a long history slow. */
export function applyToEntries(entries: Set<string>, { type, data }: ListEvent): Set<string> {
  if (type === 'Refused') entries.add(data.entry)
  else entries.delete(data.entry)
  return entries
}
