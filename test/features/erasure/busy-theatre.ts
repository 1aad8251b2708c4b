// Three nodes on virtual time that sell seats without a pause, so that each erasure happens under load.
import type { Test } from 'tap'
import { isGlynError } from '../../../src/core/errors.ts'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { createSimulatedReadModels } from '../../../src/testing/simulator/world/simulated-read-models.ts'
import { within } from '../../../src/time/waiting.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'

export const emailOf = (guest: string): string => `${guest}@example.org`
export const standIn = /^[0-9a-f]{32}@erased\.invalid$/
export const personal = { guest: 'keep', cents: 'keep', email: token => `${token}@erased.invalid` }

/** Its state has the address of each guest. The event has the type of the command. */
export const showWith = (fields = {}) =>
  defineAggregate({
    type: 'show',
    emptyState: {},
    handle: (_state, command) => command,
    apply: (state, { type, data }) => (type === 'Booked' ? { ...state, [data.guest]: data.email } : state),
    subject: ({ data }) => data.guest,
    personal: { Booked: personal, Reminded: personal },
    ...fields,
  })

export const guestsWith = ({ before = _event => {}, ...fields } = {}) =>
  defineQuery({
    name: 'guests',
    filter: { aggregateTypes: ['show'], eventTypes: ['Booked'] },
    init: db => void db.exec('create table if not exists guests (guest text, email text, cents integer)'),
    handle(_id, events, { db }) {
      for (const event of events) {
        before(event)
        const { guest, email, cents } = event.data
        db.prepare('insert into guests values (?, ?, ?)').run(guest, email, cents)
      }
    },
    answer: {
      email: (db, { guest }) =>
        db.prepare('select max(email) from guests where guest = ?').pluck().get(guest),
      total: db => db.prepare('select total(cents) from guests').pluck().get(),
    },
    ...fields,
  })

export const booking = (guest: string, fields = {}) => ({
  type: 'Booked',
  data: { guest, email: emailOf(guest), cents: 100, ...fields },
})

const names = ['a', 'b', 'c']

async function openTheatre(t: Test, world: World, options) {
  const disks = new Map<string, ReturnType<typeof createSimulatedReadModels>>()
  const sales = { count: 0, isOpen: true }

  function start(name: string) {
    const disk = disks.getOrInsertComputed(name, () => createSimulatedReadModels(createDice(world.seed)))
    disk.crash()
    return world.start(name, { aggregates: [showWith()], ...options }, {}, () => ({
      readModels: { directory: `/${name}`, connect: disk.connect, remove: disk.remove },
    }))
  }

  /** Repeats a call that fails for the moment, or whose node is killed. */
  async function call<Result>(action: (node) => Promise<Result>): Promise<Result> {
    for (; ; await world.advance(50)) {
      const node = world.nodes().at(sales.count % world.nodes().length)
      if (node === undefined) continue
      const answer = action(node).then(
        result => ({ result }),
        error => {
          if (!isGlynError(error) || !error.retryable) throw error
        },
      )
      const outcome = await within(world.clock, 5000, answer)
      if (outcome !== undefined) return outcome.result
    }
  }

  /** The visitors pay nothing, so they change no total. */
  async function sell(): Promise<void> {
    for (; sales.isOpen; await world.advance(100)) {
      sales.count += 1
      const commandId = `visitor${sales.count}`
      const command = booking(commandId, { cents: 0 })
      const id = `busy${sales.count % 3}`
      const outcome = await call(node => node.execute('show', id, command, { commandId }))
      if (outcome.type !== 'accepted') t.fail(`${commandId} is rejected`, { outcome })
    }
  }

  for (const name of names) await start(name)
  await world.untilVoters(world.nodes()[0], 3)
  const selling = sell().catch(error => t.error(error, 'the sales continue'))
  const stopSales = async (): Promise<void> => {
    sales.isOpen = false
    await selling
  }

  return {
    start,
    call,
    stopSales,
    book: (show: string, guest: string, fields = {}) =>
      world.nodes()[0].execute('show', show, booking(guest, fields)),
    stateOf: async (show: string) => (await call(node => node.loadAggregate('show', show))).state,
    async forget(guest: string): Promise<void> {
      const report = await world.nodes()[0].forget(guest, { timeoutMs: 120_000 })
      t.match(report, { complete: true, readModels: [] }, `${guest} is forgotten`)
    },
    /** Kills all nodes at once, and starts them again. */
    async restart(): Promise<void> {
      for (const name of names) world.kill(name)
      await Promise.all(names.map(start))
      await call(node => node.heads())
    },
  }
}

/** Runs a test in the theatre. In the end, no log may hold an address in plain text. */
export const inTheatre = (
  t: Test,
  options,
  body: (theatre: Awaited<ReturnType<typeof openTheatre>>, world: World) => Promise<void>,
) =>
  onVirtualTime(t, async world => {
    const theatre = await openTheatre(t, world, options)
    await body(theatre, world)
    await theatre.stopSales()
    const range = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: Number.MAX_SAFE_INTEGER }
    const rows = [1, 2].flatMap(partition => world.diskOf('a').store.readPartition(partition, range).events)
    t.same(
      rows.filter(row => JSON.stringify(row).includes('@example.org')),
      [],
      'the log has no address',
    )
  })
