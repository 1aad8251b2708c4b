// A cluster whose nodes offload old events to the archive. keep-local.long.ts covers what needs real files, sockets and threads.
import t from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { gather } from '../../support/gather.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { ledger, offloading, pay, smallBlocks, statusOf } from './damaged-archive.ts'

const tuning = { ...smallBlocks, archiveEveryMs: 1000 }
const leftOf = async (node: GlynNode) => (await statusOf(node))?.left

t.test('events are offloaded only when a voter keeps them, and all members and consumers have read them', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', offloading, tuning)
    await node.consumers.create('slow', { from: 'start' })
    await pay(world, node, { id: 'kept', count: 40 })
    /** The newest entries always stay local, so commands continue until the condition holds. */
    const whileBusy = (isTrue: () => Promise<boolean>, what: string) =>
      world.until(async () => {
        await pay(world, node, { id: 'busy', count: 20 })
        return await isTrue()
      }, what)
    async function assertBlockedBy(blocker: RegExp): Promise<void> {
      await whileBusy(async () => blocker.test((await leftOf(node))?.heldUpBy ?? ''), String(blocker))
      t.equal((await leftOf(node))?.entries, 0, String(blocker))
    }

    await assertBlockedBy(/no other voter of partition 1 keeps all events/)
    const keeper = await world.start('b', { ...ledger, compressAfter: 0 }, tuning)
    await world.start('c', offloading, tuning)
    await assertBlockedBy(/consumer slow has not read them/)
    await world.stop('c')
    await node.consumers.remove('slow')
    await assertBlockedBy(/node c did not report its progress/)
    await world.start('c', offloading, tuning)
    await whileBusy(async () => ((await leftOf(node))?.entries ?? 0) > 40, 'the events are offloaded')
    t.equal(await leftOf(keeper), undefined)
    const events = await gather(node.subscribe({ from: 'start', until: 'now' }))
    t.equal(events.filter(({ aggregate }) => aggregate.id === 'kept').length, 40)
  }),
)
