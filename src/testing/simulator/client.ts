// Those who use the cluster: they ask any node, lose patience, ask again with the same command id through another one, and
// remember what they were told.

import { orConflict } from '../../aggregates/outcomes.ts'
import { readForLeader } from '../../api/execute-options.ts'
import { nameOfQuery, typeOf } from '../../api/glyn-node.ts'
import type { AnyAggregate } from '../../core/aggregate.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import type { CommandOf, OutcomeOf, StateOf } from '../../core/aggregate-types.ts'
import {
  type AggregateKey,
  asRetry,
  type Command,
  type CommandEnvelope,
  type CommandOptions,
} from '../../core/command.ts'
import { GlynError, hasCode, isGlynError, mayHaveArrived } from '../../core/errors.ts'
import type { Outcome } from '../../core/outcome.ts'
import type { Position } from '../../core/position.ts'
import { formatToken } from '../../core/token.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { Ledger } from './ledger.ts'
import type { Dice } from './seeded-random.ts'
import { isKeyStoreFailure } from './simulated-disk.ts'
import type { RunningNode, SimulatedNode } from './simulated-node.ts'
import type { About, Story } from './story.ts'
import type { VirtualTime } from './virtual-time.ts'

/** As those of a node, and when to give up. */
export interface SimulatedExecuteOptions extends CommandOptions {
  readonly commandId?: string
  readonly retry?: boolean
  readonly attempts?: number
}

/** An aggregate as it was read. */
export interface SimulatedState<State = unknown> {
  readonly state: State
  readonly sequence: number
  readonly position: Position
}

/** What a workload has to ask with. */
export interface SimulatedClient {
  /** 0, 1, 2, … */
  readonly number: number
  /** Chance of its own, from the seed. */
  readonly dice: Dice
  /**
   * Sends a command, again and again with the same id and through other nodes, until there is an answer. With `attempts`
   * it gives up after so many and throws OUTCOME_UNKNOWN; the simulator finds out what became of it in the end. `retry`: it was
   * given up before; `expectedSequence`, `unless`: throws SEQUENCE_CONFLICT where something has happened. Throws AGGREGATE_ENDED and
   * OUTCOME_REMOVED where events are removed. All as in `execute` of a node.
   */
  execute<Definition extends AnyAggregate>(
    aggregate: Definition,
    id: string,
    command: CommandOf<Definition>,
    options?: SimulatedExecuteOptions,
  ): Promise<OutcomeOf<Definition>>
  /** The same, by the name of the aggregate type. */
  execute(type: string, id: string, command: Command, options?: SimulatedExecuteOptions): Promise<Outcome>
  /** The state of an aggregate as of now, or later; asked until there is an answer. */
  load<Definition extends AnyAggregate>(
    aggregate: Definition,
    id: string,
  ): Promise<SimulatedState<StateOf<Definition>>>
  /** The same, by the name of the aggregate type. */
  load(type: string, id: string): Promise<SimulatedState>
  /** An answer of a query on some node that has seen everything that this client was told of. */
  query(
    query: string | AnyQuery,
    question: string,
    parameters?: Readonly<Record<string, unknown>>,
  ): Promise<unknown>
  /** Waits in virtual time. */
  pause(ms: number): Promise<void>
  /** How many events of the aggregate this client was told of by the answers to its commands. */
  seen(aggregate: string | AnyAggregate, id: string): number
  /** A claim of the workload: the run fails with this text when it does not hold. */
  expect(claim: boolean, text: string): void
}

export interface ClientInit {
  readonly number: number
  readonly dice: Dice
  readonly time: VirtualTime
  readonly story: Story
  readonly ledger: Ledger
  /** Those worth asking. */
  readonly nodes: () => readonly SimulatedNode[]
  /** How late the next request arrives. Its client may have given up by then. */
  readonly requestDelayMs: () => number
  readonly violated: (text: string, about: About) => void
}

const timeoutMsMin = 300
const timeoutMsMax = 4000
const lostMsMax = 300
const pauseMsMax = 200

