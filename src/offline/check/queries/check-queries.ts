// Builds each read model with the new code, and predicts whether the nodes will rebuild it.

import { messageOf } from '../../../core/errors.ts'
import { passesSinceRenamed } from '../../../core/events/event-filter.ts'
import type { NormalQuery } from '../../../readers/query/query-declaration.ts'
import { fingerprintOf, isOfAnotherFile, ownerOf, whyRebuilt } from '../../../readers/query/rebuild-rule.ts'
import { schemaOf } from '../../../readers/query/thread/read-model/check-init.ts'
import type { ReadModel } from '../../../readers/query/thread/read-model/read-model.ts'
import { PersonalReadError } from '../../../readers/query/thread/watch-reads.ts'
import { describeUnreadable } from '../../../readers/query/verify/compare-tables.ts'
import { describeWholeNumbers, wholeNumbersRemedy } from '../../../readers/query/whole-numbers.ts'
import { type CheckContext, hasChangedUpcasts, leftOut } from '../context.ts'
import { finding, plural, type ReleaseFinding } from '../finding.ts'
import { type Definition, hasUnloaded } from '../release.ts'
import { type Build, buildReadModel, closeReadModels, failuresMax } from './build-read-model.ts'
import { type AnswerCall, type Question, questionsOf } from './call-answers.ts'
import { checkAnswers } from './check-answers.ts'
import { findChangedTables, judgeKeptTables } from './check-tables.ts'

type Query = Definition<NormalQuery>
type Built = Extract<Build, { readonly type: 'built' }>

export async function checkQuery(
  context: CheckContext,
  query: Query,
  { callsAnswers = false }: { readonly callsAnswers?: boolean } = {},
): Promise<readonly ReleaseFinding[]> {
  const openModels: ReadModel[] = []
  try {
    return await checkBuilds(context, query, { callsAnswers, openModels })
  } finally {
    closeReadModels(openModels)
  }
}

async function checkBuilds(
  context: CheckContext,
  query: Query,
  { callsAnswers, openModels }: { readonly callsAnswers: boolean; readonly openModels: ReadModel[] },
): Promise<readonly ReleaseFinding[]> {
  const { next, old } = context
  const before = old?.queries.get(query.storedName)
  const previous = before && fingerprintOf(before.definition, before.parts)
  const fingerprint = fingerprintOf(query.definition, query.parts)
  const names = { file: query.parts[0]?.file ?? null, name: query.name, formerly: query.storedName }
  const isForeign = isOfAnotherFile(before && ownerOf(before.parts[0]?.file ?? null), names)
  const whyByCode =
    previous && whyRebuilt(previous, isForeign ? { ...fingerprint, rebuildOn: 'code' } : fingerprint)
  const hasOtherSchema =
    before !== undefined && whyByCode === null && differInSchema(context, before.definition, query.definition)
  const why =
    hasOtherSchema && query.definition.rebuildOn === 'code'
      ? 'the schema that its init creates has changed'
      : whyByCode
  const isKept = why === null
  const rebuild =
    old === null || isKept || (before === undefined && hasUnloaded(old, 'query'))
      ? []
      : [rebuildNotice(context, query, why)]
  const skip = (text: string): readonly ReleaseFinding[] => {
    const remedy = 'This fails unless you accept it.'
    return [
      ...rebuild,
      { ...finding('skipped', 'query', query, text, remedy), accept: `query:${query.name}` },
    ]
  }
  const isChanged =
    before?.hash !== query.hash ||
    hasOtherSchema ||
    hasChangedUpcasts(context, query.definition.definition?.filter)
  if (query.definition.form === 'function')
    return isChanged || !isKept
      ? skip('a function query is never called, because it has side effects')
      : [finding('ok', 'query', query, 'unchanged')]

  const buildOld = async (questions: readonly Question[] = []): Promise<Built | null> => {
    if (old === null || before?.definition.form !== 'definition') return null
    const build = await buildReadModel(context, old, before.definition, {
      openModels,
      questions,
    })
    return build.type === 'built' ? build : null
  }
  const questions = callsAnswers ? questionsOf(query.definition) : []
  const build = await buildReadModel(context, next, query.definition, { openModels, questions })
  if (build.type === 'init-failed')
    return [finding('failed', 'init', query, `init throws: ${messageOf(build.error)}`, 'Correct `init`.')]
  if (build.type === 'writes-attached')
    return [
      finding(
        'failed',
        'query',
        query,
        'writes to an attached database, which nodes refuse',
        'Create those tables in the read model instead.',
      ),
    ]
  const callOld = async (failed: readonly Question[]): Promise<readonly AnswerCall[]> =>
    isChanged ? ((await buildOld(failed))?.answers ?? []) : build.answers
  const ofBuild = callsAnswers ? [...(await checkAnswers(context, query, { build, callOld }))] : []
  const columns = build.findWholeNumbers()
  if (columns.length > 0)
    ofBuild.push(finding('warning', 'tables', query, describeWholeNumbers(columns), wholeNumbersRemedy))
  if (build.failures.size > 0)
    return [
      describeFailures(context, query, { build, old: await buildOld(), isKept }),
      ...ofBuild,
      ...rebuild,
    ]
  if (build.events === 0 && context.isPartial)
    return [
      leftOut(context, 'query', query, 'none of its events is in the checked part of the history'),
      ...ofBuild,
      ...rebuild,
    ]
  const changes = isChanged ? await findChangedTables(context, { build, buildOld, isKept }) : undefined
  for (const table of changes?.unreadable ?? [])
    ofBuild.push(finding('skipped', 'tables', query, describeUnreadable(table)))
  const ofKept = isKept && changes !== undefined ? judgeKeptTables(query, changes) : []
  if (ofKept.length > 0) return [...ofKept, ...ofBuild]
  return [
    finding('ok', 'query', query, `built from ${plural(build.events, 'event')}`),
    ...ofBuild,
    ...rebuild.map(notice => (changes ? { ...notice, tables: changes.certain } : notice)),
  ]
}

