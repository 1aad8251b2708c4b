// Implements `query --at`. It builds the read model of a past time in a scratch database, as `check` builds today's.
import { withSuggestion } from '../../api/input/suggest.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import { toFileError } from '../../machine/file-error.ts'
import { removeAfterFailure } from '../../machine/remove-file.ts'
import { writeNewFile } from '../../platform/write-new-file.ts'
import type { QueryParameters } from '../../readers/query/query.ts'
import { type FullQuery, questionNamesOf } from '../../readers/query/query-declaration.ts'
import { answerQuestion, validateParameters } from '../../readers/query/thread/answers/answer-question.ts'
import type { ReadModel } from '../../readers/query/thread/read-model/read-model.ts'
import { nearestFirst, unknownQuestion } from '../../readers/query/unknown-question.ts'
import type { CheckContext } from '../check/context.ts'
import { plural } from '../check/finding.ts'
import { buildReadModel, closeReadModels, failuresMax } from '../check/queries/build-read-model.ts'
import { withDeadline } from '../check/queries/call-answers.ts'
import { loadRelease, type Release } from '../check/release.ts'
import { CodeStalled, muteUserCode } from '../check/user-code.ts'
import type { ReadHistory } from '../history/read-history.ts'
import { type HistoryOptions, withHistory } from '../history/with-history.ts'
import { findMisfits, listCaveats } from './caveats.ts'
import { PastFilter } from './past-filter.ts'

export interface PastQuestion
  extends Pick<HistoryOptions, 'readHistory' | 'stallMs' | 'signal' | 'onProgress'> {
  /** The config directory whose code builds the read model. */
  readonly config: string
  readonly name: string
  readonly question: string
  readonly parameters: QueryParameters
  readonly atMs: number
  readonly allowsPartial: boolean
  /** The path of a new file that receives the tables. */
  readonly saveTo?: string | undefined
}

export interface PastAnswer {
  readonly json: string
  /** What the answer lacks. */
  readonly warnings: readonly string[]
}

const spaceAdvice = 'Set SQLITE_TMPDIR to a directory with more space.'

/** Throws INVALID_ARGUMENT with `details.missing` if the answer would be incomplete, unless that is allowed. */
export async function answerAt(asked: PastQuestion): Promise<PastAnswer> {
  const unmute = muteUserCode()
  const openModels: ReadModel[] = []
  let opened: PastFilter | undefined
  try {
    const next = await loadRelease(asked.config, { withoutHandlers: true })
    const query = await findQuery(next, asked)
    const past = new PastFilter(asked.atMs, query.filter.aggregateTypes)
    opened = past
    const readHistory: ReadHistory = async ({ into, ...reading }) => {
      const facts = await asked.readHistory({ ...reading, into: { add: event => past.add(event, into) } })
      if (facts.failure !== undefined) throw facts.failure
      past.flush(into)
      return facts
    }
    const options = { ...asked, readHistory, next, old: null, showsValues: true, spaceAdvice }
    return await withHistory(options, async (context, gaps) => {
      const removed = past.dropRemoved(context.history)
      const { losses } = past
      const missing = [
        ...(removed.count === 0
          ? []
          : [
              `the events of ${plural(removed.count, 'aggregate')} were removed after that time (${removed.names()})`,
            ]),
        ...(losses.count === 0
          ? []
          : [`a restore has lost events in ${plural(losses.count, 'place')} (${losses.names()})`]),
        ...findMisfits(context, query),
        ...gaps.map(({ text }) => `the history has a gap: ${text}`),
      ]
      refuseIncomplete(asked, missing)
      const { model, failures } = await build(context, query, openModels)
      missing.push(...failures)
      refuseIncomplete(asked, missing)
      const json = await ask(context, { query, model }, asked)
      if (asked.saveTo !== undefined) await save(model, asked.saveTo)
      const warnings = [
        ...missing.map(text => `the answer is incomplete: ${text}`),
        ...listCaveats(context, query, model),
      ]
      return { json, warnings }
    })
  } catch (error) {
    if (!(error instanceof CodeStalled)) throw error
    throw new GlynError(
      'QUERY_FAILED',
      `query ${asked.name} ${error.message}. If it is only slow, raise --timeout`,
    )
  } finally {
    closeReadModels(openModels)
    opened?.close()
    unmute()
  }
}

