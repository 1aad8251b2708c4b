// The application of the tutorial, on three nodes, a year later: while timers wait, the nodes are replaced one by one by those with new files,
// in which a process and an event have other names.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import type { AnyAggregate } from '../../src/core/aggregate.ts'
import type { Clock } from '../../src/core/clock.ts'
import { thisRelease } from '../../src/core/level.ts'
import { partitionOf } from '../../src/core/partition-of.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { installPluginResolution } from '../../src/plugin/resolve-hook.ts'
import type { AnyProcess } from '../../src/reaction/define-process.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { snippetsOf } from '../support/snippets.ts'
import { createMemoryCluster, type MemoryNode } from './memory-cluster.ts'
import { settle } from './settle.ts'
import { required } from './steering.ts'

const partitions = 4
const dayMs = 86_400_000
const books = Array.from({ length: 6 }, (_, n) => `book-${n}`)

/** What the tutorial has, with these words changed. */
async function load(folder: string, changes: Readonly<Record<string, string>> = {}) {
  for (const { file, text } of snippetsOf('docs/tutorial.md')) {
    if (file === null || !/^config\/(aggregates|processes)\//.test(file)) continue
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    const changed = Object.entries(changes).reduce(
      (now, [before, after]) => now.replaceAll(before, after),
      text,
    )
    writeFileSync(join(folder, file), changed)
  }
  const definitionIn = async <Definition>(path: string): Promise<Definition> =>
    ((await import(pathToFileURL(join(folder, 'config', path)).href)) as { default: Definition }).default
  return {
    aggregates: [
      await definitionIn<AnyAggregate>('aggregates/book.ts'),
      await definitionIn<AnyAggregate>('aggregates/member.ts'),
    ],
    processes: [{ definition: await definitionIn<AnyProcess>('processes/reminders.ts'), file: null }],
  }
}

t.test(
  'a process gets another name while its timers wait, and each of them fires once',
  { timeout: 120_000 },
  async t => {
    installPluginResolution()
    const folder = directoryOf(t)
    writeFileSync(join(folder, 'package.json'), '{"type":"module"}')
    const before = await load(join(folder, 'first'))
    const now = await load(join(folder, 'second'), {
      "name: 'reminders'": "name: 'overdue-books', formerly: 'reminders'",
      BookReturned: 'BookCameBack',
      "type: 'book',": "type: 'book', upcast: { BookReturned: { to: 'BookCameBack' } },",
    })
    let aheadMs = 0
    const clock: Clock = { ...systemClock, wallTime: () => systemClock.wallTime() + aheadMs }
    const options = { clock, releaseLevel: thisRelease.needed }
    const cluster = createMemoryCluster({ partitions })
    t.teardown(() => cluster.stop())
    for (const name of ['a', 'b', 'c']) await cluster.start(name, { ...options, ...before })
    await settle(cluster)
    await eventually(
      () => cluster.nodes.every(({ parts }) => parts.state().level === thisRelease.needed),
      'all of them understand unique values',
    )

    let commands = 0
    const route = <Answer>(
      type: string,
      id: string,
      call: {
        here(parts: MemoryNode['parts'], partition: number): Promise<Answer>
        there(parts: MemoryNode['parts'], partition: number, peer: string, timeoutMs: number): Promise<Answer>
      },
    ): Promise<Answer> => {
      const { parts } = required(cluster.nodes[0])
      const partition = partitionOf({ type, id }, partitions)
      return parts.router.route({
        partition,
        timeoutMs: 60_000,
        here: () => call.here(parts, partition),
        there: (peer, { timeoutMs }) => call.there(parts, partition, peer, timeoutMs),
      })
    }
    async function send(aggregateType: string, id: string, type: string, data: object): Promise<void> {
      commands += 1
      const aggregate = { type: aggregateType, id }
      const envelope = { aggregate, command: { type, data }, commandId: `c-${commands}`, metadata: {} }
      const outcome = await route(aggregateType, id, {
        here: (parts, partition) => parts.host.execute(partition, envelope),
        there: (parts, partition, peer, timeoutMs) =>
          parts.remote.execute(peer, partition, envelope, timeoutMs),
      })
      if (outcome.type !== 'accepted') throw new Error(`${type}: ${JSON.stringify(outcome)}`)
    }
    /** A member joins, and has an event for each reminder. */
    async function remindersOf(id: string): Promise<number> {
      const aggregate = { type: 'member', id }
      const { sequence } = await route('member', id, {
        here: (parts, partition) => parts.host.load(partition, aggregate),
        there: (parts, partition, peer, timeoutMs) =>
          parts.remote.load(peer, partition, aggregate, timeoutMs),
      })
      return sequence - 1
    }
    const timers = (): number =>
      cluster.nodes.flatMap(({ parts }) => parts.reactions.status()).reduce((sum, one) => sum + one.timers, 0)

    for (const book of books) {
      await send('member', `reader-of-${book}`, 'JoinLibrary', { email: `${book}@example.org` })
      await send('book', book, 'AddBook', { title: book })
    }
    const lend = (book: string) => send('book', book, 'LendBook', { member: `reader-of-${book}` })
    for (const book of books.slice(0, 3)) await lend(book)
    await eventually(() => timers() === 3, 'a timer for each book that is lent')

    for (const [n, name] of ['a', 'b', 'c'].entries()) {
      const node = required(cluster.nodes.find(({ peerId }) => peerId === name))
      await node.parts.reconciler.handOver({ timeoutMs: 60_000 })
      await node.parts.stop()
      node.crash()
      await lend(required(books[3 + n]))
      await cluster.start(name, { ...options, ...now, store: node.store })
      await settle(cluster)
    }
    await eventually(
      () => timers() === books.length,
      () => `${timers()} timers wait, wanted: ${books.length}`,
    )
    t.same(
      [...new Set(cluster.nodes.flatMap(({ parts }) => parts.reactions.status().map(({ name }) => name)))],
      ['overdue-books'],
    )

    const [returned = '', ...late] = books
    await send('book', returned, 'ReturnBook', {})
    await eventually(
      () => timers() === late.length,
      'a timer of before is cancelled by an event with its new name',
    )
    aheadMs = 28 * dayMs
    await eventually(async () => timers() === 0, 'all others fire')
    const reminders = async () => await Promise.all(books.map(book => remindersOf(`reader-of-${book}`)))
    await eventually(
      async () => (await reminders()).filter(count => count > 0).length === late.length,
      'all are reminded',
    )
    t.same(await reminders(), [0, 1, 1, 1, 1, 1])
  },
)