/** `init` may take its schema from files that no hash covers, such as a folder of migrations. */
function differInSchema({ code }: CheckContext, ...queries: readonly NormalQuery[]): boolean {
  if (queries.some(({ definition }) => definition?.init === undefined)) return false
  try {
    const schemas = new Set<string>()
    for (const { definition } of queries) code.run(() => schemas.add(schemaOf(db => definition?.init?.(db))))
    return schemas.size > 1
  } catch {
    // The build of the read model runs `init` again, and reports its failure.
    return false
  }
}

function rebuildNotice(
  { history, next }: CheckContext,
  query: Query,
  why: string | null | undefined,
): ReleaseFinding {
  const filter = query.definition.filter
  const count = history
    .kinds()
    .filter(({ aggregateType, eventType: type }) =>
      passesSinceRenamed(filter, { aggregateType, type }, next.renamed),
    )
    .reduce((sum, kind) => sum + kind.events, 0)
  const events = plural(count, 'event')
  const what =
    query.definition.form === 'function'
      ? `will be called with the whole history (${events})`
      : `will be ${why === undefined ? 'built' : 'rebuilt'} (${events})`
  return finding('warning', 'rebuild', query, `${what}, because ${why ?? 'it is new'}`)
}

function describeFailures(
  context: CheckContext,
  query: Query,
  { build, old, isKept }: { readonly build: Built; readonly old: Built | null; readonly isKept: boolean },
): ReleaseFinding {
  const { redaction, isPartial } = context
  const all = [...build.failures]
  const fresh = all.filter(([id]) => old?.failures.has(id) !== true)
  const shown = fresh.length > 0 ? fresh : all
  const [id, error] = shown[0] ?? []
  const isCutShort = all.length >= failuresMax
  const more =
    shown.length === 1 ? '' : ` and ${isCutShort ? 'at least ' : ''}${plural(shown.length - 1, 'more event')}`
  const why = error instanceof PersonalReadError ? error.message : redaction.error(error)
  const text = `throws at ${id}${more}: ${why}`
  const remedy = 'Correct `handle`, or add an upcast step that converts the old events.'
  if (fresh.length > 0) {
    const caveat = isPartial ? ' If the query needs events that were left out, check the whole history.' : ''
    return finding('failed', 'query', query, text, `${remedy}${caveat}`)
  }
  const known = `${text}; the old code throws there too`
  if (isPartial)
    return leftOut(context, 'query', query, `${known}, perhaps for lack of the events that were left out`)
  // A rebuild would stall at this event, even though the existing read model may be past it.
  if (!isKept && query.definition.onError !== 'park') return finding('failed', 'query', query, known, remedy)
  return isCutShort
    ? finding('skipped', 'query', query, `${known}, and the later events were not tried`)
    : finding('warning', 'query', query, known)
}
