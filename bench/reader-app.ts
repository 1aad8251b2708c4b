// An application with many readers, and a client that knows what each of them must have received.
// There are 20 aggregate types with 5 event types each. A query reads two of these 100 kinds, and a handler or a process manager one.
import { existsSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { HttpClient } from './load/http-client.ts'

export interface ReaderCounts {
  readonly queries: number
  readonly handlers: number
  readonly processes: number
}

export interface ReaderApp {
  readonly folder: string
  readonly readers: ReaderCounts
  /** Further readers, of an aggregate type that gets no commands. */
  readonly unmatched: ReaderCounts
  /** The number of nodes that run each query. Defaults to all. */
  readonly copies?: number
}

export const noReaders: ReaderCounts = { queries: 0, handlers: 0, processes: 0 }

const types = 20
const eventTypes = 5
const idsPerType = 100
const [handledEvent, processedEvent] = [3, 4]
const drainMsMax = 120_000

const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index)
const typeOf = (reader: number): string => `t${reader % types}`
const handledFile = (folder: string, handler: string): string => join(folder, `${handler}.handled`)

/** The two events differ for up to 80 queries, and for the unmatched ones it does not matter. */
function eventsOfQuery(query: number): readonly [number, number] {
  const round = Math.floor(query / types)
  return [(query + round) % eventTypes, (query + 1 + 2 * round) % eventTypes]
}

function filterOf(type: string, events: readonly number[]): string {
  return `filter: ${JSON.stringify({ aggregateTypes: [type], eventTypes: events.map(event => `E${event}`) })},`
}

const aggregateFile = (type: string): string => `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: '${type}', emptyState: { count: 0 }, events: ${JSON.stringify(range(eventTypes).map(event => `E${event}`))},
  handle: (state: { count: number }, command) => ({ type: 'E' + command.data.event, data: { count: state.count + 1 } }),
  apply: (_, event) => event.data,
})
`

const queryFile = (name: string, type: string, events: readonly number[], copies?: number): string => `
import { defineQuery } from 'glyn-node'
export default defineQuery({
  name: '${name}', ${filterOf(type, events)}${copies === undefined ? '' : ` copies: ${copies},`}
  init: db => void db.exec('create table if not exists counts (id text primary key, events integer)'),
  handle(id: string, events, { db }) {
    db.prepare('insert into counts values (?, ?) on conflict do update set events = events + excluded.events')
      .run(id, events.length)
  },
  answer: { total: db => db.prepare('select total(events) from counts').pluck().get() },
})
`

const handlerFile = (name: string, type: string, folder: string): string => `
import { appendFileSync } from 'node:fs'
import { defineHandler } from 'glyn-node'
export default defineHandler({
  name: '${name}', ${filterOf(type, [handledEvent])}
  handle: (): void => appendFileSync(${JSON.stringify(handledFile(folder, name))}, '.'),
})
`

const processFile = (name: string, type: string): string => `
import { defineProcess, send } from 'glyn-node'
import unread from '../aggregates/unread.ts'
export default defineProcess({
  name: '${name}', ${filterOf(type, [processedEvent])}
  correlate: event => event.aggregate.id, emptyState: {}, rejected: () => [],
  react: () => [send(unread, '${name}', { type: 'Do', data: { event: 0 } })],
})
`

