// An order whose commands become events of the same name, a stock that can refuse, and a customer with personal data.
import { defineAggregate, defineWorkflow, reject } from '../../../src/index.ts'
import { createTestCluster } from '../../../src/testing/index.ts'

export const order = defineAggregate({
  type: 'order',
  emptyState: {},
  handle: (_, { type, data }) => ({ type, data }),
  apply: state => state,
})

export const stock = defineAggregate({
  type: 'stock',
  emptyState: { free: 1 },
  handle: ({ free }, { type }) =>
    type === 'Reserve' && free === 0 ? reject('sold_out', 'nothing is left', { free }) : { type, data: {} },
  apply: ({ free }, { type }) => ({ free: free + (type === 'Reserve' ? -1 : 1) }),
})

export const customer = defineAggregate({
  type: 'customer',
  emptyState: { name: '' },
  subject: ({ type, data }, id) => (type === 'Note' ? undefined : (data.person ?? id)),
  personal: {
    Register: { person: 'keep', name: () => 'Former customer' },
    Complain: { person: 'keep', text: () => 'erased' },
  },
  handle: (state, { type, data }) =>
    data.text === 'refuse' ? reject('refused', `${state.name} may not`) : { type, data },
  apply: (state, { type, data }) => (type === 'Register' ? { name: data.name } : state),
})

export const aggregates = [order, stock, customer]

export const workflow = (run, fields = {}) =>
  defineWorkflow({ name: 'fulfil', filter: { aggregates: [order] }, startOn: 'Placed', run, ...fields })

/** The calls that tests make of any node. */
export const callsOf = node => ({
  emit: (type, id = 'o1', data = {}) => node.execute('order', id, { type, data }),
  stateOf: async (id = 'o1') => (await node.loadAggregate('glyn.process.fulfil', id)).state.state,
  endOf: async (id = 'o1') => (await node.processes.waitForEnd('fulfil', id, { timeoutMs: 600_000 })).state,
  typesOf: async (type, id) => (await node.loadEvents(type, id)).map(event => event.type),
  problems: async () => {
    const { problems, notes = [] } = await node.status()
    return [...problems, ...notes].join('\n')
  },
})

export async function startShop(t, process, options = {}) {
  const cluster = await createTestCluster({ aggregates, processes: [process], partitions: 2, ...options })
  t.teardown(() => cluster[Symbol.asyncDispose]())
  const [node] = cluster.nodes
  return { cluster, node, ...callsOf(node) }
}

export const finished = result => ({ status: 'finished', result })
