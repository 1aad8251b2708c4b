// The known fields of every object that a call of a node or client takes, and a wrapper that reports all others. The
// compiler asks for a row here when a call gains such a parameter, or a parameter gains a field.
import type { AggregateKey, Command } from '../core/command.ts'
import type { RecordedEvent } from '../core/record.ts'
import {
  type AnyFieldNames,
  type FieldNames,
  findUnknownFields,
  type UnknownField,
} from '../core/unknown-fields.ts'
import { findMisspelt } from './misspelt.ts'
import type { NodeApi, ReadOptions } from './node-api.ts'

/** The fields of a parameter, or `never` if it is no object with fixed fields. A list stands for its items. */
type FieldsOf<Parameter> = Parameter extends readonly (infer Item)[]
  ? FieldsOf<Item>
  : Parameter extends string | number | boolean | undefined | ((...parameters: never) => unknown)
    ? never
    : string extends keyof Parameter
      ? never
      : Parameter

/** One entry for each parameter. `refused` means that the call itself refuses unknown fields. */
type Row<Parameters extends readonly unknown[]> = {
  readonly [Index in keyof Parameters]-?: [FieldsOf<Parameters[Index]>] extends [never]
    ? null
    : FieldNames<FieldsOf<Parameters[Index]>> | 'refused'
}

type RowOf<Member> = Member extends (...parameters: infer Parameters) => unknown
  ? [FieldsOf<Parameters[number]>] extends [never]
    ? never
    : Row<Parameters>
  : Member extends object
    ? Table<Member>
    : never

type Table<Api> = {
  readonly [Name in keyof Api as [RowOf<Api[Name]>] extends [never] ? never : Name]: RowOf<Api[Name]>
}

const read: FieldNames<ReadOptions> = { timeoutMs: true, signal: true }
const aggregate: FieldNames<AggregateKey> = { type: true, id: true }
const command: FieldNames<Command> = { type: true, data: true }
const events: FieldNames<RecordedEvent> = { type: true, version: true, data: true }
const readModel = { after: true, partial: true, ...read } as const
const question = { failover: true, ...readModel } as const
const selection = { all: true, of: true } as const
const failures = { kind: true, name: true, ...selection } as const
const parkedEvents = {
  parked: [null, read],
  retryParked: [null, selection, read],
  dropParked: [null, selection, read],
} as const

