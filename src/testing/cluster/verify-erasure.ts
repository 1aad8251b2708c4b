// Forgets a subject in a test cluster, and fails the test if one of its personal strings is still stored anywhere.
import { AssertionError } from 'node:assert'
import Sqlite from 'better-sqlite3'
import { applyStored } from '../../aggregates/aggregate-code.ts'
import type { GlynNode } from '../../api/glyn-node.ts'
import { aggregateName, aggregateNameOfRow } from '../../core/aggregate/aggregate-name.ts'
import { subjectOf, subjectTakesState } from '../../core/aggregate/subjects-of.ts'
import { isForReaders } from '../../core/aggregate/system-types.ts'
import { messageOf } from '../../core/errors.ts'
import { hasFields, isReadablePersonal, wholeData } from '../../core/events/personal-fields.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { copyState } from '../../core/state/own-state.ts'
import type { NodeInternals } from '../../node/node-ports.ts'
import { quoted } from '../../readers/query/thread/scrub/virtual-tables.ts'
import { openRow } from '../../store/event-cipher.ts'
import { patienceMs } from './idle-time.ts'
import type { Disk } from './virtual-world.ts'

interface SearchedNode {
  readonly node: GlynNode
  readonly internals: NodeInternals
  readonly disk: Disk
}

/** A location, and a text that is stored there. */
type Stored = readonly [location: string, text: string]

/** A shorter string would be found in unrelated data. */
const charactersMin = 3
const leaksShownMax = 20

export async function verifyErasure(
  subject: string,
  nodes: readonly [SearchedNode, ...SearchedNode[]],
  settle: () => Promise<void>,
): Promise<readonly string[]> {
  const [first] = nodes
  const fail = (text: string, lines: readonly string[] = []): AssertionError =>
    new AssertionError({ message: [`the subject ${JSON.stringify(subject)} ${text}`, ...lines].join('\n  ') })
  await settle()
  if ((await first.node.findSubject(subject)).isForgotten)
    throw fail('is forgotten already, so its data is unknown. Call verifyErasure instead of forget')
  const { values, innocent } = await collectStrings(first, subject)
  if (values.length === 0)
    throw fail(
      `has no personal string to search for. Check its spelling, and give it a value of at least ${charactersMin} characters that no other subject has`,
    )

  const subjectsNow = await createSubjectProbe(first, subject)
  const subjectsBefore = subjectsNow()
  const failedBefore = await listFailures(first.node)
  const report = await first.node.forget(subject, { timeoutMs: patienceMs })
  // A reader that fails on a stand-in keeps the cluster busy, and its error is more useful than that timeout.
  const [settled] = await Promise.allSettled([report.complete && settle()])
  const failures = (await listFailures(first.node)).filter(line => !failedBefore.includes(line))
  if (failures.length > 0) throw fail('is forgotten, and code fails since then:', failures)
  // An aggregate that fails on a stand-in gets no tombstone, and only loading it shows the error.
  const states = await textsOfStates(first)
  const changed = subjectsNow().filter(([, found], at) => found !== subjectsBefore[at]?.[1])
  if (changed.length > 0)
    throw fail(
      'is forgotten, and a stand-in in the state has changed the result of `subject`. Let it read only kept fields:',
      changed.slice(0, leaksShownMax).map(([location]) => location),
    )
  const pending = [
    ...(report.unfinishedWork ?? []),
    ...(report.unencrypted ?? []).map(({ text }) => text),
    ...report.members.flatMap(({ name, error }) => (error === null ? [] : `node ${name}: ${error}`)),
    ...report.readModels.map(({ node, query, text }) => `query ${query} on node ${node}: ${text}`),
  ]
  if (!report.complete) throw fail('is not completely forgotten:', pending)
  if (settled.status === 'rejected') throw settled.reason

  const stored = [...textsOfEvents(first), ...states]
  for (const one of nodes) stored.push(...(await textsOfReadModels(one)))
  const leaks = new Set(
    values.flatMap(value => {
      const isIn = createMatcher(value, innocent)
      return stored.flatMap(([location, text]) => (isIn(text) ? `${location}: ${JSON.stringify(value)}` : []))
    }),
  )
  if (leaks.size === 0) return values
  const more = leaks.size > leaksShownMax ? [`and ${leaks.size - leaksShownMax} more`] : []
  throw fail('is forgotten, but its data remains in:', [...[...leaks].slice(0, leaksShownMax), ...more])
}

