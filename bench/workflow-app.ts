// The application of the part `workflows`: each job starts a run, which counts to the job's number in as many steps.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { NodeApi } from '../src/api/node-api.ts'

const timeoutMs = 600_000

const files = {
  'aggregates/job.js': `import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'job',
  emptyState: {},
  handle: (_state, { type, data }) => ({ type, data }),
  apply: state => state,
})`,
  'processes/count.js': `import { defineWorkflow } from 'glyn-node'
export default defineWorkflow({
  name: 'count',
  filter: { aggregateTypes: ['job'] },
  startOn: 'Start',
  async run({ data }, flow) {
    let count = 0
    while (count < data.steps) count = await flow.step('add', async () => count + 1)
    return count
  },
})`,
}

export function createWorkflowConfig(directory: string): string {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text)
  }
  return directory
}

/** Starts a new run with this many steps, and resolves with its result. */
export type Count = (steps: number) => Promise<unknown>

export function countOn(node: Pick<NodeApi, 'execute' | 'processes'>): Count {
  let jobs = 0
  return async steps => {
    const id = `job-${jobs++}`
    await node.execute('job', id, { type: 'Start', data: { steps } }, { timeoutMs })
    const { state } = await node.processes.waitForEnd<{ result?: number }>('count', id, { timeoutMs })
    return state?.result
  }
}
