// Checks that no answer is partial: a read model that answers has processed every entry that was committed before the
// read model was created. A rebuild only has to reach the read model that it replaces, so it inherits that one's heads.

import type { Database } from 'better-sqlite3'
import { hasCode, isGlynError } from '../../../core/errors.ts'
import type { AnyQuery } from '../../../readers/query/define-query.ts'
import type { SimulationRun } from '../simulation-run.ts'
import type { RunningNode, SimulatedNode } from '../world/simulated-node.ts'
import type { CommitOracle } from './commit-oracle.ts'

interface Gap {
  readonly partition: number
  readonly reached: number
  readonly committed: number
}

const question = 'simulatedGaps'
const pollIntervalMs = 20
const timeoutMs = 5000

/** Wraps a query so that it records the heads when its read model is created, and can report those it has not reached. */
export function withGapReport(query: AnyQuery, oracle: CommitOracle, partitions: number): AnyQuery {
  const findGaps = (database: Database): unknown =>
    database
      .prepare(
        `select partition, coalesce(position, 0) as reached, committed
           from simulated_start left join glyn_checkpoint using (partition) where reached < committed`,
      )
      .all()
  /** The heads of each read model that this process has opened, as SQL values. */
  const headsOf = new Map<Database, string>()
  return {
    ...query,
    init(database: Database) {
      const current = Array.from(
        { length: partitions },
        (_, at) => `(${at + 1}, ${oracle.log(at + 1).length})`,
      )
      const inherited = headsOf.entries().find(([other]) => other.open)?.[1]
      database.exec(
        `create table if not exists simulated_start (partition integer primary key, committed integer not null);
         insert or ignore into simulated_start values ${inherited ?? current.join(', ')}`,
      )
      const stored = database.prepare(
        `select group_concat(format('(%d, %d)', partition, committed)) from simulated_start`,
      )
      headsOf.set(database, stored.pluck().get() as string)
      query.init?.(database)
    },
    answer: { ...query.answer, [question]: findGaps },
  }
}

/** Whether the faults explain that a question has failed. */
export const isExpectedFailure = (error: unknown): boolean =>
  isGlynError(error) && (error.retryable || hasCode(error, 'QUERY_FAILED', 'SHUTTING_DOWN', 'MEMBER_REMOVED'))

/** Asks each query of each new process until it answers. The first answer is the one most likely to be partial. */
export function startAnswerWatch(
  { time, stage, violated }: SimulationRun,
  ready: () => readonly SimulatedNode[],
): void {
  /** The queries that have answered or are being asked. */
  const asked = new WeakMap<RunningNode, Set<string>>()

  async function ask(node: SimulatedNode, name: string, names: Set<string>): Promise<void> {
    names.add(name)
    try {
      const answer = await node.call(({ api }) => api.query(name, question, {}, { timeoutMs }))
      for (const { partition, reached, committed } of answer as readonly Gap[])
        violated(
          `query ${name} on ${node.peerId} gave a partial answer: it was at entry ${reached} of partition ${partition}, and ${committed} were committed before its read model was created`,
        )
    } catch (error) {
      names.delete(name)
      if (!isExpectedFailure(error))
        violated(`a question to query ${name} failed permanently: ${String(error)}`)
    }
  }

  function poll(): void {
    if (stage.isEnding) return
    time.after(pollIntervalMs, poll)
    for (const node of ready()) {
      const { running } = node
      if (running === undefined || node.state !== 'ready') continue
      const names = asked.getOrInsertComputed(running, () => new Set())
      for (const { name } of running.queries.host.reads()) if (!names.has(name)) void ask(node, name, names)
    }
  }

  poll()
}
