// The tutorial's aggregates run on three nodes. While timers are pending, a rolling deployment renames a process and an event.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import type { AnyAggregate } from '../../src/core/aggregate/aggregate.ts'
import { installPluginResolution } from '../../src/plugin/resolve-hook.ts'
import type { AnyProcess } from '../../src/readers/process/define-process.ts'
import { directoryOf } from '../support/directory-of.ts'
import { snippetsOf } from '../support/snippets.ts'
import { membersOf, required, settle, startCluster } from '../support/steering.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const partitions = 4
const dayMs = 86_400_000
const books = Array.from({ length: 6 }, (_, n) => `book-${n}`)

const ownFiles = [
  {
    file: 'config/aggregates/reminder.ts',
    text: `import { defineAggregate } from 'glyn-node'
      export default defineAggregate({
        type: 'reminder',
        emptyState: {},
        handle: () => ({ type: 'MemberReminded', data: {} }),
        apply: state => state,
      })`,
  },
  {
    file: 'config/processes/reminders.ts',
    text: `import { after, cancel, defineProcess, send } from 'glyn-node'
      import book from '../aggregates/book.ts'
      export default defineProcess({
        name: 'reminders',
        filter: { aggregates: [book] },
        correlate: event => event.aggregate.id,
        emptyState: {},
        react(_state, { type, data }) {
          if (type === 'BookReturned') return [cancel('overdue')]
          if (type !== 'BookLent') return []
          return [after('28d', send('reminder', data.member, { type: 'Remind', data: {} }), { name: 'overdue' })]
        },
      })`,
  },
]

/** Loads the definitions, with these strings replaced. */
async function load(folder: string, changes: Readonly<Record<string, string>> = {}) {
  const aggregates = ['docs/start/tutorial.md', 'docs/start/tutorial-groups.md']
    .flatMap(page => snippetsOf(page))
    .filter(({ file }) => file?.startsWith('config/aggregates/'))
  for (const { file, text } of [...aggregates, ...ownFiles]) {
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
      await definitionIn<AnyAggregate>('aggregates/reminder.ts'),
    ],
    processes: [await definitionIn<AnyProcess>('processes/reminders.ts')],
  }
}

t.test('a process is renamed while its timers are pending, and each timer fires once', t =>
  onVirtualTime(t, async world => {
    installPluginResolution()
    const folder = directoryOf(t)
    writeFileSync(join(folder, 'package.json'), '{"type":"module"}')
    const before = await world.outside(() => load(join(folder, 'first')))
    const now = await world.outside(() =>
      load(join(folder, 'second'), {
        "name: 'reminders'": "name: 'overdue-books', formerly: 'reminders'",
        BookReturned: 'BookCameBack',
        "type: 'book',": "type: 'book', upcast: { BookReturned: { to: 'BookCameBack' } },",
      }),
    )
    await startCluster(world, 3, { partitions, ...before })

    const anyNode = () => required(world.nodes()[0])
    async function send(aggregateType: string, id: string, type: string, data: object): Promise<void> {
      const outcome = await anyNode().execute(aggregateType, id, { type, data })
      if (outcome.type !== 'accepted') throw new Error(`${type}: ${JSON.stringify(outcome)}`)
    }
    const remindersOf = async (id: string): Promise<number> =>
      (await anyNode().loadEvents('reminder', id)).length
    const timers = (): number =>
      membersOf(world)
        .flatMap(({ parts }) => parts.reactions.status())
        .reduce((sum, one) => sum + one.timers, 0)

    for (const book of books) {
      await send('member', `reader-of-${book}`, 'JoinLibrary', { email: `${book}@example.org` })
      await send('book', book, 'AddBook', { title: book })
    }
    const lend = (book: string) => send('book', book, 'LendBook', { member: `reader-of-${book}` })
    for (const book of books.slice(0, 3)) await lend(book)
    await world.until(() => timers() === 3, 'a timer for each book that is lent')

    for (const [n, { peerId }] of world.nodes().entries()) {
      await world.stop(peerId)
      await lend(required(books[3 + n]))
      await world.start(peerId, { partitions, ...now })
      await settle(world)
    }
    await world.until(
      () => timers() === books.length,
      () => `${timers()} timers wait, wanted: ${books.length}`,
    )
    t.same(
      [...new Set(membersOf(world).flatMap(({ parts }) => parts.reactions.status().map(({ name }) => name)))],
      ['overdue-books'],
    )

    const [returned = '', ...late] = books
    await send('book', returned, 'ReturnBook', {})
    await world.until(
      () => timers() === late.length,
      'a timer of before is cancelled by an event with its new name',
    )
    world.turnCalendar(28 * dayMs)
    await world.until(async () => timers() === 0, 'all others fire')
    const reminders = async () => await Promise.all(books.map(book => remindersOf(`reader-of-${book}`)))
    await world.until(
      async () => (await reminders()).filter(count => count > 0).length === late.length,
      'all are reminded',
    )
    t.same(await reminders(), [0, 1, 1, 1, 1, 1])
  }),
)