/** The simulator's side of a client. */
export interface ClientHandle extends SimulatedClient {
  /** Finds out what became of every command that was given up. */
  settle(): Promise<void>
  /** The workload threw: a violation, unless it is about a command that was given up, or about events that are removed. */
  complain(error: unknown): void
}

export function createClient(init: ClientInit): ClientHandle {
  const { dice, time, story, ledger } = init
  const unsettled = new Set<CommandEnvelope>()
  /** What this client was told of, by partition. */
  const positions = new Map<number, number>()
  const sequences = new Map<string, number>()
  let commands = 0

  const pause = (ms: number): Promise<void> => new Promise(resolve => time.after(ms, resolve))

  /** One question to one node. Nobody waits for ever. */
  function ask<T>(
    node: SimulatedNode,
    timeoutMs: number,
    action: (running: RunningNode) => Promise<T>,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const delayMs = init.requestDelayMs()
      // The connection of a late one is lost: its client learns it soon, and what is on its way arrives all the same.
      const patienceMs = delayMs === 0 ? timeoutMs * 1.5 : dice.between(1, lostMsMax)
      const cancel = time.after(patienceMs, () =>
        reject(new GlynError('OUTCOME_UNKNOWN', `${node.peerId} did not answer in ${patienceMs} ms`)),
      )
      time.after(dice.between(0.1, 1) + delayMs, () => {
        node.call(action).then(
          value => {
            cancel()
            time.after(0.1, () => resolve(value))
          },
          (error: unknown) => {
            cancel()
            reject(error)
          },
        )
      })
    })
  }

  /** Throws what no other node and no later time would cure. */
  async function again<T>(
    what: string,
    { attemptsMax, retry = false }: { readonly attemptsMax: number; readonly retry?: boolean },
    attempt: (node: SimulatedNode, timeoutMs: number, isRetry: boolean) => Promise<T>,
  ): Promise<T> {
    let isRetry = retry
    for (let attempts = 1; ; attempts += 1) {
      const nodes = init.nodes()
      if (nodes.length > 0) {
        try {
          return await attempt(dice.pick(nodes), dice.integer(timeoutMsMin, timeoutMsMax), isRetry)
        } catch (error) {
          if (isForEver(error)) throw error
          if (!isPassing(error)) {
            init.violated(`${what} failed for good: ${String(error)}`, {})
            throw error
          }
          if (attempts >= attemptsMax)
            throw new GlynError('OUTCOME_UNKNOWN', `${what}: given up after ${attempts} attempts`)
          isRetry ||= mayHaveArrived(error)
        }
      }
      await pause(dice.between(1, pauseMsMax))
    }
  }

  async function attemptCommand(
    envelope: CommandEnvelope,
    node: SimulatedNode,
    timeoutMs: number,
  ): Promise<Outcome> {
    const asked = ledger.sends(envelope, node.peerId)
    const { aggregate, command, ...options } = envelope
    const send = ({ api }: RunningNode): Promise<Outcome> =>
      api.execute(aggregate.type, aggregate.id, command, { ...options, timeoutMs })
    const outcome = await ask(node, timeoutMs, send).catch((error: unknown): Outcome => {
      if (isForEver(error)) ledger.refusedForEver(envelope, error.code)
      if (!hasCode(error, 'SEQUENCE_CONFLICT')) throw error
      // An answer as well.
      const { code, message, details } = error
      return { type: 'rejected', commandId: envelope.commandId, code, message, details }
    })
    ledger.answered(envelope, asked, outcome)
    return outcome
  }

  async function execute(
    envelope: CommandEnvelope,
    options: { readonly attemptsMax: number; readonly retry: boolean },
  ): Promise<Outcome> {
    const { aggregate, commandId, command } = envelope
    const name = aggregateName(aggregate)
    const what = `command ${commandId} (${command.type} of ${name})`
    unsettled.add(envelope)
    try {
      const outcome = await again(what, options, (node, timeoutMs, isRetry) => {
        const sent = asRetry(envelope, isRetry)
        const first = attemptCommand(sent, node, timeoutMs)
        // Somebody pressed the button twice.
        if (dice.chance(0.05)) attemptCommand(sent, dice.pick(init.nodes()), timeoutMs).catch(() => {})
        return first
      })
      unsettled.delete(envelope)
      const partition = outcome.type === 'accepted' ? { partition: outcome.position.partition } : {}
      story.tell(`${what} ${inWords(outcome)}`, { aggregate: name, ...partition })
      if (outcome.type === 'accepted') {
        const { partition, index } = outcome.position
        positions.set(partition, Math.max(positions.get(partition) ?? 0, index))
        sequences.set(name, Math.max(sequences.get(name) ?? 0, outcome.sequence))
      }
      return outcome
    } catch (error) {
      if (isForEver(error)) unsettled.delete(envelope)
      story.tell(`${what} has no answer: ${String(error)}`, { aggregate: name })
      throw error
    }
  }

  return {
    number: init.number,
    dice,
    pause,
    seen: (aggregate, id) => sequences.get(aggregateName({ type: typeOf(aggregate), id })) ?? 0,
    expect(claim, text) {
      if (!claim) init.violated(text, {})
    },
    async settle() {
      for (const envelope of unsettled)
        await execute(envelope, { attemptsMax: Number.POSITIVE_INFINITY, retry: true }).catch(
          (error: unknown) => {
            if (!isForEver(error)) throw error
          },
        )
    },
    complain(error) {
      if (!hasCode(error, 'OUTCOME_UNKNOWN') && !isForEver(error))
        init.violated(`the workload failed: ${String(error)}`, {})
    },
    execute: async (
      named: string | AnyAggregate,
      id: string,
      command: Command,
      options: SimulatedExecuteOptions = {},
    ): Promise<never> => {
      const { commandId, retry = false, attempts = Number.POSITIVE_INFINITY } = options
      commands += 1
      const aggregate: AggregateKey = { type: typeOf(named), id }
      const envelope = {
        aggregate,
        command,
        commandId: commandId ?? `${init.number}-${commands}`,
        metadata: {},
        ...readForLeader(options, id),
      }
      // The definition says what it is; nothing at run time tells one from the other.
      return orConflict(await execute(envelope, { attemptsMax: attempts, retry }), envelope) as never
    },
    load: (named: string | AnyAggregate, id: string): Promise<never> => {
      const aggregate = { type: typeOf(named), id }
      const what = `loading ${aggregateName(aggregate)}`
      return again(what, { attemptsMax: Number.POSITIVE_INFINITY }, async (node, timeoutMs) => {
        const asked = ledger.reads(aggregate, node.peerId)
        const loaded = await ask(node, timeoutMs, ({ api }) =>
          api.loadAggregate(aggregate.type, id, { timeoutMs }),
        )
        ledger.loaded(asked, loaded)
        return loaded as never
      })
    },
    query: (query, question, parameters = {}) => {
      const name = nameOfQuery(query)
      return again(
        `question ${question} to query ${name}`,
        { attemptsMax: Number.POSITIVE_INFINITY },
        (node, timeoutMs) => {
          const after = positions.size === 0 ? {} : { after: formatToken(positions) }
          return ask(node, timeoutMs, ({ api }) =>
            api.query(name, question, parameters, { ...after, timeoutMs }),
          )
        },
      )
    },
  }
}

function inWords(outcome: Outcome): string {
  if (outcome.type === 'rejected') return `rejected: ${outcome.code}`
  const { events, sequence, position, replayed } = outcome
  if (events.length === 0) return `accepted without events at sequence ${sequence}`
  return `accepted as sequence ${sequence} in entry ${position.index}${replayed ? ', once more' : ''}`
}

/** Answers as well, which the ledger judges. */
const isForEver = (error: unknown): error is GlynError =>
  hasCode(error, 'AGGREGATE_ENDED', 'OUTCOME_REMOVED', 'SUBJECT_FORGOTTEN')

/** Another node, or the same a little later, may say more. What an aggregate or a query throws here, the simulator made it throw. */
const isPassing = (error: unknown): boolean =>
  isGlynError(error) &&
  (error.retryable ||
    isKeyStoreFailure(error) ||
    hasCode(error, 'AGGREGATE_FAILED', 'QUERY_FAILED', 'SHUTTING_DOWN'))
