// Types for commands, their options and their context.

import type { User } from '../access/user.ts'
import { GlynError } from '../errors.ts'
import type { Position } from '../history/position.ts'
import { NotJson, toJson } from '../json/json.ts'
import { checkDepth } from '../json/json-depth.ts'
import { checkEncodable } from '../json/json-size.ts'
import { checkBytes, limits } from '../limits.ts'

/** The address of one aggregate. Both parts are non-empty and at most `limits.nameBytesMax` bytes of UTF-8. */
export interface AggregateKey {
  readonly type: string
  readonly id: string
}

/** A command in domain code: `{ type: 'DepositMoney', data: { amount: 100 } }`. */
export interface Command<Type extends string = string, Data = unknown> {
  readonly type: Type
  readonly data: Data
}

/** Makes `data` optional for each command for which its default, `{}`, is valid. */
export type WithOptionalData<Cmd> = Cmd extends Command
  ?
      | Cmd
      | (Record<never, never> extends Cmd['data']
          ? { readonly type: Cmd['type']; readonly data?: undefined }
          : never)
  : never

/** A flat map of strings that is copied from a command to its events, such as a trace id or the user. */
export type Metadata = Readonly<Record<string, string>>

/**
 * The third argument of `handle`: `handle(state, command, { id, time })`. The context is fixed when the command is
 * decided. The decision is stored, so a retry gets the first outcome regardless of the current time.
 */
export interface CommandContext {
  /** The id of the aggregate. */
  readonly id: string
  /** The sequence of the aggregate's last event before this command, or 0 if it has none. */
  readonly sequence: number
  /**
   * The leader's time, as ISO 8601 in UTC. It becomes the `time` of the new events and may be earlier than that of a
   * previous event.
   */
  readonly time: string
  readonly commandId: string
  /** The metadata that the caller sent. It is copied to the events. */
  readonly metadata: Metadata
  /**
   * The signed-in user who sent this command. It is absent for every other sender, such as an access token or a process
   * manager.
   */
  readonly user?: User
  /**
   * The aggregate that sent this command with `group.execute` or `group.try`. It is absent for a command from outside the
   * group, and no client can set it. `user` remains the sender of the whole command.
   */
  readonly caller?: AggregateKey
  /** Gives access to the other aggregates of the group. Its methods throw unless the type is `grouped`. */
  readonly group: AggregateGroup
}

/** A command refused by a business rule. It is created with `reject` and returned, never thrown. */
export interface Rejection<Code extends string = string> {
  readonly rejected: true
  readonly code: Code
  readonly message: string
  readonly details?: unknown
}

/** A definition, or the name of an aggregate type. */
type Target =
  | string
  | {
      readonly type: string
      readonly emptyState: unknown
      readonly '~types'?: { readonly sent: unknown } | undefined
    }

/**
 * Lets a command read and change the other aggregates of its group (see `grouped`). All changes commit atomically.
 */
export interface AggregateGroup {
  /**
   * Returns another aggregate's state, including this command's changes so far. Without events, this is the empty
   * state.
   */
  state<Of extends Target>(
    aggregate: Of,
    id: string,
  ): Of extends { readonly emptyState: infer State } ? State : unknown
  /**
   * Runs a command on another aggregate as part of this one: `group.execute(seat, 'course-7/seat-12', { type: 'Take',
   * data: { … } })`. If that aggregate rejects it, this command is rejected too and nothing changes. Its `handle` may
   * use the group in turn.
   */
  execute<Of extends Target>(aggregate: Of, id: string, command: CommandTo<Of>): void
  /**
   * Like `execute`, but returns the rejection, or undefined if the command is accepted. A rejected command changes
   * nothing, and neither do the commands that it has sent. A taken unique value, an ended aggregate and a forgotten subject
   * are rejections too, with the codes `claimed`, `AGGREGATE_ENDED` and `SUBJECT_FORGOTTEN`. Other errors are thrown.
   */
  try<Of extends Target>(aggregate: Of, id: string, command: CommandTo<Of>): Rejection | undefined
}

type CommandTo<Of> = Of extends { readonly '~types'?: infer Types }
  ? NonNullable<Types> extends { readonly sent: infer Sent }
    ? Sent | WithOptionalData<Sent>
    : Command
  : { readonly type: string; readonly data?: unknown }

/**
 * An append condition: the command is refused if the group has a matching event after `after`. An omitted list matches
 * everything.
 */
export interface Unless {
  /** The position token or `position` of the caller's read. After several reads, pass the earliest. */
  readonly after: string | Position
  readonly aggregateTypes?: readonly string[]
  /** A renamed event type matches under both names. */
  readonly eventTypes?: readonly string[]
  readonly aggregateIds?: readonly string[]
}

