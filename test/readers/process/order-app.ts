// An application for the tests of the causal order. Its process manager records what each instance receives.
import { defineAggregate, defineProcess, reject, send } from '../../../src/index.ts'

const plain = (type: string, more = {}) =>
  defineAggregate({ type, emptyState: {}, apply: state => state, handle: (_, command) => command, ...more })

/** Shipping stores several events in one entry. A shipped parcel rejects every command. */
const parcel = defineAggregate({
  type: 'parcel',
  emptyState: { isShipped: false },
  apply: () => ({ isShipped: true }),
  handle: ({ isShipped }, { data }) =>
    isShipped ? reject('shipped', 'it has left') : ['Packed', 'Shipped'].map(type => ({ type, data })),
})

export const partitions = 6

export function createApp(options = {}, { grouped }: { grouped?: string } = {}) {
  const code = { isBroken: true }
  const saga = defineProcess({
    name: 'saga',
    filter: { aggregateTypes: ['trip', 'voucher', 'parcel'] },
    correlate: ({ data }) => data.trip,
    emptyState: { inputs: [] },
    react({ inputs }, { type, data }) {
      if (type === 'Poison' && code.isBroken) throw new Error('no such currency')
      const stop = send('parcel', data.trip, { type: 'Stop', data })
      return { state: { inputs: [...inputs, type] }, do: type === 'StopRequested' ? [stop] : [] }
    },
    rejected: ({ inputs }) => ({ state: { inputs: [...inputs, 'rejection'] } }),
    ...options,
  })
  const group = grouped === undefined ? {} : { grouped }
  const aggregates = [plain('trip', group), plain('voucher', group), parcel]
  return { code, saga, options: { partitions, aggregates, processes: [saga] } }
}

/** Stores an event for the instance `trip`. */
export const emit = (node, type: string, event: string, trip: string, id = trip) =>
  node.execute(type, id, { type: event, data: { trip } }, { timeoutMs: 30_000 })

export const tripsOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, number) => `${prefix}-${number}`)

/** Each trip is booked, and then its voucher is redeemed. */
export const bookAll = (node, trips: readonly string[]) =>
  Promise.all(
    trips.map(trip => emit(node, 'trip', 'Booked', trip).then(() => emit(node, 'voucher', 'Redeemed', trip))),
  )

export const inputsOf = async (node, trip: string): Promise<string[]> =>
  (await node.loadAggregate('glyn.process.saga', trip)).state.state.inputs

/** Waits until each instance has this many inputs, and returns the different sequences. */
export async function sequencesOf(world, node, trips: readonly string[], count: number): Promise<string[]> {
  const load = () => Promise.all(trips.map(trip => inputsOf(node, trip)))
  const isComplete = async () => (await load()).every(inputs => inputs.length === count)
  await world.until(isComplete, `each instance has ${count} inputs`, { everyMs: 50 })
  return [...new Set((await load()).map(inputs => inputs.join(' ')))].sort()
}
