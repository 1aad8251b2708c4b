// Notices an instance that keeps answering the events of its own commands with further commands. Such a chain can be
// right, so it is only reported. It is recognized by command ids and the existing metadata, and counted in memory, on the
// node that leads the events' partition.

import type { Outcome } from '../../core/aggregate/outcome.ts'
import { scheduledForName } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { Log } from '../../core/log.ts'
import { throttledLog } from '../../time/throttled-log.ts'
import { decidingStep } from './derived-id.ts'
import type { Reacted } from './instance-state.ts'

/** An instance of a process manager that keeps reacting to the events of its own commands. */
export interface OwnChain {
  readonly instance: string
  /** How often in a row it has answered such an event with a command, as far as this node has seen. @count */
  readonly rounds: number
  /** The type of the most recent of those events. */
  readonly eventType: string
}

export interface OwnChains {
  /** Call this with the outcome of each event that an instance has received. */
  delivered(instance: string, event: EventEnvelope, outcome: Outcome): void
  /** Returns the longest chain that is worth reporting, as a part of the status. */
  warnings(): { readonly ownChain?: OwnChain }
}

interface Chain extends OwnChain {
  /** The step of the last round. Only its commands and later ones begin a new round, so a fan-out counts once. */
  readonly step: number
  readonly atMs: number
}

const reportedFromRounds = 100
/** A chain is over when it has had no round for this long. */
const overAfterMs = 60_000
/** Beyond this, the chain that has been idle for longest is forgotten. */
const chainsMax = 2000

/** `process` is the original name. */
export function createOwnChains(
  process: string,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
): OwnChains {
  /** In the order of their last rounds. */
  const chains = new Map<string, Chain>()
  const isLive = ({ atMs }: Chain): boolean => clock.now() - atMs < overAfterMs

  return {
    delivered(instance, { commandId, metadata, type: eventType }, outcome) {
      const cause = decidingStep(commandId, process, instance)
      const step = outcome.type === 'accepted' ? outcome.events.at(-1) : undefined
      if (cause === undefined || step === undefined || (step.data as Reacted).sends === undefined) return
      // Each command from outside, and each firing of a timer, begins a chain of its own.
      const key = JSON.stringify([instance, metadata['correlationId'], metadata[scheduledForName]])
      const known = chains.get(key)
      if (known !== undefined && cause < known.step) return
      const rounds = known !== undefined && isLive(known) ? known.rounds + 1 : 1
      chains.delete(key)
      chains.set(key, { instance, rounds, eventType, step: step.sequence, atMs: clock.now() })
      for (const [oldest, chain] of chains) {
        if (chains.size <= chainsMax && isLive(chain)) break
        chains.delete(oldest)
      }
      if (rounds !== reportedFromRounds) return
      const text = `process/${process}: an instance keeps reacting to the events of its own commands`
      throttledLog(log, clock, text).warn({ process, instance }, `${text}: ${instance}; see glyn-node status`)
    },
    warnings() {
      let longest: Chain | undefined
      for (const chain of chains.values())
        if (chain.rounds >= (longest?.rounds ?? reportedFromRounds) && isLive(chain)) longest = chain
      if (longest === undefined) return {}
      const { instance, rounds, eventType } = longest
      return { ownChain: { instance, rounds, eventType } }
    },
  }
}
