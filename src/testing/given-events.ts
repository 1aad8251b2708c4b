// Tests a query against a real in-memory read model, using the same code as a node.

import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { EventOf } from '../core/aggregate/aggregate-types.ts'
import type { AggregateKey, Metadata } from '../core/aggregate/command.ts'
import { type Forgotten, forgottenEventType } from '../core/aggregate/system-types.ts'
import { replayed } from '../core/code/replayed.ts'
import { checkOptionNames, type FieldNames } from '../core/code/unknown-fields.ts'
import { fullMessage, GlynError } from '../core/errors.ts'
import type { DomainEvent, EventEnvelope } from '../core/events/event.ts'
import { fitEvent } from '../core/events/fit-event.ts'
import { marksOf } from '../core/events/personal-fields.ts'
import { withDefaults } from '../core/events/stored-type/with-defaults.ts'
import { currentVersion } from '../core/events/upcast.ts'
import { assertNodeVersion } from '../platform/version.ts'
import { withPersonal } from '../readers/process/personal-reads.ts'
import type { AnyQuery } from '../readers/query/define-query.ts'
import { type NormalQuery, normalizeQuery, questionNamesOf } from '../readers/query/query-declaration.ts'
import type { AnswerOf, ParametersOf, QuestionOf } from '../readers/query/query-types.ts'
import { answerQuestion } from '../readers/query/thread/answers/answer-question.ts'
import { applyBatch } from '../readers/query/thread/apply-batch.ts'
import type { Batch } from '../readers/query/thread/batch.ts'
import { openReadModel, type ReadModel } from '../readers/query/thread/read-model/read-model.ts'
import {
  describeWholeNumbers,
  watchWholeNumbers,
  wholeNumbersRemedy,
} from '../readers/query/whole-numbers.ts'
import { toStoredEvent } from '../store/event-envelope.ts'
import { compare, throughJson } from './compare.ts'
import { type GivenEvent, givenTime } from './given.ts'
import { warnOfNonJson } from './non-json-warnings.ts'
import { aggregateKeyFields, warnOnce } from './test-warnings.ts'

/** An input event for a test. Omitted fields get defaults. */
export interface QueryEvent {
  readonly aggregate: AggregateKey
  readonly type: string
  readonly data: unknown
  /** Defaults to 1. */
  readonly version?: number
  readonly metadata?: Metadata
  /** An ISO 8601 time. Defaults to the start of 2026, plus one second for each earlier event. */
  readonly time?: string
  /** Adjacent events with the same command id form one command, which is committed whole. Defaults to a unique id. */
  readonly commandId?: string
  /** The personal fields of the data, which a process manager cannot read. `eventsOf` lists them. */
  readonly personal?: readonly string[]
  /** Marks `data` as the erased form, with stand-ins. */
  readonly isErased?: true
}

/** A query that has processed the events. */
export interface GivenEvents<Definition extends AnyQuery> {
  /**
   * Asks a question as a node does: it validates the parameters, writes nothing, and passes the answer through JSON.
   * Throws the same errors as a node.
   */
  answer<Question extends QuestionOf<Definition>>(
    question: Question,
    parameters: ParametersOf<Definition, Question>,
  ): Promise<AnswerOf<Definition, Question>>
  /** Asserts the answer to a question. Rejects with an AssertionError that shows the difference. */
  thenAnswer<Question extends QuestionOf<Definition>>(
    question: Question,
    parameters: ParametersOf<Definition, Question>,
    expected: AnswerOf<Definition, Question>,
  ): Promise<void>
  /**
   * Asserts that the read model is the same however the events are delivered: all at once, one command at a time,
   * redelivered after a rollback (as after a crash), and in a rebuild. A query that keeps state outside its `db` fails
   * this check. Rejects with an AssertionError that shows how the tables differ.
   */
  thenRedeliveryChangesNothing(): Promise<void>
}

/**
 * Creates events of one aggregate as its readers receive them. `version` defaults to the current one, and older versions
 * are upcast. Throws AGGREGATE_FAILED for an event that does not fit its declaration.
 */
export function eventsOf<Definition extends AnyAggregate>(
  aggregate: Definition,
  id: string,
  events: readonly GivenEvent<Definition>[],
): readonly QueryEvent[] {
  const key = { type: aggregate.type, id }
  return events.flatMap((event: DomainEvent & Pick<QueryEvent, 'time'>, index) => {
    const { type, version = currentVersion(aggregate, type), data = {}, time = givenTime } = event
    const origin = { aggregateType: aggregate.type, aggregateId: id, sequence: index + 1, time }
    const stored = withDefaults(aggregate, { type, version, data: throughJson(data) })
    const parts = replayed(origin, () => fitEvent(aggregate, { type, version, data: stored }))
    return parts.map(part => withPersonal(aggregate, { ...event, ...part, aggregate: key }))
  })
}

