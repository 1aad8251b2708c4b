// The reference: one array of events in memory. It runs an application's own functions, and shares no logic with a node.
// Queries and process managers receive every event at once, in the order of the array.
import Database from 'better-sqlite3'
import type { Application, Call, Step } from './application.ts'

/** Everything that an application can observe. Aggregates and instances are keyed by `<type>/<id>`. */
export interface Observed {
  readonly outcomes: readonly unknown[]
  readonly events: Readonly<Record<string, unknown>>
  readonly states: Readonly<Record<string, unknown>>
  readonly readModels: Readonly<Record<string, unknown>>
}

export const keyOf = ({ type, id }: Call['aggregate']): string => `${type}/${id}`
export const essenceOf = ({ sequence, type, data }) => ({ sequence, type, data })
const throughJson = value => JSON.parse(JSON.stringify(value))

const passes = ({ filter }, event): boolean =>
  filter.aggregateTypes.includes(event.aggregate.type) && (filter.eventTypes?.includes(event.type) ?? true)

/** The clock is an input: `timeOf` supplies the time of an event, so that times can be compared exactly. */
export function runPlainLog(
  { aggregates, queries, processes }: Application,
  steps: readonly Step[],
  timeOf: (key: string, sequence: number) => string,
): Observed {
  const log = []
  const instances = new Map()
  let timers = []
  let deliveredCount = 0
  let nowMs = 0
  const db = new Database(':memory:')
  for (const query of queries) query.init(db)

  const definitionOf = aggregate => aggregates.find(({ type }) => type === aggregate.type)
  const eventsOf = aggregate => log.filter(event => keyOf(event.aggregate) === keyOf(aggregate))

  function load(aggregate) {
    const { apply, emptyState } = definitionOf(aggregate)
    return throughJson(eventsOf(aggregate)).reduce(
      (state, event) => apply(state, event),
      structuredClone(emptyState),
    )
  }

  function execute({ aggregate, command, metadata }: Call) {
    const { length: sequence } = eventsOf(aggregate)
    const time = timeOf(keyOf(aggregate), sequence + 1)
    const context = { id: aggregate.id, sequence, time, metadata }
    let decision: unknown
    try {
      decision = definitionOf(aggregate).handle(load(aggregate), structuredClone(command), context)
    } catch {
      return { threw: true }
    }
    if ('code' in decision) return { rejected: decision.code }
    const events = throughJson([decision].flat()).map((event, index) => ({
      ...event,
      aggregate,
      sequence: sequence + index + 1,
      time,
      metadata,
    }))
    log.push(...events)
    return { accepted: events.map(essenceOf) }
  }

  /** An instance is an object that lives until `end`, like a saga in Axon. */
  function react(process, event): void {
    const id = process.correlate(event)
    if (id === null) return
    const instance = `${process.name}/${id}`
    const state = instances.get(instance) ?? structuredClone(process.emptyState)
    const reaction = process.react(state, event) ?? []
    instances.set(instance, reaction.state ?? state)
    for (const action of Array.isArray(reaction) ? reaction : (reaction.do ?? [])) {
      if (action.type === 'send') execute({ ...action, metadata: event.metadata })
      else
        timers = timers.filter(
          timer => timer.instance !== instance || (action.type !== 'end' && timer.name !== action.name),
        )
      if (action.type === 'after')
        timers.push({ ...action, instance, dueMs: nowMs + action.delayMs, metadata: event.metadata })
      if (action.type === 'end') instances.delete(instance)
    }
  }

  function deliver(): void {
    for (; deliveredCount < log.length; deliveredCount += 1) {
      const event = log[deliveredCount]
      for (const query of queries)
        if (passes(query, event)) query.handle(event.aggregate.id, [throughJson(event)], { db })
      for (const process of processes) if (passes(process, event)) react(process, throughJson(event))
    }
  }

  function advance(ms: number): void {
    const endMs = nowMs + ms
    while (timers.sort((a, b) => a.dueMs - b.dueMs)[0]?.dueMs <= endMs) {
      const { dueMs, sends, metadata } = timers.shift()
      nowMs = dueMs
      for (const one of sends) execute({ ...one, metadata })
      deliver()
    }
    nowMs = endMs
  }

  const outcomes = []
  for (const step of steps) {
    if ('waitMinutes' in step) advance(step.waitMinutes * 60_000)
    else outcomes.push(execute(step))
    deliver()
  }
  const known = [...new Map(log.map(({ aggregate }) => [keyOf(aggregate), aggregate]))]
  const readModels = Object.fromEntries(queries.map(({ name, answer }) => [name, answer.all(db)]))
  db.close()
  return throughJson({
    outcomes,
    events: Object.fromEntries(known.map(([key, aggregate]) => [key, eventsOf(aggregate).map(essenceOf)])),
    states: Object.fromEntries(known.map(([key, aggregate]) => [key, load(aggregate)])),
    readModels,
  })
}
