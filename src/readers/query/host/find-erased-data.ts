// Finds the read models of this node that still hold the data of a forgotten subject, and says when each will lose it.
import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { isGlynError, messageOf } from '../../../core/errors.ts'
import { passesSinceRenamed, type RenamedTypes } from '../../../core/events/event-filter.ts'
import { decodeJson } from '../../../core/json/json.ts'
import { readsType } from '../own-upcasters.ts'
import type { ErasureInReadModel, QueryStatus } from '../query.ts'
import type { KeyQuestion } from '../thread/destroyed-keys.ts'
import type { KeyUse } from '../thread/read-model/read-keys.ts'
import { inspectKeys, listReadModels, readModelPaths } from '../thread/read-model/read-model-files.ts'
import { receivesForgotten } from '../thread/watch-reads.ts'
import { describeErasure } from './describe-erasure.ts'
import type { ErasedFiles } from './erased-files.ts'
import type { QueryLifecycle } from './query-lifecycle.ts'
import type { QuerySupervisor } from './query-supervisor.ts'

/** An event under a key that an earlier release may have used. */
export interface EarlyEvent {
  readonly key: string
  readonly aggregateType: string
  readonly type: string
  readonly lacksRest: boolean
}

/** The destroyed keys of one subject. */
export interface ErasedSubject {
  readonly keys: readonly { readonly id: string; readonly aggregate: { readonly type: string } }[]
  /** Undefined if only this release has used the keys. It reads the history, so it is called only when needed. */
  readonly earlyEvents: (() => Promise<readonly EarlyEvent[]>) | undefined
  /** The aggregate types in which the subject has had personal data in plain text, which only a deletion removes. */
  readonly plainTypes: readonly string[]
  readonly timeoutMs: number
}

export interface ErasedDataSources {
  readonly lifecycles: readonly QueryLifecycle[]
  /** Null if the read models have no files. */
  readonly folder: string | null
  readonly erasedFiles: ErasedFiles
  readonly renamed: RenamedTypes
}

export async function findErasedData(
  sources: ErasedDataSources,
  subject: ErasedSubject,
): Promise<readonly ErasureInReadModel[]> {
  const { lifecycles, erasedFiles } = sources
  // Opening a file while a runner moves it could damage it, and a loading query may still claim any of them.
  const closed = lifecycles.every(one => one.isSteady()) ? findInClosedFiles(sources, subject) : []
  const open = await Promise.all(lifecycles.map(one => findInQuery(one, subject, sources.renamed)))
  const files = erasedFiles.sweep('erased-and-damaged').map(
    ({ name, error }): ErasureInReadModel => ({
      query: queryOf(name),
      state: error === undefined ? 'rebuilding' : 'blocked',
      text: `its old file ${name} ${error === undefined ? 'is being overwritten' : `cannot be removed: ${error}`}`,
    }),
  )
  return [...open.flat(), ...closed, ...files]
}

async function findInQuery(
  lifecycle: QueryLifecycle,
  subject: ErasedSubject,
  renamed: RenamedTypes,
): Promise<readonly ErasureInReadModel[]> {
  if (!lifecycle.isSteady())
    return [{ query: lifecycle.name, state: 'unknown', text: 'it is loading, or changing its version' }]
  try {
    // A question commits the long transaction of a build, so that version is asked only if the serving one is clean.
    for (const { version } of lifecycle.openVersions())
      if (await hasRead(version, subject, renamed)) return [describeErasure(lifecycle.status())]
    return await findDeletedRows(lifecycle, subject)
  } catch (error) {
    if (!isGlynError(error)) throw error
    return [{ query: lifecycle.name, state: 'unknown', text: `it could not be checked: ${error.message}` }]
  }
}

/** No key shows who has read an event in plain text, so every query of its type must have followed the deletions. */
async function findDeletedRows(
  lifecycle: QueryLifecycle,
  { plainTypes, timeoutMs }: ErasedSubject,
): Promise<readonly ErasureInReadModel[]> {
  const { serving, name: query } = lifecycle
  const { declaration } = serving.identity
  if (declaration?.form !== 'definition') return []
  if (!plainTypes.some(type => readsType(declaration.filter, type))) return []
  const isPending = ({ state, dueRebuild }: QueryStatus): boolean =>
    state === 'paused' || dueRebuild?.reasons.includes('deletion') === true
  if (!isPending(lifecycle.status())) {
    const source = serving.replaySource()?.source
    if (source === undefined)
      return [
        { query, state: 'unknown', text: 'it is not running, and may have rows of a deleted aggregate' },
      ]
    // The answer follows the deletions up to these heads, and the report of a rebuild that they have made due.
    const after = (await source.currentHeads?.()) ?? source.heads()
    await serving.ask('keys', { keys: [] }, { kind: 'keys', after, timeoutMs })
  }
  const status = lifecycle.status()
  return isPending(status) ? [describeErasure(status)] : []
}

async function hasRead(
  version: QuerySupervisor,
  { keys, earlyEvents, timeoutMs }: ErasedSubject,
  renamed: RenamedTypes,
): Promise<boolean> {
  const { declaration } = version.identity
  if (declaration?.form !== 'definition') return false
  const ask = async (question: KeyQuestion): Promise<KeyUse> =>
    decodeJson(await version.ask('keys', { ...question }, { kind: 'keys', timeoutMs })) as KeyUse
  const ids = keys.flatMap(({ id, aggregate }) => (readsType(declaration.filter, aggregate.type) ? id : []))
  const use = ids.length === 0 ? 'unread' : await ask({ keys: ids })
  if (use !== 'unrecorded' || earlyEvents === undefined) return use === 'read'
  // An earlier release has not recorded what the query read, so every event that it has received counts.
  const received = (await earlyEvents()).filter(
    event =>
      passesSinceRenamed(declaration.filter, event, renamed) &&
      !(event.lacksRest && receivesForgotten(declaration)),
  )
  if (received.length > 0) await ask({ keys: received.map(({ key }) => key), areRead: true })
  return received.length > 0
}

/** Covers the queries that have failed or stopped, those whose file was deleted, and builds that were given up. */
function findInClosedFiles(
  { lifecycles, folder }: ErasedDataSources,
  { keys, earlyEvents }: ErasedSubject,
): readonly ErasureInReadModel[] {
  if (folder === null) return []
  const open = new Set(
    lifecycles.flatMap(one =>
      one
        .openVersions()
        .map(({ isNext }) => readModelPaths(folder, one.formerly)[isNext ? 'nextPath' : 'path']),
    ),
  )
  const paths = listReadModels(folder).flatMap(name => Object.values(readModelPaths(folder, name)))
  const ids = keys.map(({ id }) => id)
  return paths.flatMap((path): readonly ErasureInReadModel[] => {
    if (open.has(path) || !existsSync(path)) return []
    const query = queryOf(basename(path))
    try {
      const use = inspectKeys(path, ids)
      if (use === 'unread' || (use === 'unrecorded' && earlyEvents === undefined)) return []
      const text = `no running query has its file ${path}. Correct or restore the query, or delete the file`
      return [{ query, state: 'blocked', text }]
    } catch (error) {
      return [
        { query, state: 'blocked', text: `its file ${path} cannot be read (${messageOf(error)}). Delete it` },
      ]
    }
  })
}

/** Query names contain no dots. */
const queryOf = (fileName: string): string => fileName.slice(0, fileName.indexOf('.'))
