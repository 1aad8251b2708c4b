// The application of the part `workflows`: each job starts a run, which counts to the job's number in as many steps.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { NodeApi } from '../src/api/node-api.ts'

const timeoutMs = 600_000

const personalFields = `subject: (_event, id) => id,
  personal: { Start: { steps: 'keep', name: () => 'Former customer' } },`

/** Writes a config directory. With `isPersonal`, each job has its own subject. A job with `waits` then waits for `awaited`. */
export function createWorkflowConfig(
  directory: string,
  { isPersonal = false, awaited = 'Approve', timeout = '30d' } = {},
): string {
  const files = {
    'aggregates/job.js': `import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'job',
  emptyState: {},
  handle: (_state, { type, data }) => ({ type, data }),
  apply: state => state,
  ${isPersonal ? personalFields : ''}
})`,
    'processes/count.js': `import { defineWorkflow } from 'glyn-node'
export default defineWorkflow({
  name: 'count',
  filter: { aggregateTypes: ['job'] },
  startOn: 'Start',
  async run({ data }, flow) {
    let count = 0
    while (count < data.steps) count = await flow.step('add', async () => count + 1)
    if (data.waits) await flow.waitFor('${awaited}', { timeout: '${timeout}' })
    return count
  },
})`,
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text)
  }
  return directory
}

/** Starts a new run with this many steps, and resolves with its result. */
export type Count = (steps: number) => Promise<unknown>

/** A later process continues with other ids. */
let jobs = Date.now() * 1000

/** Resolves with the id of the job and its run. */
export async function startJob(node: Pick<NodeApi, 'execute'>, data: object): Promise<string> {
  const id = `job-${jobs++}`
  const outcome = await node.execute('job', id, { type: 'Start', data }, { timeoutMs })
  if (outcome.type === 'rejected') throw new Error(`${id} was rejected: ${outcome.message}`)
  return id
}

export function countOn(node: Pick<NodeApi, 'execute' | 'processes'>): Count {
  return async steps => {
    const id = await startJob(node, { steps, name: 'Ann' })
    const { state } = await node.processes.waitForEnd<{ result?: number }>('count', id, { timeoutMs })
    return state?.result
  }
}