/** Conditions that the aggregate's leader checks before it decides a command. */
export interface CommandOptions {
  /**
   * Enables optimistic concurrency control. Pass the `sequence` of the state that the command is based on, or 0 for an
   * aggregate without events. On a mismatch, the command fails with SEQUENCE_CONFLICT and `details.sequence` holds the
   * current sequence. A retry of an accepted command gets the original outcome.
   */
  readonly expectedSequence?: number
  /**
   * For a grouped aggregate, fails the command with SEQUENCE_CONFLICT if a matching event was committed after the
   * caller's read. A retry of an accepted command gets the original outcome.
   */
  readonly unless?: Unless
  /**
   * A position token. In the global order (`order: 'cluster'`), this command's events come after that position. Throws
   * QUERY_LAGGING if the order does not reach it in time. If no reader uses the global order, the command is decided
   * immediately.
   */
  readonly after?: string
}

/**
 * The RPC method that carries each option to the leader, in release order. The last option that is set determines the
 * method. A release that would ignore the option does not know the method, and refuses the request.
 */
export const commandOptionMethods: Readonly<Record<keyof CommandOptions, string>> = {
  expectedSequence: 'aggregate.execute-at',
  unless: 'aggregate.execute-unless',
  after: 'aggregate.execute-after',
}

/** A command on its way to the leader of its aggregate. A retry carries the same `commandId`. */
export interface CommandEnvelope extends CommandOptions {
  readonly aggregate: AggregateKey
  readonly command: Command
  readonly commandId: string
  readonly metadata: Metadata
  /** Only members may send this field. */
  readonly user?: User
  /** How long the check of the user's permission still held when the command was sent. */
  readonly permittedForMs?: number
  /** The end of that time on the leader's monotonic clock. This field never leaves the node. */
  readonly permittedUntilMs?: number
  /**
   * Also stores a rejection or an outcome without events, so that every retry gets the same result. Automatically sent
   * commands need this, because deciding a retry again would amount to a second command.
   */
  readonly keepsOutcome?: boolean
  /** The keys with which the sender has encrypted the command's data. A stored rejection may quote it, and is erased with them. */
  readonly keys?: readonly string[]
  /**
   * True if an earlier attempt with this id has an unknown outcome and may still arrive. A rejection or an outcome
   * without events is then logged before the reply, so that no other attempt can take effect later.
   */
  readonly retry?: boolean
  /** Keeps the aggregate out of the cache unless it is already there, so that a fan-out does not displace the busy ones. */
  readonly skipsCache?: true
  /** The caller's timeout, if it is above the default. It extends the time limit of the code. */
  readonly longTimeoutMs?: number
  /** The time left until the caller's deadline, when this attempt was sent. */
  readonly leftMs?: number
  /** The id of the same caller's previous command, which may still be in flight. This field never leaves the node. */
  readonly behind?: string
  /** Called on a local leader just before the decision, so that the caller's next command can follow. */
  readonly onTurn?: () => void
  /** The id of a command to the same process instance that must be decided first. */
  readonly follows?: string
  /** More such commands, because `follows` may have been decided before them, under another leader. */
  readonly alsoFollows?: readonly string[]
}

/**
 * Round-trips the data through JSON, so that `handle` sees the same command on every leader. The data defaults to `{}`.
 * Throws INVALID_ARGUMENT for data that JSON would change or that is nested too deeply, and MESSAGE_TOO_LARGE.
 */
export function toJsonCommand({ type, data }: Command): Command {
  checkEncodable(`command ${type} has`, data, limits.commandBytesMax)
  try {
    const json = toJson(data ?? {}, 'data') ?? {}
    const text = JSON.stringify(json)
    checkBytes(`command ${type}`, text, limits.commandBytesMax)
    checkDepth(text, `command ${type}: data`)
    return { type, data: json }
  } catch (cause) {
    if (!(cause instanceof NotJson)) throw cause
    throw new GlynError('INVALID_ARGUMENT', `command ${type}: ${cause.message}`, { cause })
  }
}

/** Marks a command as the retry of an attempt whose outcome is unknown. */
export const asRetry = (command: CommandEnvelope, isRetry: boolean): CommandEnvelope =>
  isRetry && command.retry !== true ? { ...command, retry: true } : command

/** Returns the envelope for one attempt of a router. */
export const forAttempt = (
  command: CommandEnvelope,
  { isRetry, leftMs }: { readonly isRetry: boolean; readonly leftMs: number },
): CommandEnvelope => ({ ...asRetry(command, isRetry), leftMs })
