// Builds the read model of a query in a scratch database, with the code that a node uses for it.

import type { Database } from 'better-sqlite3'
import { aggregateNameOfRow } from '../../../core/aggregate/aggregate-name.ts'
import { eventIdOf, type StoredEvent } from '../../../core/events/record.ts'
import { withPersonal } from '../../../readers/process/personal-reads.ts'
import type { NormalQuery } from '../../../readers/query/query-declaration.ts'
import { callHandle } from '../../../readers/query/thread/call-handle.ts'
import { LateWriteError } from '../../../readers/query/thread/guards/unsafe-writes.ts'
import { checkInit } from '../../../readers/query/thread/read-model/check-init.ts'
import {
  isReadModelFailure,
  openReadModel,
  type ReadModel,
} from '../../../readers/query/thread/read-model/read-model.ts'
import { watchWholeNumbers } from '../../../readers/query/whole-numbers.ts'
import { toEventEnvelope } from '../../../store/event-envelope.ts'
import { openScratchDatabase } from '../../history/scratch-database.ts'
import { isSameCommand } from '../../history/scratch-history.ts'
import { type CheckContext, deliveredBy, withProgress } from '../context.ts'
import type { Release } from '../release.ts'
import { CodeStalled } from '../user-code.ts'
import { type AnswerCall, callAnswers, type Question } from './call-answers.ts'

/** A build ends early after this many failures. */
export const failuresMax = 1000

/** The events that one command gave one aggregate. */
type Entry = readonly [StoredEvent, ...StoredEvent[]]

type UpcastFailure = readonly [eventId: string, error: unknown]

export type Build =
  | { readonly type: 'init-failed'; readonly error: unknown }
  /** The query has tried to write to an attached file, which a node refuses too. */
  | { readonly type: 'writes-attached' }
  | {
      readonly type: 'built'
      readonly events: number
      /** The errors of `handle`, by the id of the first event of the failed command. */
      readonly failures: ReadonlyMap<string, unknown>
      /** The first event that was delivered as it is stored, because its upcaster threw. */
      readonly upcastFailure: UpcastFailure | undefined
      /** It stays open until the caller closes its `openModels`. */
      readonly db: Database
      readonly model: ReadModel
      /** Returns the columns in which a whole number has become a text with a fraction. */
      findWholeNumbers(): readonly string[]
      /** One for each requested question, unless the build ended early. */
      readonly answers: readonly AnswerCall[]
    }

/** Throws `CodeStalled`, and the errors of a full scratch disk. */
export async function buildReadModel(
  context: CheckContext,
  release: Release,
  query: NormalQuery,
  {
    openModels,
    questions = [],
  }: { readonly openModels: ReadModel[]; readonly questions?: readonly Question[] },
): Promise<Build> {
  const identity = { name: query.name, version: query.version, contentHash: '', history: '' }
  const { model } = openReadModel('scratch', identity, { connect: openScratchDatabase })
  openModels.push(model)
  const findWholeNumbers = watchWholeNumbers(model)
  try {
    context.code.run(() => {
      query.definition?.init?.(model.db)
      checkInit(db => query.definition?.init?.(db))
    })
  } catch (error) {
    if (error instanceof CodeStalled) throw error
    return model.hasRefusedAttachedWrite() ? { type: 'writes-attached' } : { type: 'init-failed', error }
  }
  const filled = await fill(context, release, query, model)
  if (model.hasRefusedAttachedWrite()) return { type: 'writes-attached' }
  const answers = await callAnswers(
    context,
    { query, model },
    filled.failures.size < failuresMax ? questions : [],
  )
  return {
    type: 'built',
    ...filled,
    db: model.own,
    model,
    findWholeNumbers,
    answers,
  }
}

export function closeReadModels(models: readonly ReadModel[]): void {
  for (const model of models) {
    // This allows closing although the query's code has left an iterator open.
    if (model.db.open) model.db.unsafeMode(true)
    model.close()
  }
}

async function fill(
  context: CheckContext,
  release: Release,
  query: NormalQuery,
  model: ReadModel,
): Promise<Pick<Extract<Build, { type: 'built' }>, 'events' | 'failures' | 'upcastFailure'>> {
  const { history, code } = context
  const { db, transaction } = model
  const { filter, order } = query
  const failures = new Map<string, unknown>()
  /** The failed event of each aggregate whose later events wait behind it. */
  const blocked = new Map<string, StoredEvent>()
  let events = 0
  let upcastFailure: UpcastFailure | undefined
  const onUpcastError = (row: StoredEvent, error: unknown): void => {
    upcastFailure ??= [eventIdOf(row), error]
  }

  function handle(entry: Entry): boolean {
    if (blocked.size > 0 && blocked.has(aggregateNameOfRow(entry[0]))) return true
    const delivered = entry
      .flatMap(row => deliveredBy(release, filter, row, onUpcastError))
      .map(row => withPersonal(release.aggregates.get(row.aggregateType)?.definition, toEventEnvelope(row)))
    const [first] = delivered
    if (first === undefined) return true
    if (!db.inTransaction) transaction.begin()
    transaction.beginGroup()
    try {
      callHandle({ query, model }, { aggregate: first.aggregate, events: delivered })
      transaction.releaseGroup()
      events += delivered.length
    } catch (error) {
      if (isReadModelFailure(error) && !(error instanceof LateWriteError)) throw error
      if (db.inTransaction) transaction.rollbackGroup()
      failures.set(eventIdOf(entry[0]), error)
      if (query.afterParked === 'hold') blocked.set(aggregateNameOfRow(entry[0]), entry[0])
    }
    if (!model.hasRefusedAttachedWrite()) return failures.size < failuresMax
    if (db.inTransaction) transaction.rollback()
    return false
  }

  async function handleAll(pages: Iterable<readonly StoredEvent[]>): Promise<void> {
    const commit = (): void => void (db.inTransaction && transaction.commit())
    await code.each(entriesIn(pages, commit), ([first]) => eventIdOf(first), handle)
    commit()
  }

  const { aggregateTypes } = filter
  await handleAll(
    withProgress(
      context,
      `building ${query.name}`,
      history.count(aggregateTypes),
      history.inOrder(aggregateTypes, order),
    ),
  )
  // A node retries a failed event while other partitions continue, and those may supply a row that it needs.
  if (order !== 'cluster' && query.onError !== 'stop' && failures.size < failuresMax)
    for (const [name, event] of [...blocked]) {
      blocked.delete(name)
      failures.delete(eventIdOf(event))
      await handleAll(
        history.ofAggregate({ type: event.aggregateType, id: event.aggregateId }, event.sequence),
      )
    }
  return { events, failures, upcastFailure }
}

/** Regroups pages into entries. Calls `afterPage` between pages, unless that would divide a command. */
function* entriesIn(
  pages: Iterable<readonly StoredEvent[]>,
  afterPage: () => void,
): Generator<readonly Entry[]> {
  let open: [StoredEvent, ...StoredEvent[]] | undefined
  for (const page of pages) {
    const entries: Entry[] = []
    for (const row of page) {
      if (open !== undefined && open[0].index === row.index && open[0].partition === row.partition)
        open.push(row)
      else {
        if (open !== undefined) entries.push(open)
        open = [row]
      }
    }
    yield entries
    if (open !== undefined && !isSameCommand(entries.at(-1)?.[0] ?? open[0], open[0])) afterPage()
  }
  if (open !== undefined) yield [open]
}
