// `node test/released/record-busy.ts <release>` records a backup with unfinished work, using the code of that release (0.4.0 or later):
// timers, a stalled handler, a parked event, an activity and a consumer. `released-regrouping.system.ts` regroups it.
// Run it after `record.ts`, which empties the folder of the release.
import { mkdirSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { busyOptions, consumerName, orderIds } from './busy-application.ts'
import { checkOut, lastRelease } from './check-out.ts'

/** No release shows when it has logged the positions of its readers. */
const checkpointMs = 6000

const release = process.argv[2] ?? lastRelease
const target = join(repository, 'test/released', release)
const workplace = createWorkplace()
const checkout = checkOut(release)

try {
  const glyn = (await import(join(checkout.folder, 'src/index.ts'))) as typeof import('../../src/index.ts')
  const failsAt = { stuck: orderIds[4], parks: orderIds[5], ships: orderIds[6] }
  const node = await glyn.createNode({
    dataDirectory: join(workplace.folder, 'node'),
    name: 'one',
    partitions: 3,
    ...busyOptions(glyn, (handler, { aggregate }) => {
      // A stack trace would store the path of this checkout.
      if (aggregate.id === failsAt[handler])
        throw Object.assign(new Error('the service is down'), { stack: '' })
    }),
  })
  await node.consumers.create(consumerName, { from: 'start', filter: { eventTypes: ['Placed'] } })
  for (const id of orderIds)
    await node.execute('order', id, { type: 'Placed', data: {} }, { commandId: 'place' })
  for (const id of orderIds)
    await eventually(
      async () => (await node.loadAggregate('order', id)).state.Confirmed === 1,
      `${id} is confirmed`,
    )
  for (let batches = 0; batches < 2; batches += 1) {
    const { lease } = await node.consumers.pull(consumerName, { max: 2 })
    await node.consumers.ack(consumerName, lease)
  }
  await sleep(checkpointMs)
  mkdirSync(target, { recursive: true })
  await writeFile(join(target, 'busy.backup'), node.backup())
  await node.close()
} finally {
  await workplace.close()
  checkout.close()
}
