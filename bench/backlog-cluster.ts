// Three nodes with one partition for the part `backlogs`: a process manager, and a handler that calls an HTTP provider.
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { clientOf, eventually, ledAsWanted, settled, startChildNode } from './nodes.ts'
import type { CleanUp } from './settings.ts'

export const concurrency = 10
const inFlight = 256

const filesOf = (port: number, brokenFile: string): Record<string, string> => ({
  'aggregates/job.mjs': `export default {
    type: 'job',
    emptyState: {},
    handle(_, { type, data: { count = 1 } }) {
      if (type === 'Heap') gc()
      const data = type === 'Heap' ? process.memoryUsage() : { atMs: performance.timeOrigin + performance.now() }
      return Array(count).fill({ type, data })
    },
    apply: state => state,
  }`,
  'processes/relay.mjs': `import { existsSync } from 'node:fs'
  import { defineProcess, send } from 'glyn-node'
  export default defineProcess({
    name: 'relay',
    filter: { aggregateTypes: ['job'], eventTypes: ['Step', 'Count', 'Poison'] },
    onError: 'retry',
    correlate: ({ aggregate }) => aggregate.id,
    emptyState: { count: 0 },
    react({ count }, { type, aggregate }) {
      if (type === 'Poison' && existsSync(${JSON.stringify(brokenFile)})) throw new Error('this event is poison')
      return { state: { count: count + 1 }, do: type === 'Step' ? [send('job', aggregate.id, { type: 'Done', data: {} })] : [] }
    },
  })`,
  'handlers/carrier.mjs': `import { defineHandler } from 'glyn-node'
  export default defineHandler({
    name: 'carrier',
    filter: { aggregateTypes: ['job'], eventTypes: ['Call'] },
    concurrency: ${concurrency},
    async handle({ aggregate: { id } }) {
      if (id.startsWith('broken/')) throw new Error('this tenant is refused')
      await (await fetch('http://127.0.0.1:${port}/' + id)).text()
    },
  })`,
})

export type BacklogCluster = Awaited<ReturnType<typeof startBacklogCluster>>

export async function startBacklogCluster(folder: string, cleanUp: CleanUp, executable?: string) {
  /** `calls` has the aggregate id of each call, in the order of arrival. */
  const provider = { calls: [] as string[], answerMs: 0, onCall: (_id: string): void => {} }
  const server = createServer(({ url = '' }, response) => {
    provider.calls.push(url.slice(1))
    provider.onCall(url.slice(1))
    if (provider.answerMs === 0) response.end()
    else setTimeout(() => response.end(), provider.answerMs)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  cleanUp(() => server.close().closeAllConnections())

  const [config, brokenFile] = [join(folder, 'config'), join(folder, 'broken')]
  for (const [name, source] of Object.entries(filesOf((server.address() as AddressInfo).port, brokenFile))) {
    mkdirSync(dirname(join(config, name)), { recursive: true })
    writeFileSync(join(config, name), source)
  }
  writeFileSync(brokenFile, '')
  const options = { config, executable, partitions: 1, nodeFlags: ['--expose-gc'] }
  const first = await startChildNode(folder, 'node-1', cleanUp, options)
  const nodes = [first]
  for (const name of ['node-2', 'node-3'])
    nodes.push(await startChildNode(folder, name, cleanUp, { ...options, bootstrap: first.addresses }))
  const firstClient = clientOf(first, cleanUp)
  await ledAsWanted(firstClient)
  await settled(firstClient, 3)
  const { leader: leaderId } = (await first.status()).partitions.find(({ id }) => id === 1) ?? {}
  const leader = nodes.find(({ peerId }) => peerId === leaderId)
  const follower = nodes.find(node => node !== leader)
  if (leader === undefined || follower === undefined) throw new Error('the partition has no leader')
  const client = clientOf(follower, cleanUp)

  async function emit(id: string, type: string, count = 1) {
    const outcome = await client.execute('job', id, { type, data: { count } }, { timeoutMs: 120_000 })
    if (outcome.type === 'rejected') throw new Error(`${type} was rejected: ${outcome.message}`)
    return outcome.events[0]?.data as Record<string, number>
  }

  return {
    client,
    provider,
    emit,
    async emitMany(commands: number, idOf: (number: number) => string, type: string, count = 1) {
      let sent = 0
      const write = async (): Promise<void> => {
        while (sent < commands) await emit(idOf(sent++), type, count)
      }
      await Promise.all(Array.from({ length: Math.ceil(inFlight / count) }, write))
    },
    /** Waits until the leader has read this many unfinished events of the owner. */
    untilRead: (id: string, events: number) =>
      eventually(
        `the backlog of ${id} to be read`,
        async () => {
          const all = [...(await client.processes.list()), ...(await client.handlers.list())]
          const found = all.flatMap(({ backlogs = [] }) => backlogs).find(one => one.id === id)?.events ?? 0
          return found >= events ? null : `${found} of ${events} events`
        },
        600_000,
      ),
    async repair() {
      rmSync(brokenFile)
      await client.failures.retry({ kind: 'process', name: 'relay', all: true })
    },
    killLeader: () => leader.signal('SIGKILL'),
    async restartLeader() {
      await leader.restart()
      await ledAsWanted(client)
    },
    stop: () => Promise.all(nodes.map(node => node.signal('SIGKILL'))),
  }
}