/** Writes the config directory, and returns its path. */
export function writeReaderApp({ folder, readers, unmatched, copies }: ReaderApp): string {
  const config = join(folder, 'config')
  const write = (kind: string, name: string, text: string): void => {
    const path = join(config, kind, `${name}.ts`)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  const writeReaders = (counts: ReaderCounts, prefix: string, type: (reader: number) => string): void => {
    for (const index of range(counts.queries)) {
      const name = `${prefix}q${index}`
      write('queries', name, queryFile(name, type(index), eventsOfQuery(index), copies))
    }
    for (const index of range(counts.handlers))
      write('handlers', `${prefix}h${index}`, handlerFile(`${prefix}h${index}`, type(index), folder))
    for (const index of range(counts.processes))
      write('processes', `${prefix}p${index}`, processFile(`${prefix}p${index}`, type(index)))
  }
  for (const type of [...range(types).map(typeOf), 'unread', 'unwritten'])
    write('aggregates', type, aggregateFile(type))
  writeReaders(readers, '', typeOf)
  writeReaders(unmatched, 'unmatched-', () => 'unwritten')
  return config
}

export interface ReaderLoad {
  /** Sends a command with a random kind of event. */
  sendAny(): Promise<unknown>
  /** Sends a command that the first query does not read. */
  sendOther(): Promise<unknown>
  /** Sends a command that no reader matches. */
  sendUnread(): Promise<unknown>
  /** Sends a command, and reads its effect from the first query. No other command for that query may be in flight. */
  writeAndRead(): Promise<void>
  /** Waits until every reader has processed its events. Throws if one has a wrong total. */
  drain(): Promise<void>
  /** Throws if one of the unmatched readers has received an event. */
  checkUnmatched(): Promise<void>
}

/** The node must have no events yet. */
export function createReaderLoad({ folder, readers, unmatched }: ReaderApp, client: HttpClient): ReaderLoad {
  const sent = new Map<string, number>()
  const countOf = (type: string, event: number): number => sent.get(`${type} ${event}`) ?? 0
  let seed = 1

  function random(count: number): number {
    seed = (seed * 48_271) % 2_147_483_647
    return seed % count
  }

  function send(type: string, event: number): Promise<string> {
    sent.set(`${type} ${event}`, countOf(type, event) + 1)
    const path = `/v1/aggregates/${type}/a${random(idsPerType)}/commands`
    return client.send(client.prepare(path, { command: 'Do', data: { event } }))
  }

  const totalOf = async (query: string, after: string): Promise<number> =>
    (await client.call(`/v1/queries/${query}/total?after=${after}`)) as number

  async function checkQuery(index: number, after: string): Promise<void> {
    const [first, second] = eventsOfQuery(index)
    const expected = countOf(typeOf(index), first) + countOf(typeOf(index), second)
    checkTotal(`query q${index}`, await totalOf(`q${index}`, after), expected)
  }

  const handledBy = (handler: string): number =>
    existsSync(handledFile(folder, handler)) ? statSync(handledFile(folder, handler)).size : 0

  async function commandsOf(process: string): Promise<number> {
    try {
      return ((await client.call(`/v1/aggregates/unread/${process}`)) as { readonly sequence: number })
        .sequence
    } catch (error) {
      if (String(error).includes('ENTITY_NOT_FOUND')) return 0
      throw error
    }
  }

  return {
    sendAny: () => send(typeOf(random(types)), random(eventTypes)),
    sendOther: () => send(typeOf(1 + random(types - 1)), random(eventTypes)),
    sendUnread: () => send('unread', random(eventTypes)),
    async writeAndRead() {
      const { token } = JSON.parse(await send(typeOf(0), eventsOfQuery(0)[0])) as { readonly token: string }
      await checkQuery(0, token)
    },
    async drain() {
      for (const index of range(readers.processes))
        await awaitTotal(
          `process p${index}`,
          () => commandsOf(`p${index}`),
          countOf(typeOf(index), processedEvent),
        )
      for (const index of range(readers.handlers))
        await awaitTotal(
          `handler h${index}`,
          () => handledBy(`h${index}`),
          countOf(typeOf(index), handledEvent),
        )
      await Promise.all(range(readers.queries).map(index => checkQuery(index, 'now')))
    },
    async checkUnmatched() {
      for (const name of range(unmatched.queries).map(index => `unmatched-q${index}`))
        checkTotal(`query ${name}`, await totalOf(name, 'now'), 0)
      for (const name of range(unmatched.handlers).map(index => `unmatched-h${index}`))
        checkTotal(`handler ${name}`, handledBy(name), 0)
      for (const name of range(unmatched.processes).map(index => `unmatched-p${index}`))
        checkTotal(`process ${name}`, await commandsOf(name), 0)
    },
  }
}

function checkTotal(reader: string, total: number, expected: number): void {
  if (total !== expected) throw new Error(`${reader} has processed ${total} events instead of ${expected}`)
}

/** Polls more often than `eventually`, because the wait is part of the measured time. */
async function awaitTotal(
  reader: string,
  read: () => number | Promise<number>,
  expected: number,
): Promise<void> {
  const deadlineMs = performance.now() + drainMsMax
  let total = await read()
  while (total < expected && performance.now() < deadlineMs) {
    await sleep(10)
    total = await read()
  }
  checkTotal(reader, total, expected)
}