const callFields: Table<Omit<NodeApi, 'executeNext'>> = {
  execute: [
    null,
    null,
    command,
    {
      commandId: true,
      retry: true,
      expectedSequence: true,
      unless: true,
      after: true,
      metadata: true,
      ...read,
    },
  ],
  append: [
    { aggregate, expectedSequence: true, commandId: true, timeMs: true, metadata: true, events },
    read,
  ],
  loadAggregate: [null, null, { at: true, ...read }],
  loadEvents: [null, null, { fromSequence: true, limit: true, ...read }],
  deleteAggregate: [null, null, read],
  query: [null, null, null, question],
  queryJson: [null, null, null, question],
  watch: [null, null, null, { after: true, history: true, ...read }],
  watchJson: [null, null, null, { after: true, history: true, failover: true, ...read }],
  publish: [{ type: true, data: true, aggregate }],
  subscribe: [
    { from: true, history: true, until: true, order: true, upcast: true, filter: true, signal: true },
  ],
  subscribers: [read],
  consume: [
    null,
    null,
    { create: true, concurrency: true, max: true, timeoutMs: true, onError: true, signal: true },
  ],
  project: [
    {
      name: true,
      filter: true,
      store: true,
      handle: true,
      needsEnded: true,
      until: true,
      max: true,
      timeoutMs: true,
      signal: true,
      onError: true,
    },
  ],
  heads: [read],

  status: [{ brief: true, own: true, ...read }],
  placement: [read],
  activity: [read],
  speed: [read],
  flow: [read],
  story: [null, read],
  find: [null, read],
  explain: [null, null, read],
  latestSnapshot: [null, null, read],
  aggregateStats: [null, null, read],
  rebuildSnapshots: [null, { id: true, onProgress: true, signal: true }],

  backup: [{ signal: true }],
  noteBackup: [{ cluster: true, takenAt: true, isRepeated: true }],
  forget: [null, { force: true, ...read }],
  forgetStatus: [null, read],
  lostKeys: [read],
  forgetLostKeys: [read],
  learnAccessTokens: [read],
  changeSettings: ['refused'],
  leave: [{ onProgress: true, signal: true }],

  queries: {
    ...parkedEvents,
    parked: [null, { limit: true, ...read }],
    sql: [null, null, null, { limit: true, ...readModel }],
  },
  handlers: { ...parkedEvents, list: [read], pause: [null, read], resume: [null, read] },
  processes: {
    list: [read],
    countInstances: [null, { after: true, ...read }],
    migrateInstances: [null, { after: true, ...read }],
    refused: [null, read],
    retryRefused: [null, selection, read],
    dropRefused: [null, selection, read],
  },
  consumers: {
    ...parkedEvents,
    list: [read],
    create: [null, 'refused', read],
    reset: [null, { from: true, filter: true, backfill: true }, read],
    remove: [null, read],
    confirmRebuild: [null, read],
    pull: [null, { max: true, leaseMs: true, ...read }],
    ack: [null, null, { through: true, ...read }],
    nack: [null, null, { event: true, error: true, ...read }],
    extend: [null, null, { leaseMs: true, ...read }],
  },
  projections: {
    open: [null, { filter: true, progress: true }, { needsEnded: true, mayRebuild: true, ...read }],
    read: [null, { filter: true, progress: true }, { max: true, waitMs: true, ...read }],
    report: [null, { filter: true, progress: true, error: true }, read],
  },
  failures: {
    list: [{ limit: true, ...read }],
    retry: [failures, read],
    park: [failures, read],
    drop: [failures, read],
  },
  leftBehind: { list: [read], drop: [null, null, read], handOver: [null, null, { to: true }, read] },
  tokens: {
    list: [read],
    create: [null, { may: true, expires: true, ...read }],
    allow: [null, null, read],
    revoke: [null, read],
  },
  archive: { sync: [read], repair: [read], confirmOff: [read], skipErasures: [read] },
}

/** `withDefinitions` refuses a misspelt option of these calls, so that option is not ignored. */
const refusingCalls = new Set([
  'execute',
  'loadAggregate',
  'loadEvents',
  'query',
  'watch',
  'subscribe',
  'project',
])

type AnyRow = readonly (AnyFieldNames | 'refused' | null)[]
interface AnyTable {
  readonly [name: string]: AnyRow | AnyTable
}
type Call = (...parameters: readonly unknown[]) => unknown
type Report = (owner: string, fields: readonly UnknownField[]) => void

/**
 * Returns a copy of a node or client whose calls pass the unknown fields of their arguments to `report`, and then run as
 * before. `isTyped` is false for an object that `withDefinitions` has not wrapped.
 */
export function watchCallFields<Api extends object>(api: Api, report: Report, { isTyped = true } = {}): Api {
  function wrapAll(calls: object, table: AnyTable, prefix: string): object {
    const wrapped: Record<string, unknown> = { ...calls }
    for (const [key, entry] of Object.entries(table)) {
      const member = wrapped[key]
      if (member === undefined) continue
      wrapped[key] = Array.isArray(entry)
        ? wrap(member as Call, entry as AnyRow, `${prefix}${key}`)
        : wrapAll(member as object, entry as AnyTable, `${key}.`)
    }
    return wrapped
  }

  function wrap(call: Call, row: AnyRow, name: string): Call {
    const checked = row.flatMap((names, index) =>
      names === null || names === 'refused' ? [] : { names, index },
    )
    const refusedIndex = isTyped && refusingCalls.has(name) ? row.length - 1 : -1
    return (...parameters) => {
      for (const { names, index } of checked) {
        const fields = findUnknownFields(parameters[index], names)
        if (fields.length === 0) continue
        report(`${name}()`, index === refusedIndex ? fields.filter(isUnrelated) : fields)
      }
      return call(...parameters)
    }
  }

  return wrapAll(api, callFields, '') as Api
}

const isUnrelated = ({ name, known }: UnknownField): boolean => findMisspelt(name, known) === null
