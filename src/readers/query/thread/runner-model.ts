// Manages the read model of a runner: opens it, moves it to another path, and reopens it if it is damaged or closed.
import type { Database } from 'better-sqlite3'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import { type ErrorText, toErrorText } from '../../../plugin/error-text.ts'
import type { NormalQuery } from '../query-declaration.ts'
import { selectionOf } from '../rebuild-rule.ts'
import type { FromRunner, ToRunner } from '../runner-messages.ts'
import { readVerification, writeVerification } from '../verify/read-model-facts.ts'
import { isAcceptance, type QueryVerification } from '../verify/verification.ts'
import { checkInit, schemaOf } from './read-model/check-init.ts'
import { readRecord, writeRecord } from './read-model/query-record.ts'
import {
  type ConnectReadModel,
  isDamage,
  type OpenedReadModel,
  openReadModel,
  type ReadModel,
  replaceDamaged,
} from './read-model/read-model.ts'
import { moveReadModel, settleReadModels } from './read-model/read-model-files.ts'
import { forgetUpcasters, recordUpcasters } from './read-model/used-upcasters.ts'

export interface RunnerModelInit {
  readonly query: NormalQuery
  readonly settings: Pick<
    Extract<ToRunner, { type: 'open' }>,
    | 'path'
    | 'nextPath'
    | 'isOfAnotherFile'
    | 'hashes'
    | 'upcasters'
    | 'history'
    | 'cacheBytes'
    | 'parkedAlongside'
    | 'readsSubjects'
    | 'replay'
  >
  /** Defaults to opening files. */
  readonly connect?: ConnectReadModel | undefined
  /** Receives `opened`, or `load-failed` if the read model could not be reopened. */
  post(message: FromRunner): void
  diagnose(error: unknown): ErrorText
  wallTime(): number
  /** Called whenever a read model was opened or reopened. */
  onOpened(model: ReadModel): void
}

export interface VerificationResult {
  readonly verification: QueryVerification
}

export interface RunnerModel {
  /** The open read model. Undefined before the first open, and after reopening has failed. */
  readonly current: ReadModel | undefined
  /** Returns 0 if the query has processed nothing in the partition. */
  positionOf(partition: number): number
  /** Throws if opening fails or the query's `init` throws. */
  open(): void
  /** Moves the read model to this path, replacing any file there. No batch may be in progress. */
  adopt(path: string): void
  /** Removes the building mark, if the read model has reached these positions. */
  complete(positions: Extract<ToRunner, { type: 'complete' }>['positions']): void
  /** Stores the result. `equal` and an acceptance also clear the notes that doubt the rows. */
  recordVerification(model: ReadModel, result: VerificationResult): void
  /** Reopens the database if it is closed or this error shows damage, because a retry cannot fix either. */
  repair(error: unknown): void
  close(): void
}

