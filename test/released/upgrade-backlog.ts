// A backlog for `npm run upgrade`. An instance and a tenant are stuck through every step, also the rollbacks, and continue at the end.
import { deepStrictEqual } from 'node:assert'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createControlClient } from '../../src/client/control-client.ts'
import { eventually, type RealNode } from '../e2e/real-node.ts'

/** It exceeds the read window of a partition. */
const stuckEvents = 1500
const timeoutMs = 120_000

const configFiles = (brokenFile: string, callsFile: string) => ({
  'aggregates/job.ts': `
import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'job',
  grouped: true,
  emptyState: {},
  handle: (_state, { type, data }) => Array(data.count).fill({ type, data: {} }),
  apply: state => state,
})`,
  'processes/jobs.ts': `
import { existsSync } from 'node:fs'
import { defineProcess } from 'glyn-node'
export default defineProcess({
  name: 'jobs',
  filter: { aggregateTypes: ['job'] },
  startFrom: 'beginning',
  onError: 'retry',
  correlate: ({ aggregate }) => aggregate.id.split('/')[0],
  emptyState: { count: 0 },
  react({ count }, { type }) {
    if (type === 'Stuck' && existsSync(${JSON.stringify(brokenFile)})) throw new Error('this job is stuck')
    return { state: { count: count + 1 } }
  },
})`,
  'handlers/carrier.ts': `
import { appendFileSync, existsSync } from 'node:fs'
import { defineHandler } from 'glyn-node'
export default defineHandler({
  name: 'carrier',
  filter: { aggregateTypes: ['job'] },
  startFrom: 'beginning',
  concurrency: 20,
  handle({ id, type }) {
    if (type === 'Stuck' && existsSync(${JSON.stringify(brokenFile)})) throw new Error('this job is stuck')
    appendFileSync(${JSON.stringify(callsFile)}, id + '\\n')
  },
})`,
})

/** Adds the readers to the config folder of a release. Returns undefined if that release is too old for them. */
export function addBacklog(release: string, folder: string) {
  if (!existsSync(join(release, 'src/readers/reactions/lane-order.ts'))) return undefined
  const [brokenFile, callsFile] = [join(folder, 'broken'), join(folder, 'carried')]
  for (const file of [brokenFile, callsFile]) writeFileSync(file, '')
  for (const [name, text] of Object.entries(configFiles(brokenFile, callsFile))) {
    const path = join(release, 'config', name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
  const sent: Record<string, number> = {}

  async function through<Result>(node: RealNode, work: (client) => Promise<Result>): Promise<Result> {
    const client = createControlClient({ socketPath: node.ready.control })
    try {
      return await work(client)
    } finally {
      await client.close()
    }
  }

  async function emit(client, tenant: string, type: string, count: number): Promise<void> {
    const id = `${tenant}/${sent[tenant] ?? 0}`
    sent[tenant] = (sent[tenant] ?? 0) + count
    await client.execute('job', id, { type, data: { count } }, { timeoutMs })
  }

  async function expectCount(client, id: string): Promise<void> {
    const count = async () =>
      (await client.loadAggregate('glyn.process.jobs', id, { timeoutMs })).state.state.count
    await eventually(
      async () => (await count()) >= sent[id],
      `instance ${id} has ${sent[id]} events`,
      timeoutMs,
    )
    deepStrictEqual(await count(), sent[id])
  }

  return {
    begin: (node: RealNode) =>
      through(node, async client => {
        while ((sent.stuck ?? 0) < stuckEvents) await emit(client, 'stuck', 'Stuck', 2)
      }),

    /** Once all members are upgraded, other instances must pass the backlog. */
    step: (node: RealNode, { isUpgraded }: { readonly isUpgraded: boolean }) =>
      through(node, async client => {
        for (let tenant = 0; tenant < 16; tenant += 1) await emit(client, `shop-${tenant}`, 'Done', 1)
        if (isUpgraded)
          for (let tenant = 0; tenant < 16; tenant += 1) await expectCount(client, `shop-${tenant}`)
      }),

    repair: (): void => rmSync(brokenFile),

    end: (node: RealNode): Promise<string> =>
      through(node, async client => {
        for (const id of Object.keys(sent)) await expectCount(client, id)
        const total = Object.values(sent).reduce((sum, count) => sum + count)
        const called = () => new Set(readFileSync(callsFile, 'utf8').trim().split('\n')).size
        await eventually(async () => called() === total, `the carrier has ${total} events`, timeoutMs)
        return `jobs: ${stuckEvents} events waited through all steps, and ${total} arrived`
      }),
  }
}
