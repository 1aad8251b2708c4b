// Checks the guarantees of `forget` for the theatre. Each violation begins with the number of its guarantee in the README.
import { isDeepStrictEqual } from 'node:util'
import type { Cluster, Run } from '../regrouping/cluster.ts'
import { nameOf, queryValues, regularPrefix, secretPrefix, standIn } from './application.ts'

export interface Booking {
  readonly show: string
  readonly seat: string
  readonly guest: string
  readonly cents: number
  readonly remindMs: number
}

const eventsOf = (cluster: Cluster) =>
  cluster.call(node =>
    Array.fromAsync(
      node.subscribe({ from: 'start', until: 'now', filter: { aggregateTypes: ['show', 'ledger'] } }),
    ),
  )

export type Guarantees = ReturnType<typeof createGuarantees>

export function createGuarantees({ world, dice, violated }: Run, counts) {
  /** The accepted bookings, by the id of their event. */
  const bookings = new Map<string, Booking>()
  const [asked, forgotten] = [new Set<string>(), new Set<string>()]
  /** The ids of the events for which the provider was called with the real name. */
  const called = new Set<string>()
  /** The ids of the events whose result was committed before `forget` was called for their guest. */
  const recorded = new Set<string>()
  const dropped = new Set<string>()
  /** The type and the id of the aggregates, other than shows, that may have a person's name. */
  const traces = new Map<string, (readonly [type: string, id: string])[]>()
  const showsOf = (guests: ReadonlySet<string>) =>
    new Set([...bookings.values()].flatMap(({ guest, show }) => (guests.has(guest) ? show : [])))

  function expect(what: string, found: unknown, wanted: unknown): void {
    if (!isDeepStrictEqual(found, wanted))
      violated(`${what} is ${JSON.stringify(found)}, and not ${JSON.stringify(wanted)}`)
  }

  /** Returns a search for those who are forgotten at the time of this call. */
  function searchFor(people: ReadonlySet<string>) {
    const known = [...people]
    return (where: string, content: unknown): void => {
      const text = JSON.stringify(content ?? null)
      const person = known.find(one => text.includes(nameOf(one)))
      if (person !== undefined) violated(`1: ${person} is forgotten, but is still in ${where}`)
    }
  }

  /** It does not wait for the node to catch up. */
  async function checkAnswers(cluster: Cluster, name: string): Promise<void> {
    const search = searchFor(forgotten)
    const answers = ['names', 'directory', 'revenue'].map(async query => {
      const answer = await cluster.attempt(node => node.query(query, 'all', {}, { timeoutMs: 2000 }), name)
      search(`the read model ${query} of ${name}`, answer)
    })
    await Promise.all(answers)
  }

  /** Every running node is asked. */
  async function checkUnreadable(cluster: Cluster, people: ReadonlySet<string> = forgotten): Promise<void> {
    const search = searchFor(people)
    const aggregates = [
      ...[...showsOf(people)].map(id => ['show', id]),
      ...[...people].flatMap(person => traces.get(person) ?? []),
    ]
    const reads = cluster.names.map(async name => {
      await checkAnswers(cluster, name)
      for (const [type, id] of aggregates) {
        const read = node =>
          Promise.all([type.startsWith('glyn.') || node.loadAggregate(type, id), node.loadEvents(type, id)])
        search(`${type}/${id} on ${name}`, await cluster.attempt(read, name))
      }
    })
    await Promise.all(reads)
  }

  /** Backups and the archive copy the log, and the steps of workflows are part of it. */
  function checkDisks(cluster: Cluster): void {
    for (const name of cluster.names) {
      const { store } = world.diskOf(name)
      for (let partition = 1; partition <= cluster.layout.partitions; partition += 1) {
        const range = { afterIndex: 0, throughIndex: Number.MAX_SAFE_INTEGER, limit: Number.MAX_SAFE_INTEGER }
        const row = store
          .readPartition(partition, range)
          .events.find(one => JSON.stringify(one).includes(secretPrefix))
        if (row !== undefined)
          violated(`1: ${name} stores a name in plain text in ${row.aggregateType}/${row.aggregateId}`)
      }
      for (const id of showsOf(asked))
        if (store.latestSnapshot({ type: 'show', id })?.state.includes(secretPrefix))
          violated(`1: ${name} stores a name in plain text in the snapshot of show/${id}`)
    }
  }

  /** Returns the types of the events that concern each seat. */
  const typesBySeat = events =>
    new Map(
      [...Map.groupBy(events, ({ data }) => data.seat)].map(([seat, own]) => [
        seat,
        own.map(({ type }) => type).sort(),
      ]),
    )
  const wantedTypes = (id: string) =>
    dropped.has(id) ? ['Booked', 'Reminded', 'Unknown'] : ['Booked', 'Confirmed', 'Credited', 'Reminded']

  return {
    expect,
    checkAnswers,
    checkUnreadable,
    checkDisks,
    isAsked: (person: string) => asked.has(person),
    isForgotten: (person: string) => forgotten.has(person),
    addTrace(person: string, type: string, id: string): void {
      traces.getOrInsert(person, []).push([type, id])
    },
    booked(booking: Booking, outcome): void {
      expect(`the outcome of booking ${booking.seat}`, outcome.type, 'accepted')
      bookings.set(outcome.events[0].id, booking)
      counts.accepted += 1
    },
    /** Prefers recent guests, whose work is unfinished. */
    pickGuest(): string | undefined {
      const guests = [...bookings.values()].map(({ guest }) => guest)
      const left = guests.filter(guest => !asked.has(guest) && !guest.startsWith(regularPrefix))
      return left.length === 0 ? undefined : dice.pick(left.slice(-3))
    },
    async beforeForgetting(cluster: Cluster, guest: string): Promise<void> {
      if (asked.has(guest)) return
      for (const show of showsOf(new Set([guest]))) {
        const steps = await cluster.call(node =>
          node.loadEvents('glyn.process.activity.charge', `show/${show}`),
        )
        for (const { data } of steps)
          if (bookings.get(data.input.id)?.guest === guest) recorded.add(data.input.id)
      }
      asked.add(guest)
    },
    async forgotten(cluster: Cluster, guest: string): Promise<void> {
      counts.forgotten = forgotten.add(guest).size
      await checkUnreadable(cluster, new Set([guest]))
    },
    calling({ id, data, isErased }): void {
      if (isErased === true) {
        counts.erasedCalls += 1
        if (called.has(id)) violated(`3: the call for ${id} is repeated with stand-ins`)
      } else if (forgotten.has(data.guest))
        violated(`1: ${data.guest} is forgotten, but the call for ${id} has her name`)
      else called.add(id)
    },
    /** Returns what one run of a node calls when a query handles events. Only a rebuild repeats an event within a run. */
    watchQueries(node: string) {
      const handled = new Set<string>()
      return (query: string, events: readonly { readonly id: string }[]): void => {
        for (const { id } of query === 'names' ? [] : events) {
          if (handled.has(`${query} ${id}`))
            violated(`4: ${node} rebuilds ${query}, which has read no erased field`)
          handled.add(`${query} ${id}`)
        }
      }
    },
    async dropUnknownCalls(cluster: Cluster): Promise<void> {
      for (const { event, state } of await cluster.call(node => node.handlers.parked('charge'))) {
        if (state !== 'parked') continue
        if (recorded.has(event))
          violated(`3: ${event} waits for an operator, although its result was recorded`)
        if (!asked.has(bookings.get(event).guest))
          violated(`3: ${event} is parked, and its guest is not forgotten`)
        counts.unknownCalls = dropped.add(event).size
        await cluster.call(node => node.handlers.dropParked('charge', { of: event }).catch(ignoreNotFound))
      }
    },
    async findUnfinished(cluster: Cluster): Promise<string | undefined> {
      const types = typesBySeat(await eventsOf(cluster))
      const hasEnded = (own = []) =>
        own.includes('Reminded') &&
        (own.includes('Unknown') || (own.includes('Confirmed') && own.includes('Credited')))
      const open = [...bookings].find(([, { seat }]) => !hasEnded(types.get(seat)))
      return open && `3: the workflow of ${open[0]} is stranded after ${types.get(open[1].seat)}`
    },
    async checkEffects(cluster: Cluster): Promise<void> {
      const events = await eventsOf(cluster)
      counts.committed = events.length
      const types = typesBySeat(events)
      const rows = Object.fromEntries(Object.keys(queryValues).map(query => [query, []]))
      for (const [id, { show, ...kept }] of bookings) {
        const { seat, guest } = kept
        const data = { ...kept, name: forgotten.has(guest) ? standIn : nameOf(guest) }
        const event = events.find(one => one.id === id)
        expect(`2: ${id}`, [event?.type, event?.data], ['Booked', data])
        const { state } = await cluster.call(node => node.loadAggregate('show', show))
        expect(`2: ${seat} of show/${show}`, state.seats[seat], { guest, name: data.name })
        // An answer that arrived during the erasure may have sent some commands before its node crashed.
        const own = types.get(seat).filter(type => !dropped.has(id) || !/Confirmed|Credited/.test(type))
        expect(`3: the list of events of ${seat}`, own, wantedTypes(id))
        for (const [query, valueFor] of Object.entries(queryValues)) rows[query].push([seat, valueFor(data)])
      }
      for (const name of cluster.names)
        for (const [query, wanted] of Object.entries(rows)) {
          const found = await cluster.call(node => node.query(query, 'all', {}, { after: 'now' }), name)
          expect(`2: the read model ${query} of ${name}`, new Map(found), new Map(wanted))
          expect(`2: the number of rows in ${query} of ${name}`, found.length, wanted.length)
        }
      await checkUnreadable(cluster)
      checkDisks(cluster)
    },
  }
}

/** A drop that is repeated after a crash finds nothing. */
function ignoreNotFound(error): void {
  if (error.code !== 'ENTITY_NOT_FOUND') throw error
}