/**
 * Returns the subject's personal strings, and the `innocent` ones that rightly remain: its stand-ins, and what other
 * subjects have in a field of the same name, such as a city.
 */
async function collectStrings(searched: SearchedNode, subject: string) {
  const { keys } = searched.disk
  const ownKeys = new Set((await searched.node.findSubject(subject)).aggregates.flatMap(({ keys }) => keys))
  const destroyedKeys = {
    find(id: string) {
      const found = keys.find(id)
      return found && { ...found, key: null }
    },
  }
  const fields = rowsOf(searched)
    .filter(isForReaders)
    .flatMap(row => {
      const { key, data } = openRow(keys, row)
      if (key === undefined) return []
      const erased = openRow(destroyedKeys, row)
      const erasedFields = fieldsOf(erased.data)
      return Object.entries(fieldsOf(data)).map(([name, value]) => {
        // The erased form of an older version has the fields of the newest one.
        const isSameForm = erased.type === row.type && erased.version === row.version
        const left = stringsIn(isSameForm ? erasedFields[name] : erasedFields)
        const all = stringsIn(value)
        const standIns = left.filter(text => !all.includes(text))
        return { name, isOwn: ownKeys.has(key), personal: all.filter(text => !left.includes(text)), standIns }
      })
    })
  const own = fields.filter(({ isOwn, personal }) => isOwn && personal.length > 0)
  const others = fields.filter(({ isOwn, name }) => !isOwn && own.some(field => field.name === name))
  const innocent = [
    ...own.flatMap(({ standIns }) => standIns),
    ...others.flatMap(({ personal }) => personal),
  ].map(text => text.toLowerCase())
  const values = [...new Set(own.flatMap(({ personal }) => personal))].filter(
    value => value.length >= charactersMin && !innocent.includes(value.toLowerCase()),
  )
  return { values, innocent }
}

/**
 * Returns a function that calls `subject` for the original events of the subject's aggregates, with the states as they are
 * replayed now. The last event is also tried with the final state, in place of a future one.
 */
async function createSubjectProbe(searched: SearchedNode, subject: string): Promise<() => readonly Stored[]> {
  const { node, internals, disk } = searched
  const rows = Map.groupBy(rowsOf(searched), aggregateNameOfRow)
  const probes = (await node.findSubject(subject)).aggregates.flatMap(aggregate => {
    const definition = internals.aggregates.get(aggregate.type)?.definition
    if (definition === undefined || !subjectTakesState(definition)) return []
    const stored = rows.get(aggregateName(aggregate)) ?? []
    const originals = stored.map(row => openRow(disk.keys, row))
    const resultFor = (event: StoredEvent, state: unknown): string => {
      try {
        return subjectOf(definition, aggregate.id, event, copyState(state, true)) ?? ''
      } catch (error) {
        return messageOf(error)
      }
    }
    return (): readonly Stored[] => {
      let state = copyState(definition.emptyState, true)
      const results = originals.map((original, at): Stored => {
        const result = resultFor(original, state)
        state = applyStored(definition, state, openRow(disk.keys, stored[at] as StoredEvent))
        return [`event ${eventIdOf(original)} (${original.type})`, result]
      })
      const last = originals.findLast(isReadablePersonal)
      if (last === undefined) return results
      return [...results, [`a further ${last.type} of ${aggregateName(aggregate)}`, resultFor(last, state)]]
    }
  })
  return () => probes.flatMap(probe => probe())
}

function fieldsOf(json: string): Readonly<Record<string, unknown>> {
  const data: unknown = JSON.parse(json)
  return hasFields(data) ? data : { [wholeData]: data }
}

