// One partition in memory, with its real aggregates, and whoever leads it: what reactions come to, also after a crash, in milliseconds.
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { AggregateKey, CommandEnvelope } from '../../../src/core/aggregate/command.ts'
import { decide } from '../../../src/core/aggregate/decide.ts'
import type { Outcome } from '../../../src/core/aggregate/outcome.ts'
import { GlynError } from '../../../src/core/errors.ts'
import type { StoredEvent } from '../../../src/core/events/record.ts'
import { silentLog } from '../../../src/core/log.ts'
import { EventRouter } from '../../../src/pubsub/event-router.ts'
import {
  createReactions,
  type Reactions,
  type ReactionsInit,
} from '../../../src/readers/reaction-host/reactions.ts'
import type { ReactionEnvironment } from '../../../src/readers/reactions/reaction.ts'
import { oncePerTurn } from '../../../src/time/waiting.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { plainEnvironment } from './plain-environment.ts'

const partition = 1

/** Does what it is told. */
const order = defineAggregate({
  type: 'order',
  emptyState: null,
  handle: (_, { type }) => ({ type, data: {} }),
  apply: () => null,
})

/** What comes soon waits for no test. */
export const createPromptClock = () => ({
  ...createManualClock(),
  soon(action: () => void) {
    const soon = setImmediate(action)
    return () => clearImmediate(soon)
  },
})

export function createPartition() {
  const rows: StoredEvent[] = []
  const aggregates = new Map<string, { state: unknown; readonly rows: StoredEvent[] }>()
  const outcomes = new Map<string, Outcome>()
  let leader: Reactions | undefined
  let wakeRouter = (): void => {}
  let term = 0
  let places: Readonly<Record<string, number>> = {}

  function committed(): void {
    leader?.committed(partition, rows.length)
    wakeRouter()
  }

  function entryOf({ type, id }: AggregateKey) {
    const name = `${type}/${id}`
    const known = aggregates.get(name) ?? { state: leader?.aggregates.get(type)?.emptyState, rows: [] }
    aggregates.set(name, known)
    return known
  }

  function append(aggregate: AggregateKey, row: Pick<StoredEvent, 'type' | 'data' | 'commandId'>): void {
    const own = entryOf(aggregate).rows
    const stored = {
      partition,
      index: rows.length + 1,
      offset: 0,
      sequence: own.length + 1,
      version: 1,
      timeMs: 0,
      aggregateType: aggregate.type,
      aggregateId: aggregate.id,
      metadata: '{}',
      ...row,
    }
    own.push(stored)
    rows.push(stored)
  }

  /** Throws what `decide` throws. */
  async function execute({ aggregate, command, commandId }: CommandEnvelope): Promise<Outcome> {
    const known = outcomes.get(commandId)
    if (known !== undefined) return known
    const definition = aggregate.type === order.type ? order : leader?.aggregates.get(aggregate.type)
    if (definition === undefined)
      throw new GlynError('UNKNOWN_AGGREGATE_TYPE', `nobody knows ${aggregate.type}`)
    const entry = entryOf(aggregate)
    const context = { time: new Date(0).toISOString() } as Parameters<typeof decide>[3]
    const decided = decide(definition, entry.state, command, context)
    if (decided.type === 'rejected') return { ...decided.rejection, type: 'rejected', commandId }
    entry.state = decided.state
    for (const { type, data } of decided.events) append(aggregate, { type, data, commandId })
    const events = decided.events.map(({ data }) => ({ data: JSON.parse(data) as unknown }))
    const outcome = { type: 'accepted', events } as unknown as Outcome
    if (events.length > 0) outcomes.set(commandId, outcome)
    committed()
    return outcome
  }

  return {
    execute,
    eventsOf: (id: string) => entryOf({ type: 'order', id }).rows.map(({ type }) => type),
    /** For whoever wants to remove its events. */
    lastEventOf: (id: string) => {
      const aggregate = { type: 'order', id }
      return { aggregate, partition, index: entryOf(aggregate).rows.at(-1)?.index ?? 0 }
    },
    stateOf: (key: AggregateKey): unknown => entryOf(key).state,
    /** As if events had led to it. */
    setState(key: AggregateKey, state: unknown): void {
      entryOf(key).state = state
    },
    happen(id: string, type = 'Placed'): void {
      append({ type: 'order', id }, { type, data: '{}', commandId: `c-${rows.length}` })
      committed()
    },
    /** Whoever led before crashes. */
    lead(given: Partial<Pick<ReactionsInit, 'handlers' | 'processes'>>) {
      void leader?.close()
      const clock = createPromptClock()
      const router = new EventRouter({
        source: {
          heads: () => new Map([[partition, rows.length]]),
          onAdvance(listener) {
            wakeRouter = oncePerTurn(clock, listener)
            return () => {}
          },
          readLocal: (_partition, afterIndex) => ({
            events: rows.slice(afterIndex),
            throughIndex: rows.length,
          }),
          fetch: () => Promise.reject(new Error('all entries are local')),
        },
        decrypt: row => row,
        upcast: row => [row],
        renamed: new Map(),
        clock,
        log: silentLog,
      })
      const environment = {
        ...plainEnvironment,
        budget: { async nextPage() {} },
        backlogCommands: { admit: async () => () => {} },
        router,
        clock,
        log: silentLog,
        renamed: new Map(),
        store: {
          readPartition(_partition, { afterIndex, throughIndex, limit }) {
            const end = Math.min(throughIndex, afterIndex + limit)
            return { events: rows.slice(afterIndex, end), throughIndex: end }
          },
          readAggregate: (key, { fromSequence, limit }) =>
            entryOf(key).rows.slice(fromSequence - 1, fromSequence - 1 + limit),
        },
        load: async (_partition, key) => ({ state: entryOf(key).state, sequence: entryOf(key).rows.length }),
        readEvent: async ({ aggregate, sequence }) => entryOf(aggregate).rows.slice(sequence - 1, sequence),
        places: {
          async keep(_partition, positions) {
            places = positions
            return true
          },
          kept: async () => places,
        },
        execute: (_partition, command) => execute(command),
        send: execute,
      } as Partial<ReactionEnvironment> as ReactionEnvironment
      const reactions = createReactions({
        environment,
        activeVersions: { of: () => 1, foundStored() {} },
        readProgress: async () => [{ partition, position: 0, commitIndex: 0 }],
        handlers: [],
        processes: [],
        ...given,
      })
      leader = reactions
      term += 1
      reactions.lead(partition, { term, commitIndex: rows.length })
      return {
        reactions,
        /** Until nothing more comes of what is there. */
        async settle(seconds = 0): Promise<void> {
          for (let second = 0; second <= seconds; second += 1) {
            if (second > 0) await clock.advance(1000)
            for (let quiet = 0, last = -1; quiet < 30; quiet = last === rows.length ? quiet + 1 : 0) {
              last = rows.length
              await new Promise<void>(resolve => void setImmediate(resolve))
            }
          }
        },
      }
    },
  }
}