/** Reports every mistake of the call before the history is read, which may take minutes. */
async function findQuery(
  release: Release,
  { config, name, question, parameters }: PastQuestion,
): Promise<FullQuery> {
  const queries = [...release.queries.values()]
  const query = queries.find(one => one.name === name || one.storedName === name)?.definition
  // Without its aggregate, an event would not be upcast.
  const broken = release.unloaded.find(({ kind }) => kind === 'aggregate' || (kind === 'query' && !query))
  if (broken !== undefined)
    throw new GlynError('PLUGIN_FAILED', `${broken.file} in ${config} does not load: ${broken.message}`)
  if (query === undefined) {
    const allowed = nearestFirst(
      name,
      queries.map(one => one.name),
    )
    const text = `--at needs the code of the query, but ${config} has no query ${JSON.stringify(name)}. Check the name and --config`
    throw withSuggestion(
      { UNKNOWN_QUERY: name },
      new GlynError('UNKNOWN_QUERY', text, { details: { allowed } }),
    )
  }
  if (query.form === 'function')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `--at cannot replay ${name}, because a function query has side effects`,
    )
  const questions = questionNamesOf(query)
  if (!questions.includes(question))
    throw withSuggestion({ UNKNOWN_QUESTION: question }, unknownQuestion(name, question, questions))
  const found = query.definition.answer?.[question]
  if (typeof found === 'object')
    await validateParameters(`${name}: ${question}`, found.parameters, parameters)
  return query
}

function refuseIncomplete({ allowsPartial }: PastQuestion, missing: readonly string[]): void {
  if (allowsPartial || missing.length === 0) return
  const text = `the answer would be incomplete: ${missing.join('; ')}. To answer anyway, add --partial`
  throw new GlynError('INVALID_ARGUMENT', text, { details: { missing } })
}

async function build(
  context: CheckContext,
  query: FullQuery,
  openModels: ReadModel[],
): Promise<{ readonly model: ReadModel; readonly failures: readonly string[] }> {
  const built = await buildReadModel(context, context.next, query, { openModels })
  if (built.type === 'init-failed')
    throw new GlynError(
      'QUERY_FAILED',
      `query ${query.name}: init failed: ${context.redaction.error(built.error)}`,
    )
  if (built.type === 'writes-attached')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `--at cannot replay ${query.name}, because it writes to an attached database`,
    )
  const { model, failures, upcastFailure } = built
  const [first] = failures
  const count = `${plural(failures.size, 'command')}${failures.size < failuresMax ? '' : ' before the replay gave up'}`
  const firstAt = ([id, error]: readonly [string, unknown]): string =>
    `first at ${id}: ${context.redaction.error(error)}`
  return {
    model,
    failures: [
      ...(upcastFailure === undefined ? [] : [`an upcaster failed, ${firstAt(upcastFailure)}`]),
      ...(first === undefined ? [] : [`handle failed for ${count}, ${firstAt(first)}`]),
    ],
  }
}

async function ask(
  { code, redaction, onProgress }: CheckContext,
  { query, model }: { readonly query: FullQuery; readonly model: ReadModel },
  asked: PastQuestion,
): Promise<string> {
  onProgress(`asking ${query.name}`, 0, 1)
  let json = ''
  const failed = await code.attempt(async () => {
    json = await answerQuestion({ query, model: () => withDeadline(code, model) }, asked)
  })
  if (failed === null) return json
  const { error } = failed
  if (error instanceof CodeStalled || isGlynError(error)) throw error
  const text = `query ${query.name}: ${asked.question} failed: ${redaction.error(error)}`
  throw new GlynError('QUERY_FAILED', text, { cause: error })
}

async function save(model: ReadModel, path: string): Promise<void> {
  // SQLite fills an empty file, which keeps its mode.
  const isNew = await writeNewFile(path, '', 0o600).catch(error => Promise.reject(toFileError(error, path)))
  if (!isNew) throw fileExists(path)
  try {
    model.own.prepare('vacuum into ?').run(path)
  } catch (cause) {
    await removeAfterFailure(path, cause)
    throw new GlynError('EVENT_STORE_ERROR', `${path} could not be written: ${messageOf(cause)}`, { cause })
  }
}

export const fileExists = (path: string): GlynError =>
  new GlynError('INVALID_ARGUMENT', `--save: ${path} exists. Remove it, or name another file`)
