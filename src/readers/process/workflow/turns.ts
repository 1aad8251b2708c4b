// The stored form of a run. Its steps are inputs, as in any instance, and turns. A turn holds the answers that the function
// has received and what it has asked for next, so a result and the next intention share one log entry.
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { FlowFailure } from './flow.ts'

/** What the function has asked for. The command of a `send` is in `sends` of the same step, and the time of a wait in `timers`. */
export type Start = { readonly name: string } & (
  | { readonly kind: 'step' | 'send' }
  /** A sleep has no types. */
  | { readonly kind: 'wait'; readonly types: readonly string[] }
)

/** The answer to the start with this name. The first answer of a run has an empty name, and is its start event. */
export interface Answer {
  readonly name: string
  /** The result of a step. */
  readonly value?: unknown
  /** The outcome of an accepted command. `events` is omitted if they are too large. */
  readonly sent?: { readonly sequence: number; readonly events?: readonly EventEnvelope[] }
  readonly failure?: Omit<FlowFailure, 'step'>
  /** The number of failed attempts before this outcome. */
  readonly attempts?: number
  /** The sequence of the input whose event this answer uses up. */
  readonly input?: number
  /** That event as the function has received it, if an erasure can change the input. */
  readonly event?: EventEnvelope
}

/** A step or a command that has failed, and whose next attempt waits for a timer. */
export interface Retry {
  readonly name: string
  readonly attempts: number
  readonly message: string
}

/** The run does nothing until this timer fires or is cancelled. */
export interface Stop {
  readonly reason: string
  readonly timer: string
}

/** The function has received these answers in this order, and has then asked for `starts`. */
export interface Turn {
  /** Turns are numbered from 1, and each number is stored once, so a run has one writer. */
  readonly number: number
  /** What the function's clock shows during the turn. */
  readonly timeMs: number
  /** Set in the first turn. */
  readonly version?: number
  /** Set in the first turn: the keys that an erasure of the run's own subject destroys. */
  readonly subjectKeys?: readonly string[]
  readonly answers: readonly Answer[]
  readonly starts: readonly Start[]
  readonly retries?: readonly Retry[]
  /** The answers of a stopped run are kept too, so that no step is repeated after the fix. */
  readonly stop?: Stop
  /** Set while a command of the run has no recorded outcome. */
  readonly owesCommands?: true
}

/** What the state of an instance knows of its turns. */
export interface RunSummary extends Pick<Turn, 'subjectKeys' | 'owesCommands'> {
  readonly turns: number
  readonly version: number
  /** Set if the last turn is encrypted. */
  readonly isPersonal?: true
}

export function summarize(before: RunSummary | undefined, turn: Turn, isPersonal: boolean): RunSummary {
  const { version = before?.version ?? 1, subjectKeys = before?.subjectKeys, owesCommands } = turn
  return {
    turns: turn.number,
    version,
    ...(subjectKeys && { subjectKeys }),
    ...(owesCommands && { owesCommands }),
    ...(isPersonal && { isPersonal }),
  }
}

/** A step is reported from this failure on. Earlier retries wait in memory. */
export const reportedAttempts = 5

// The names of a run's timers say why it waits, so a new leader knows that from its checkpoint, and reads no run.
export const waitTimer = (start: number): string => `wait.${start}`
export const retryTimer = (start: number, attempts: number): string =>
  `${attempts >= reportedAttempts ? 'failing' : 'retry'}.${start}`
/** With the hash of the code, only other code ends the stop. Otherwise each new leader tries the run again. */
export const stopTimer = (codeHash?: string): string =>
  codeHash === undefined ? 'stopped' : `stopped.${codeHash.slice(0, 16)}`
export const isStopTimer = (name: string): boolean => name.startsWith('stopped')
export const isFailingTimer = (name: string): boolean => name.startsWith('failing.')
export const isRetryTimer = (name: string): boolean => isFailingTimer(name) || name.startsWith('retry.')
