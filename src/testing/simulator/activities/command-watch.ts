// Checks the commands of activities against the committed log. Each takes effect once or is rejected once, and each
// rejection reaches `rejected` or the list of refused commands.
import { aggregateName } from '../../../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import type { ActivityStep } from '../../../readers/activity/activity-steps.ts'
import type { RefusedCommand } from '../../../readers/dead-letters/refused-commands.ts'
import { outputAgainId, outputId } from '../../../readers/process/derived-id.ts'
import { processOf } from '../../../readers/process/process-aggregate.ts'
import { targetFaults } from '../../../readers/process/process-sends.ts'
import { type CommitOracle, hasEnded } from '../checks/commit-oracle.ts'
import type { TraceSubject } from '../trace.ts'

export interface WatchedCommand {
  readonly id: string
  readonly aggregate: AggregateKey
  /** True if the command belongs to a result that lost against giving up. */
  readonly isLate: boolean
  /** If the command reacts to the rejection of another one, the `basis` of that command. */
  readonly because: string | undefined
  outcome: 'none' | 'executed' | 'rejected' | 'nothing'
  /** For a rejected command, the last event of the target aggregate. */
  basis?: string | undefined
  isListed: boolean
  /** What `rejected` made of the rejection. */
  reaction?: { readonly isUnhandled: boolean; readonly commands: readonly WatchedCommand[] }
}

export class CommandWatch {
  readonly #oracle: () => CommitOracle
  readonly #violated: (text: string, about: TraceSubject) => void
  readonly #commands = new Map<string, WatchedCommand>()

  constructor(oracle: () => CommitOracle, violated: (text: string, about: TraceSubject) => void) {
    this.#oracle = oracle
    this.#violated = violated
  }

  get(commandId: string): WatchedCommand | undefined {
    return this.#commands.get(commandId)
  }

  /** Records the commands of a committed step, and returns them. */
  decided(
    row: StoredEvent,
    { input, sends = [], isLate, isUnhandled }: ActivityStep,
  ): readonly WatchedCommand[] {
    const { aggregateType, aggregateId, sequence } = row
    const rejected = input.type === 'rejection' ? this.#commands.get(input.commandId) : undefined
    const commands = sends.map(({ aggregate }, ordinal): WatchedCommand => {
      const id = outputId(processOf(aggregateType) ?? '', aggregateId, { sequence, ordinal })
      return {
        id,
        aggregate,
        isLate: isLate === true,
        because: rejected?.basis,
        outcome: 'none',
        isListed: false,
      }
    })
    for (const command of commands) this.#commands.set(command.id, command)
    if (input.type !== 'rejection') return commands
    if (rejected === undefined || !this.#isRejected(rejected))
      this.#violated(
        `the rejection of ${input.commandId} was delivered, but its outcome is ${rejected?.outcome}`,
        row,
      )
    else if (rejected.reaction !== undefined)
      this.#violated(`the rejection of ${input.commandId} was delivered twice`, row)
    else rejected.reaction = { isUnhandled: isUnhandled === true, commands }
    return commands
  }

  /** Records the outcome of a command. A command to a group is executed in several aggregates. */
  ended(command: WatchedCommand, outcome: WatchedCommand['outcome'], { partition }: StoredEvent): void {
    const about = { partition, aggregate: aggregateName(command.aggregate) }
    if (command.isLate)
      this.#violated(`command ${command.id} of a late result was sent without an operator`, about)
    if (command.outcome !== 'none' && (command.outcome !== 'executed' || outcome !== 'executed'))
      this.#violated(`command ${command.id} was ${command.outcome}, and then ${outcome}`, about)
    const last = this.#oracle().aggregate(command.aggregate)?.events.at(-1)
    command.outcome = outcome
    command.basis = last && eventIdOf(last)
  }

  /** Records a change of an activity's list of refused commands. */
  listed(row: StoredEvent): void {
    if (row.type !== 'Refused') return
    const { entry, code } = JSON.parse(row.data) as RefusedCommand
    const id = outputAgainId(entry, row.aggregateId, 1)
    const command = this.#commands.get(id)
    const isUndeliverable = targetFaults.some(fault => fault === code)
    if (command === undefined || !(command.isLate || isUndeliverable || this.#isRejected(command)))
      this.#violated(`command ${id} is listed as refused, but its outcome is ${command?.outcome}`, row)
    else if (command.isListed) this.#violated(`command ${id} was listed twice`, row)
    else command.isListed = true
  }

  /** Describes the first of these commands that still needs work, or returns null. */
  findOpen(commands: readonly WatchedCommand[]): string | null {
    for (const command of commands) {
      const { id, outcome, isLate, isListed, reaction } = command
      if (isListed || outcome === 'executed' || outcome === 'nothing') continue
      if (isLate) return `command ${id} of a late result is not listed`
      if (!this.#isRejected(command)) return `command ${id} has no outcome`
      if (reaction === undefined || reaction.isUnhandled)
        return `the rejection of command ${id} is neither handled nor listed`
      const open = this.findOpen(reaction.commands)
      if (open !== null) return open
    }
    return null
  }

  /** No outcome is stored for a command to an aggregate that has ended. */
  #isRejected({ outcome, aggregate }: WatchedCommand): boolean {
    return outcome === 'rejected' || (outcome === 'none' && hasEnded(this.#oracle().aggregate(aggregate)))
  }
}