/**
 * Creates the event that readers receive after an aggregate's data is erased. With `type`, it replaces an event of that
 * type that was written without `personal`; without, it is the single notice for the aggregate. A filter must include `glyn.Forgotten` to receive it.
 */
export const forgottenOf = <Definition extends AnyAggregate>(
  aggregate: Definition,
  id: string,
  type: EventOf<Definition>['type'] | null = null,
): readonly QueryEvent[] => [
  {
    aggregate: { type: aggregate.type, id },
    type: forgottenEventType,
    data: { type, key: 'forgotten' } satisfies Forgotten,
  },
]

/**
 * Applies the events to a query with an in-memory read model. Throws INVALID_ARGUMENT unless `query` is a full query
 * definition. If `handle` throws, the returned methods reject with QUERY_FAILED, which names the event and has the
 * error as its cause.
 */
export function givenEvents<Definition extends AnyQuery>(
  query: Definition,
  events: readonly QueryEvent[],
): GivenEvents<Definition> {
  if (typeof query === 'function') {
    throw new GlynError(
      'INVALID_ARGUMENT',
      'givenEvents: the query is a function, which has no read model; call it with the events',
    )
  }
  assertNodeVersion()
  const normal = normalizeQuery(query)
  const envelopes = toEnvelopes(events)
  const ask = async (question: string, parameters: unknown): Promise<unknown> => {
    if (!questionNamesOf(normal).includes(question)) {
      throw new GlynError(
        'UNKNOWN_QUESTION',
        `query ${normal.name} has no question ${JSON.stringify(question)}; allowed: ${questionNamesOf(normal).join(', ')}`,
      )
    }
    return await withModel(normal, async model => {
      await handleAll(normal, model, [envelopes])
      const jsonParameters = throughJson(parameters ?? {})
      let result: unknown
      function readOnly<Result>(action: () => Result): Result {
        result = model.readOnly(action)
        return result as Result
      }
      const json = await answerQuestion(
        { query: normal, model: () => ({ ...model, readOnly }) },
        { question, parameters: jsonParameters },
      )
      const owner = `query ${normal.name}, question ${question}`
      warnOfNonJson(query, await result, {
        owner,
        name: 'answer',
        consequence: 'which callers do not receive as one',
      })
      return JSON.parse(json) as unknown
    })
  }
  const self: GivenEvents<Definition> = {
    answer: async (question, parameters) =>
      (await ask(question, parameters)) as AnswerOf<Definition, typeof question>,
    async thenAnswer(question, parameters, expected) {
      const found = await ask(question, parameters)
      compare(found, expected ?? null, {
        what: `the answer of ${normal.name} to ${question}`,
        from: self.thenAnswer,
      })
    },
    async thenRedeliveryChangesNothing() {
      const commands = commandsOf(envelopes)
      const first = await tablesAfter(normal, model => handleAll(normal, model, [envelopes]))
      const ways: Readonly<Record<string, (model: ReadModel) => Promise<void>>> = {
        'rebuilt from the first event': model => handleAll(normal, model, [envelopes]),
        'with one command delivered at a time': model => handleAll(normal, model, commands),
        'with each command redelivered after a crash': model => handleTwice(normal, model, commands),
      }
      for (const [way, handle] of Object.entries(ways)) {
        compare(await tablesAfter(normal, handle), first, {
          what: `the read model of ${normal.name}, ${way},`,
          from: self.thenRedeliveryChangesNothing,
        })
      }
    },
  }
  return self
}

function commandsOf(events: readonly EventEnvelope[]): readonly (readonly EventEnvelope[])[] {
  const commands: EventEnvelope[][] = []
  for (const event of events) {
    const last = commands.at(-1)
    if (last?.[0]?.commandId === event.commandId) last.push(event)
    else commands.push([event])
  }
  return commands
}

const partition = 1
/** The clock never advances, so a batch always runs to its end. */
const budget = { now: () => 0, batchMs: 1 }
/** Parking is disabled so that every failure is reported. */
const parkedMax = 0

async function withModel<Result>(
  query: NormalQuery,
  use: (model: ReadModel) => Promise<Result>,
): Promise<Result> {
  const identity = { name: query.name, version: query.version, contentHash: 'given', history: 'given' }
  const { model } = openReadModel(':memory:', identity)
  try {
    const findWholeNumbers = watchWholeNumbers(model)
    query.definition?.init?.(model.db)
    const result = await use(model)
    const columns = findWholeNumbers()
    const text = `query ${query.name} ${describeWholeNumbers(columns)}. ${wholeNumbersRemedy}`
    if (columns.length > 0) warnOnce(query.definition ?? query, text, 'GLYN_NUMBER_AS_TEXT')
    return result
  } finally {
    model.close()
  }
}

