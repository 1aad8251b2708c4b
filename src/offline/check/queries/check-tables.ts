// Finds the rows that a release changes in a read model, with the comparison of `queries verify`.
import type { Database } from 'better-sqlite3'
import type { NormalQuery } from '../../../readers/query/query-declaration.ts'
import {
  type ComparedTables,
  compareTables,
  exceedsNoise,
  listTables,
} from '../../../readers/query/verify/compare-tables.ts'
import type { TableDifference } from '../../../readers/query/verify/verification.ts'
import { openScratchDatabase } from '../../history/scratch-database.ts'
import type { CheckContext } from '../context.ts'
import { finding, type ReleaseFinding } from '../finding.ts'
import type { Definition } from '../release.ts'
import { CodeStalled } from '../user-code.ts'

type Built = { readonly db: Database }

/** In each difference, `live` is the build of the old code, and `replay` that of the new code. */
export interface TableChanges {
  readonly certain: readonly TableDifference[]
  /** The tables that also differ between two builds of the old code, as with the current time or random values. */
  readonly unstable: readonly string[]
  readonly unreadable: readonly string[]
}

/** Returns null if the old code cannot build the tables. `isKept` means that the new code continues with the old tables. */
export async function findChangedTables(
  context: CheckContext,
  {
    build,
    buildOld,
    isKept,
  }: { readonly build: Built; buildOld(): Promise<Built | null>; readonly isKept: boolean },
): Promise<TableChanges | null> {
  const old = await buildOld().catch((error: unknown) => {
    // A rebuild replaces the old code, so its endless loop is no fault of the release.
    if (isKept || !(error instanceof CodeStalled)) throw error
    return null
  })
  if (old === null) return null
  // A table that the new code no longer creates stays in a read model that is kept, and does no harm.
  const names = [...new Set([...listTables(build.db), ...(isKept ? [] : listTables(old.db))])]
  const { tables: changed, unreadable } = await compare(context, [old, build], {
    names,
    comparesPositions: isKept,
  })
  const again = changed.length === 0 ? null : await buildOld()
  const noise =
    again === null ? [] : (await compare(context, [old, again], { names, comparesPositions: false })).tables
  const { redaction } = context
  const redact = ({ samples = [], ...one }: TableDifference): TableDifference => ({
    ...one,
    table: redaction.name(one.table),
    columns: one.columns.map(redaction.name),
    ...(redaction.showsValues && { samples }),
  })
  return {
    certain: changed.filter(one => exceedsNoise(one, noise)).map(redact),
    unstable: changed.filter(one => !exceedsNoise(one, noise)).map(({ table }) => redaction.name(table)),
    unreadable: unreadable.map(redaction.name),
  }
}

/** A generated column or a virtual table may call the query's functions, so the steps run as user code. */
async function compare(
  { code }: CheckContext,
  [{ db: live }, { db: replay }]: readonly [Built, Built],
  { names, comparesPositions }: { readonly names: readonly string[]; readonly comparesPositions: boolean },
): Promise<ComparedTables> {
  const scratch = openScratchDatabase()
  let found: ComparedTables = { tables: [], unreadable: [] }
  function* steps(): Generator<readonly number[]> {
    const comparison = compareTables({ live, replay, scratch, comparesPositions }, names)
    let step = comparison.next()
    for (; step.done !== true; step = comparison.next()) yield [step.value]
    found = step.value
  }
  try {
    await code.each(
      steps(),
      done => `the table ${names[done]}`,
      () => true,
    )
    return found
  } finally {
    scratch.unsafeMode(true).close()
  }
}

/** Existing nodes keep their rows, so every change makes them differ from a new node. */
export function judgeKeptTables(
  query: Definition<NormalQuery>,
  changes: TableChanges | null,
): readonly ReleaseFinding[] {
  const skipped = (text: string): readonly ReleaseFinding[] => [finding('skipped', 'tables', query, text)]
  if (changes === null) return skipped('its tables were not compared, because the old code cannot build them')
  const { certain, unstable } = changes
  if (certain.length === 0 && unstable.length === 0) return []
  if (certain.length === 0)
    return skipped(`the table ${unstable.join(', ')} was not compared, because it differs in every build`)
  const { version, rebuildOn } = query.definition
  const text = `builds different contents or columns in the table ${certain.map(({ table }) => table).join(', ')}, but will not be rebuilt`
  const remedy = `Raise its version to ${version + 1}. Otherwise existing and new nodes give different answers.`
  return [
    {
      ...finding(rebuildOn === 'version' ? 'failed' : 'warning', 'tables', query, text, remedy),
      tables: certain,
    },
  ]
}
