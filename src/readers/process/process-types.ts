// Type helpers for the state of a process manager and for the rejections that it receives.
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { CodeOf, CommandOf } from '../../core/aggregate-types.ts'
import type { ErrorCode } from '../../core/errors.ts'
import type { ReceivedEvent } from '../../core/event.ts'
import type { JsonForm, UnlessJson } from '../../core/json-form.ts'
import type { ProcessRejection } from './define-process.ts'

/**
 * The rejection of a command to one of these aggregates: `rejected(state, { command, code }: RejectionOf<typeof order |
 * typeof stock>)`. List every aggregate that the process sends commands to. `command.type` narrows `command.data`.
 */
export interface RejectionOf<Definition extends AnyAggregate> extends ProcessRejection {
  readonly command: ReceivedEvent<CommandOf<Definition>>
  /** A code of the aggregate, or one of glyn-node, such as `INVALID_COMMAND`. */
  readonly code: CodeOf<Definition> | ErrorCode
}

/**
 * Refuses a state type that the stored state does not have. The compiler's message names the missing property, whose
 * type is the JSON form.
 */
export type JsonState<State, Call> = UnlessJson<
  State,
  Call,
  {
    readonly 'the state is stored as JSON, so declare a Date or a class as the string or object that it becomes': JsonForm<State>
  }
>