function asStored(envelopes: readonly EventEnvelope[]): Pick<Batch, 'events' | 'toEnvelope'> {
  const originals = new Map(envelopes.map(envelope => [toStoredEvent(envelope, 0), envelope]))
  return { events: [...originals.keys()], toEnvelope: event => originals.get(event) as EventEnvelope }
}

async function handleAll(
  query: NormalQuery,
  model: ReadModel,
  batches: readonly (readonly EventEnvelope[])[],
): Promise<void> {
  for (const events of batches) {
    const throughIndex = events.at(-1)?.position.index
    if (throughIndex === undefined) continue
    const run = { query, model, budget, parkedMax, time: () => new Date(0).toISOString() }
    const afterIndex = model.positions.get(partition) ?? 0
    const { index, failure } = await applyBatch(run, {
      partition,
      afterIndex,
      throughIndex,
      ...asStored(events),
    })
    if (failure === null) continue
    const event = events.find(({ position }) => position.index > index)
    const why = fullMessage(failure.error)
    throw new GlynError('QUERY_FAILED', `query ${query.name}: handle failed at ${event?.id}: ${why}`, {
      cause: failure.error,
    })
  }
}

/** Simulates a crash between `handle` and the commit: the writes are lost and the events are redelivered. */
async function handleTwice(
  query: NormalQuery,
  model: ReadModel,
  commands: readonly (readonly EventEnvelope[])[],
): Promise<void> {
  for (const events of commands) {
    const positions = new Map(model.positions)
    // The query could observe a savepoint, whereas a failing commit looks like a crash from the inside.
    const dying: ReadModel = {
      ...model,
      transaction: {
        ...model.transaction,
        commit() {
          throw new Error('simulated crash')
        },
      },
    }
    const throughIndex = events.at(-1)?.position.index
    if (throughIndex === undefined) continue
    const run = { query, model: dying, budget, parkedMax, time: () => new Date(0).toISOString() }
    await applyBatch(run, {
      partition,
      afterIndex: positions.get(partition) ?? 0,
      throughIndex,
      ...asStored(events),
    })
    model.positions.clear()
    for (const [id, index] of positions) model.positions.set(id, index)
    await handleAll(query, model, [events])
  }
}

const exact = (value: bigint): number | string =>
  Number.isSafeInteger(Number(value)) ? Number(value) : `${value}n`

/** Returns the sorted rows of the query's own tables. */
function tablesAfter(
  query: NormalQuery,
  handle: (model: ReadModel) => Promise<void>,
): Promise<Readonly<Record<string, readonly string[]>>> {
  return withModel(query, async model => {
    await handle(model)
    const names = model.own
      .prepare<[], string>(
        `select name from sqlite_master
         where type = 'table' and name not like 'glyn\\_%' escape '\\' and name not like 'sqlite\\_%' escape '\\'
         order by name`,
      )
      .pluck()
      .all()
    return Object.fromEntries(
      names.map(name => [
        name,
        model.own
          .prepare(`select * from "${name.replaceAll('"', '""')}"`)
          .safeIntegers()
          .all()
          .map(row =>
            JSON.stringify(row, (_, value: unknown) => (typeof value === 'bigint' ? exact(value) : value)),
          )
          .sort(),
      ]),
    )
  })
}

/** Converts test events to the envelopes that readers receive, filling in defaults. */
export function toEnvelopes(events: readonly QueryEvent[]): readonly EventEnvelope[] {
  checkOptionNames('given', events, queryEventFields)
  const sequences = new Map<string, number>()
  let index = 0
  let before: QueryEvent | undefined
  return events.map((event, eventIndex) => {
    const { aggregate, type, data = {}, version = 1, metadata = {} } = event
    const key = aggregateName(aggregate)
    const sequence = (sequences.get(key) ?? 0) + 1
    sequences.set(key, sequence)
    const isSameCommand =
      event.commandId !== undefined &&
      event.commandId === before?.commandId &&
      aggregate.type === before.aggregate.type &&
      aggregate.id === before.aggregate.id
    if (!isSameCommand) index += 1
    before = event
    return {
      id: `${key}/${sequence}`,
      aggregate: { type: aggregate.type, id: aggregate.id },
      sequence,
      position: { partition, index },
      type,
      version,
      data: throughJson(data),
      metadata,
      commandId: event.commandId ?? `command-${index}`,
      time: event.time ?? new Date(Date.UTC(2026, 0, 1, 0, 0, eventIndex)).toISOString(),
      ...marksOf(event),
    }
  })
}

/** A test may also pass envelopes that it has read from a node. */
const queryEventFields: FieldNames<QueryEvent | EventEnvelope> = {
  aggregate: aggregateKeyFields,
  type: true,
  data: true,
  version: true,
  metadata: true,
  time: true,
  commandId: true,
  id: true,
  sequence: true,
  position: true,
  key: true,
  personal: true,
  isErased: true,
}