/** Matches whole words only, because ciphertext and hashes contain any short string by chance. */
function createMatcher(value: string, innocent: readonly string[]): (text: string) => boolean {
  const lower = value.toLowerCase()
  const longer = innocent.filter(text => text.includes(lower))
  // A string may hold JSON, in which quotes and line breaks are escaped.
  const forms = [lower, JSON.stringify(lower).slice(1, -1)].map(form => RegExp.escape(form))
  const pattern = new RegExp(`(?<![a-z0-9])(${forms.join('|')})(?![a-z0-9])`)
  return text => pattern.test(longer.reduce((rest, one) => rest.replaceAll(one, ' '), text.toLowerCase()))
}

const stringsIn = (value: unknown): readonly string[] => {
  if (typeof value === 'string') return [value]
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(stringsIn) : []
}

/** Includes the rows of system aggregates, such as the steps of process instances. */
function rowsOf({ internals, disk }: SearchedNode): readonly StoredEvent[] {
  const all = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: Number.MAX_SAFE_INTEGER }
  return internals.parts
    .dataPartitions()
    .flatMap(partition => disk.store.readPartition(partition, all).events)
}

function textsOfEvents(searched: SearchedNode): readonly Stored[] {
  return rowsOf(searched).flatMap((row): readonly Stored[] => {
    const event = `event ${eventIdOf(row)} (${row.type})`
    return [
      [`the id of ${aggregateNameOfRow(row)}`, row.aggregateId],
      [`the command id of ${event}`, row.commandId],
      ...textsIn(`the metadata of ${event}`, JSON.parse(row.metadata)),
      ...textsIn(`the data of ${event}`, JSON.parse(openRow(searched.disk.keys, row).data)),
    ]
  })
}

async function textsOfStates(searched: SearchedNode): Promise<readonly Stored[]> {
  const { node } = searched
  const texts: Stored[] = []
  const rows = rowsOf(searched).filter(row => node.definitions().aggregates.has(row.aggregateType))
  for (const [name, row] of new Map(rows.map(row => [aggregateNameOfRow(row), row]))) {
    const { state } = await node.loadAggregate(row.aggregateType, row.aggregateId).catch((error: unknown) => {
      throw new AssertionError({ message: `${name} does not load after the erasure: ${messageOf(error)}` })
    })
    texts.push(...textsIn(`the state of ${name}`, state))
  }
  return texts
}

/** Names of fields count too, because an address may be the key of an object. */
function textsIn(location: string, value: unknown, path: readonly string[] = []): readonly Stored[] {
  const at = path.length === 0 ? location : `${location}, field ${path.join('.')}`
  if (typeof value === 'string') return [[at, value]]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([name, inner]) => [
    [at, name],
    ...textsIn(location, inner, [...path, name]),
  ])
}

async function textsOfReadModels({ internals: { queries } }: SearchedNode): Promise<readonly Stored[]> {
  const texts: Stored[] = []
  for (const { name, form } of queries.host.reads()) {
    if (form === 'function') continue
    const image = await queries.host.askJson(name, 'a copy', {}, { kind: 'image', timeoutMs: patienceMs })
    const db = new Sqlite(Buffer.from(image))
    const list = (sql: string): readonly unknown[] => db.prepare(sql).pluck().all()
    // Virtual tables and generated columns may need the query's extensions. Their content is in ordinary columns.
    const columns = db.prepare<[], { table: string; column: string }>(
      `select t.name as "table", c.name as "column" from sqlite_master t, pragma_table_info(t.name) c
       where t.type = 'table' and t.rootpage > 0`,
    )
    for (const { table, column } of columns.all())
      for (const value of list(`select distinct ${quoted(column)} from ${quoted(table)}`))
        texts.push([`the read model of query ${name}, column ${table}.${column}`, String(value)])
    db.close()
  }
  return texts
}

async function listFailures(node: GlynNode): Promise<readonly string[]> {
  const { owners } = await node.failures.list()
  return owners.flatMap(({ kind, name, failures }) =>
    failures.map(
      ({ what, aggregate, message }) =>
        `${kind} ${name}, at ${what} of ${aggregateName(aggregate)}: ${message}`,
    ),
  )
}
