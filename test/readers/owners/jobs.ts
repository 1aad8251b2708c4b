// An application for the tests of backlogs. One command stores many events, so that a backlog is cheap to make.
import { after, defineAggregate, defineProcess, reject, send } from '../../../src/index.ts'
import { backlogLimits } from '../../../src/readers/reactions/backlogs/backlog-limits.ts'

const plain = (type: string) =>
  defineAggregate({
    type,
    emptyState: {},
    apply: state => state,
    handle: (_, { type: command, data: { count = 1, ...data } }) =>
      command === 'Refuse' ? reject('refused', 'as asked') : Array(count).fill({ type: command, data }),
  })

export const aggregates = [plain('job'), plain('echo')]

/** Each instance counts its events. `data.to` names another instance than the aggregate's. */
export function createWork(options = {}) {
  const code = { isBroken: true }
  const work = defineProcess({
    name: 'work',
    filter: { aggregateTypes: ['job'] },
    correlate: ({ aggregate, data }) => data.to ?? aggregate.id,
    emptyState: { count: 0, misplaced: 0 },
    rejected: () => [],
    react({ count, misplaced }, { type, aggregate: { id }, data: { number = count } }) {
      if (type === 'Poison' && code.isBroken) throw new Error('no such currency')
      const actions = {
        Remind: [after('1s', send('echo', id, { type: 'Due', data: {} }), { name: 'due' })],
        Ask: [send('echo', id, { type: 'Refuse', data: {} })],
      }
      return {
        state: { count: count + 1, misplaced: misplaced + Number(number !== count) },
        do: actions[type] ?? [],
      }
    },
    ...options,
  })
  return { code, options: { aggregates, processes: [work] } }
}

/** Stores this many events, ten in each entry. */
export async function emit(node, id: string, type = 'Done', count = 1, data = {}): Promise<void> {
  const sizes = Array.from({ length: Math.ceil(count / 10) }, (_, at) => Math.min(10, count - 10 * at))
  await Promise.all(
    sizes.map(size =>
      node.execute('job', id, { type, data: { ...data, count: size } }, { timeoutMs: 30_000 }),
    ),
  )
}

export const named = (count: number, prefix: string): string[] =>
  Array.from({ length: count }, (_, number) => `${prefix}-${number}`)

export const emitAll = (node, ids: readonly string[], type = 'Done') =>
  Promise.all(ids.map(id => emit(node, id, type)))

export const stateOf = async (node, id: string) => (await node.loadAggregate('glyn.process.work', id)).state

export async function countsOf(node, ids: readonly string[]): Promise<number[]> {
  const states = await Promise.all(ids.map(id => stateOf(node, id)))
  return [...new Set(states.map(({ state }) => state.count))]
}

export const hasFired = async (node, id: string): Promise<boolean> =>
  (await node.loadAggregate('echo', id)).sequence > 0

export const problemsOf = async (node): Promise<string> =>
  (await node.status()).problems.filter(text => !text.includes('backup')).join('\n')

/** Tuning for limits that a test can reach quickly. */
export const withLimits = (limits: object) => ({ limits: { backlogLimits: { ...backlogLimits, ...limits } } })
