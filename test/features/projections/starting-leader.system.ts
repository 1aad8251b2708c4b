// A projection waits for a leader that is still starting.
import t from 'tap'
import type { Client } from '../../../src/client/connect.ts'
import { createProject } from '../../../src/client/projection/run-projection.ts'
import { silentLog } from '../../../src/core/log.ts'
import { unsupportedMethod } from '../../../src/mesh/unsupported-method.ts'
import { createNode } from '../../../src/node/create-node.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { eventually } from '../../support/eventually.ts'
import { startingWith } from '../../support/starting-with.ts'
import { createMemoryDatabase, pay, startInstance, till } from './memory-database.ts'

const node = await createNode({
  topic: 'older',
  dataDirectory: null,
  aggregates: [till],
  partitions: 1,
})
t.teardown(() => node.close())
await node.execute('till', 'ann', pay(1))

async function waitsUntil(
  recover: () => void,
  client: Pick<Client, 'project'>,
  name: string,
): Promise<readonly unknown[]> {
  const database = createMemoryDatabase()
  const instance = startInstance(client, database, { name })
  await Promise.race([instance.running, eventually(() => instance.errors.length > 1, 'it retries')])
  recover()
  await eventually(() => database.cents() === 1, 'it continues')
  await instance.stop()
  return instance.errors
}

/** The projection fails at least twice. */
const retriesWith = (message: RegExp) =>
  startingWith({ code: 'UNAVAILABLE', message }, { code: 'UNAVAILABLE', message })

t.test('behind the node, a leader that does not serve projections yet', async t => {
  let isStarting = true
  const read: typeof node.projections.read = (...call) =>
    isStarting ? Promise.reject(unsupportedMethod('projections.hash')) : node.projections.read(...call)
  const project = createProject({
    projections: { ...node.projections, read },
    clock: systemClock,
    random: () => 0.5,
    log: silentLog,
    closed: new AbortController().signal,
  })
  t.match(await waitsUntil(() => (isStarting = false), { project }, 'leader'), retriesWith(/still starting/))
})
