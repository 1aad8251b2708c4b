// Sorts and counts runs by status and by step. It uses a temporary file, so its memory does not grow with the runs.
// SQLite unlinks that file at once.
import Sqlite from 'better-sqlite3'
import { type RunStatus, runStatuses, type StepCount } from '../../api/readers/processes-api.ts'
import { GlynError } from '../../core/errors.ts'
import { byBytes } from '../../store/key-order.ts'
import { type RunPosition, sharedName, statusOf } from './run-position.ts'

const cacheKibibytes = 2048
export const countedStepsMax = 100

/** A run has one row of `positions` for each step that it is at, and one with an empty step. Nothing is ever committed. */
const schema = `
  pragma cache_size = -${cacheKibibytes};
  create table runs (id text primary key, sequence integer, status text, version integer, steps text) without rowid;
  create table positions (step text, status text, id text, primary key (step, status, id)) without rowid;
  create table steps (step text primary key, runs integer, failing integer) without rowid;
  create index steps_by_runs on steps (runs desc, step);
  begin`

export interface IndexedRun extends RunPosition {
  /** Its last step. */
  readonly sequence: number
  readonly version: number
}

export interface RunSelection {
  readonly statuses: readonly RunStatus[]
  readonly step: string | undefined
}

/** The counts of one leader. */
export interface LocalRunCounts {
  readonly statuses: Readonly<Record<RunStatus, number>>
  /** The runs that have not ended, by version. */
  readonly versions: Readonly<Record<number, number>>
  readonly steps: readonly StepCount[]
}

type RunRow = Omit<IndexedRun, 'steps' | 'failingSteps'> & { readonly steps: string }

export const noRuns = () =>
  Object.fromEntries(runStatuses.map(status => [status, 0])) as Record<RunStatus, number>

export class RunTable {
  readonly #database = new Sqlite('').exec(schema)
  readonly #statements = new Map<string, Sqlite.Statement>()
  readonly #statuses = noRuns()
  readonly #versions: Record<number, number> = {}

  get(id: string): IndexedRun | undefined {
    const query = this.#sql('select sequence, status as runStatus, version, steps from runs where id = ?')
    const row = query.get(id) as RunRow | undefined
    return row && { ...row, ...(JSON.parse(row.steps) as Pick<IndexedRun, 'steps' | 'failingSteps'>) }
  }

  /** `before` must be what `get` returns. Without `after`, the run is removed. */
  replace(id: string, before: IndexedRun | undefined, after: IndexedRun | undefined): void {
    if (before !== undefined) this.#count(id, before, -1)
    if (after === undefined) return void this.#sql('delete from runs where id = ?').run(id)
    const { sequence, runStatus, version, steps, failingSteps } = after
    const row = [id, sequence, runStatus, version, JSON.stringify({ steps, failingSteps })]
    this.#sql('insert or replace into runs values (?, ?, ?, ?, ?)').run(row)
    this.#count(id, after, 1)
  }

  /** Returns the runs in the order of their ids. */
  select({ statuses, step = '' }: RunSelection, after: string, limit: number) {
    const query = this.#sql(
      'select id, sequence from positions cross join runs using (id) where step = ? and positions.status = ? and id > ? order by id limit ?',
    )
    const rows = statuses.flatMap(status => query.all(sharedName(step), status, after, limit))
    return (rows as { readonly id: string; readonly sequence: number }[])
      .sort((a, b) => byBytes(a.id, b.id))
      .slice(0, limit)
  }

  /** Counts the runs at these steps, or else at the most common ones. It then returns one more than is shown. */
  counts(names: readonly string[] | undefined): LocalRunCounts {
    const steps =
      names?.flatMap(name => this.#sql('select * from steps where step = ?').all(name)) ??
      this.#sql('select * from steps order by runs desc, step limit ?').all(countedStepsMax + 1)
    return { statuses: { ...this.#statuses }, versions: { ...this.#versions }, steps: steps as StepCount[] }
  }

  close(): void {
    this.#database.close()
  }

  #count(id: string, { runStatus, version, steps, failingSteps }: IndexedRun, change: 1 | -1): void {
    this.#statuses[runStatus] += change
    if (statusOf(runStatus) === 'running') this.#versions[version] = (this.#versions[version] ?? 0) + change
    const position = this.#sql(
      change === 1
        ? 'insert into positions values (?, ?, ?)'
        : 'delete from positions where step = ? and status = ? and id = ?',
    )
    position.run('', runStatus, id)
    const failing = new Set(runStatus === 'failing' ? failingSteps?.map(sharedName) : [])
    for (const step of new Set(steps.map(sharedName))) {
      position.run(step, runStatus, id)
      this.#sql(
        'insert into steps values (?, ?, ?) on conflict do update set runs = runs + excluded.runs, failing = failing + excluded.failing',
      ).run(step, change, failing.has(step) ? change : 0)
      if (change === -1) this.#sql('delete from steps where step = ? and runs = 0').run(step)
    }
  }

  #sql(text: string): Sqlite.Statement {
    return this.#statements.getOrInsertComputed(text, () => this.#database.prepare(text))
  }
}

/** Converts an error of the temporary file, and returns any other as it is. */
export function explainTableError(cause: unknown): unknown {
  if (!(cause instanceof Sqlite.SqliteError)) return cause
  const text = `the runs cannot be indexed in a temporary file: ${cause.message}. Set SQLITE_TMPDIR to a writable directory with enough disk space`
  return new GlynError('EVENT_STORE_ERROR', text, { cause })
}
