// One cursor on a partition in memory. Its steps are `load` and `write` for the list of parked events, `read` and
// `refill` for the log, `a1` for the call for the first event of the aggregate `a`, and `drop a1` for giving it up.
import { changeParked, createParkedEvents } from '../../../src/readers/dead-letters/parked-events.ts'
import { createConcurrentCursor } from '../../../src/readers/reactions/concurrent/concurrent-cursor.ts'
import { createCallGate } from '../../../src/readers/reactions/lane/call-gate.ts'
import { restoresIn } from '../../../src/readers/reactions/restores.ts'
import { nextTurn } from '../../../src/time/waiting.ts'
import { plainEnvironment } from './plain-environment.ts'
import { scriptedSteps } from './scripted-steps.ts'

const windowFiller = 'x'.repeat(2 * 1024 * 1024)

export const all = () => true

/** An entry that an earlier leader has left on the list. */
export const entryOf = (id: string, { sequence = 1, ...fields } = {}) => ({
  aggregate: { type: 'order', id },
  event: `order/${id}/${sequence}`,
  type: 'Placed',
  sequence,
  attempts: 1,
  message: 'down',
  state: 'retrying',
  ...fields,
})

export function scriptedCursor(options = {}) {
  const { create = createConcurrentCursor, concurrency = 100, history = '', position = 0 } = options
  const script = scriptedSteps()
  const { clock, log, step, after } = script
  const leadership = new AbortController()
  const gate = createCallGate({ clock, concurrency: () => concurrency, perSecond: () => Infinity })
  const rows = []
  const rowsOf = id => rows.filter(({ aggregateId }) => aggregateId === id)

  /** Each word names the aggregate of one event. With `-` the event is unwanted, and with `!` it fills the read window. */
  function append(words: string) {
    for (const [, aggregateId, mark] of words.matchAll(/(\w)([-!]?)/g))
      rows.push({
        partition: 1,
        index: rows.length + 1,
        offset: 0,
        aggregateType: 'order',
        aggregateId,
        sequence: rowsOf(aggregateId).length + 1,
        type: mark === '-' ? 'Viewed' : 'Placed',
        commandId: 'c',
        data: mark === '!' ? windowFiller : '{}',
        metadata: '{}',
      })
  }

  async function read(name, found) {
    const copies = found.map(row => ({ ...row }))
    await step(name)
    return copies
  }

  const world = {
    ...script,
    rows,
    list: options.list ?? [],
    pausedBy: undefined,
    /** The last position that the cursor has reported. */
    position,
    /** The context of the last attempt at each event. */
    contexts: {},
    calls: () => script.steps.filter(name => /\d$/.test(name)).join(' '),
    listed: () => world.list.map(({ aggregate, sequence, state }) => `${aggregate.id}${sequence} ${state}`),
    async start() {
      world.cursor.advance()
      await after()
      return world
    },
    async commit(words: string) {
      const afterIndex = rows.length
      append(words)
      const events = rows.slice(afterIndex).map(row => ({ ...row }))
      world.cursor.receive({ afterIndex, throughIndex: rows.length, events })
      await after()
    },
    async setPaused(isPaused: boolean) {
      world.pausedBy = isPaused ? 'operator' : undefined
      world.cursor.pauseChanged()
      await after()
    },
    abort: () => leadership.abort(),
    drain: () => world.cursor.drain(),
  }

  const environment = {
    ...plainEnvironment,
    clock: { ...clock, skips: options.skips },
    log,
    renamed: new Map(),
    budget: { nextPage: () => nextTurn(clock) },
    load: async () => ({ state: await read('load', world.list) }),
    async execute(_partition, { command }) {
      await step('write')
      world.list = changeParked(world.list, command.data)
    },
    store: {
      async readPartition(_partition, { afterIndex, throughIndex, limit }) {
        const end = Math.min(throughIndex, afterIndex + limit)
        return { events: await read('read', rows.slice(afterIndex, end)), throughIndex: end }
      },
      // It ignores `throughIndex`.
      readAggregate({ id }, { fromSequence, limit }) {
        const found = rowsOf(id).filter(({ sequence }) => sequence >= fromSequence)
        return read('refill', found.slice(0, limit))
      },
    },
    ...options.environment,
  }
  const reaction = {
    key: 'handler/mail',
    lanesMax: concurrency,
    filter: () => ({}),
    laneOf: ({ type, aggregateId }) => (type === 'Placed' ? aggregateId : null),
    afterFailure: (_attempts, _row, isParkRequested) =>
      isParkRequested ? 'park' : (options.onError ?? 'again'),
    async perform({ aggregateId, sequence }, context) {
      const name = `${aggregateId}${sequence}`
      const { turn } = context
      world.contexts[name] = context
      const release = turn?.isDropped() ? undefined : await turn?.enter(gate)
      await step(turn?.isDropped() ? `drop ${name}` : name).finally(release)
    },
    ...options.reaction,
  }
  const list = { environment, listId: { owner: reaction.key, partition: 1 }, term: 1 }
  append(history)
  world.cursor = create({
    ...list,
    parked: createParkedEvents(list),
    reaction,
    partition: 1,
    restores: restoresIn([]),
    position,
    commitIndex: () => rows.length,
    signal: leadership.signal,
    pausedBy: () => world.pausedBy,
    onProgress(index) {
      world.position = index
    },
    ...options.init,
  })
  return world
}