export function createRunnerModel(init: RunnerModelInit): RunnerModel {
  const { query, connect, post } = init
  const { nextPath, hashes, history, parkedAlongside, replay } = init.settings
  const { name, version } = query
  const identity = {
    name,
    version,
    rebuildOn: init.settings.isOfAnotherFile === true ? undefined : query.rebuildOn,
    selection: selectionOf(query),
    ...hashes,
    history,
  }
  const runInit = (db: Database): void => void query.definition?.init?.(db)
  const isSchemaTracked =
    query.definition?.init !== undefined &&
    query.rebuildOn === 'code' &&
    replay === undefined &&
    init.settings.path !== ':memory:'
  /** Undefined until `init` has run on an empty database. */
  let schema: string | undefined
  let model: ReadModel | undefined
  let hasNext = false
  let changedUpcasters: readonly string[] = []
  let currentPath = init.settings.path

  const reportOpened = (opened: ReadModel, note: string | null): void => {
    const positions = [...opened.positions]
    post({
      type: 'opened',
      positions,
      note,
      parked: opened.parked.counts(),
      hasNext,
      mark: opened.mark,
      changedUpcasters,
    })
    reportNotes(opened)
    opened.unsafeWrites.follow(kind => post({ type: 'unsafe-write', kind }))
    const reported = new Set<string>()
    opened.changedKeys.report = (part, text) => {
      if (!reported.has(part)) post({ type: 'wrong-watch-keys', text })
      reported.add(part)
    }
  }

  const reportNotes = ({ own, lateEntries, rebuildReasons }: ReadModel): void => {
    const verification = readVerification(own)
    if (verification !== undefined) post({ type: 'verified', verification, changedUpcasters })
    const count = query.order === undefined ? lateEntries.count() : 0
    if (count > 0 || verification !== undefined) post({ type: 'late-entries', count })
    if (rebuildReasons.isReported) post({ type: 'rebuild-facts', facts: rebuildReasons.facts() })
  }

  /** `init` may take its schema from files that the node does not track, such as a folder of migrations. */
  function compareSchema({ own, rebuildReasons }: ReadModel): void {
    const recorded = readRecord(own).schema
    const present = isSchemaTracked ? (schema ?? null) : null
    if (recorded === present) return
    if (recorded === null || present === null) writeRecord(own, 'schema', present)
    rebuildReasons.set('schema', recorded !== null && present !== null)
  }

  /** The node cannot rebuild a query that does not load, and must not discard its rows for a faulty migration. */
  function initialize({ db, own }: ReadModel): void {
    const recorded = readRecord(own).schema
    try {
      runInit(db)
    } catch (cause) {
      const isOutdated = isSchemaTracked && recorded !== null && recorded !== schema
      if (!isOutdated || (cause as { readonly code?: unknown } | null)?.code !== 'SQLITE_ERROR') throw cause
      const text = `init creates other tables now, and fails on the old ones: ${locatedMessage(cause)}. Raise the query's version, which rebuilds it`
      throw new Error(text, { cause })
    }
  }

  const activate = (opened: OpenedReadModel): void => {
    try {
      opened.model.own.pragma(`cache_size = -${Math.ceil(init.settings.cacheBytes / 1024)}`)
      if (init.settings.readsSubjects) opened.model.own.pragma('secure_delete = on')
      // This comes first, because `init` may keep its database in a variable.
      if (isSchemaTracked) schema ??= schemaOf(runInit)
      initialize(opened.model)
      opened.model.recordIdentity()
      compareSchema(opened.model)
      if (opened.model.mark !== null) opened.model.rebuildReasons.noteBuild(init.wallTime())
      // No entry is late for a query that has gained `order: 'partition'`.
      if (query.order !== undefined) opened.model.rebuildReasons.set('late-entries', false)
      // A function query has no rows that could be outdated.
      if (query.form === 'definition')
        changedUpcasters = recordUpcasters(opened.model.own, init.settings.upcasters)
    } catch (error) {
      opened.model.close()
      throw error
    }
    model = opened.model
    reportOpened(model, opened.note)
    init.onOpened(model)
  }

  return {
    get current() {
      return model
    },
    positionOf: partition => model?.positions.get(partition) ?? 0,
    open() {
      if (nextPath !== null) hasNext = settleReadModels({ path: currentPath, nextPath, identity })
      // Check before replacing anything, so that the old read model survives if the old code is restored.
      const beforeNew = (): void => {
        if (replay === undefined) schema = checkInit(runInit)
      }
      activate(openReadModel(currentPath, identity, { connect, beforeNew, parkedAlongside }))
    },
    adopt(path) {
      const moving = model
      if (moving === undefined) return
      // A thread that restarted in the meantime has already opened the final path.
      if (path === ':memory:' || path === currentPath) {
        reportOpened(moving, null)
        return
      }
      model = undefined
      try {
        const move = connect?.move ?? moveReadModel
        move(moving, { from: currentPath, to: path })
        currentPath = path
        activate(openReadModel(path, identity, { connect }))
      } catch (error) {
        moving.close()
        post({ type: 'load-failed', error: init.diagnose(error) })
      }
    },
    complete(positions) {
      if (!positions.every(([partition, index]) => (model?.positions.get(partition) ?? 0) >= index)) return
      try {
        model?.complete()
      } catch (error) {
        post({ type: 'mark-failed', error: toErrorText(error) })
      }
    },
    recordVerification(verified, { verification }) {
      const db = verified.own
      const record = db.transaction(() => {
        writeVerification(db, verification)
        if (isAcceptance(verification)) verified.unsafeWrites.forget()
        else if (verification.result !== 'equal') return changedUpcasters
        verified.lateEntries.subtract(verification.lateEntries ?? 0)
        forgetUpcasters(db)
        return recordUpcasters(db, init.settings.upcasters)
      })
      changedUpcasters = record.immediate()
      reportNotes(verified)
    },
    repair(error) {
      if (model === undefined || (model.db.open && !isDamage(error))) return
      model.close()
      try {
        if (replay !== undefined && isDamage(error)) throw error
        activate(
          isDamage(error)
            ? replaceDamaged(currentPath, { identity, error })
            : openReadModel(currentPath, identity, { connect }),
        )
      } catch (cause) {
        model = undefined
        post({ type: 'load-failed', error: init.diagnose(cause) })
      }
    },
    close: () => model?.close(),
  }
}
