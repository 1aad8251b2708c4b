// `node test/released/record-readers.ts <release>` records activity results and a projection checkpoint, using the code of
// that release (0.5.0 or later). `released-readers.system.ts` continues from them. Run it after `record.ts`, which empties the
// folder of the release.
import { once } from 'node:events'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { checkOut, lastRelease } from './check-out.ts'
import { projectOrders, type RecordedReaders, seenBy, shopOptions } from './readers-application.ts'

const release = process.argv[2] ?? lastRelease
const target = join(repository, 'test/released', release, 'readers')
const workplace = createWorkplace()
const checkout = checkOut(release)

try {
  const glyn = (await import(join(checkout.folder, 'src/index.ts'))) as typeof import('../../src/index.ts')
  const dataDirectory = join(workplace.folder, 'node')
  const unfinishedCalls: string[] = []
  const node = await glyn.createNode({
    dataDirectory,
    ...shopOptions(glyn, async (order, { cursor, idempotencyKey, signal }) => {
      if (order !== 'unanswered' && !(order === 'halfway' && cursor !== undefined)) return
      unfinishedCalls.push(idempotencyKey)
      await once(signal, 'abort')
      throw signal.reason
    }),
  })
  const pay = (id: string) => node.execute('order', id, { type: 'Pay', data: {} })
  await pay('unanswered')
  await pay('halfway')
  await eventually(async () => unfinishedCalls.length === 2, 'two calls hang')
  const projection = await projectOrders(node, { checkpoint: null, eventIds: [] })
  // This order finishes behind the two that hang, and after the checkpoint of the projection.
  await pay('done')
  await eventually(async () => (await seenBy(node, 'done')).includes('Capture'), 'one order is charged')
  await node.close()

  rmSync(target, { recursive: true, force: true })
  for (const name of ['glyn.db', 'identity.key'])
    cpSync(join(dataDirectory, name), join(target, 'node', name))
  const expected: RecordedReaders = { unfinishedCalls, projection }
  writeFileSync(join(target, 'expected.json'), `${JSON.stringify(expected, null, 2)}\n`)
} finally {
  await workplace.close()
  checkout.close()
}
