// The type of the rejections that a process manager receives from known aggregates.
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { CodeOf, CommandOf } from '../../core/aggregate/aggregate-types.ts'
import type { ErrorCode } from '../../core/errors.ts'
import type { ReceivedEvent } from '../../core/events/event.ts'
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
