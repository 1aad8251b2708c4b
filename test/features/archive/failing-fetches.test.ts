// Readers of offloaded events do not ask a failing archive in a tight loop.
import t from 'tap'
import { readWithFetch } from '../../../src/store/read-with-fetch.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { archive, offloading, pay, smallBlocks, untilOffloaded } from './damaged-archive.ts'

const faults = {
  down(bucket) {
    bucket.fault = () => Promise.reject(new Error('the bucket is down'))
  },
  damaged(bucket, name) {
    bucket.objects.set(name, bucket.objects.get(name).subarray(0, 20))
  },
}

for (const [what, inject] of Object.entries(faults))
  t.test(`fetches from an archive that is ${what} are paced`, t =>
    onVirtualTime(
      t,
      async world => {
        const node = await world.start('a', { ...offloading, archiveAlone: true }, smallBlocks)
        const [{ name }] = await pay(world, node, { count: 30 })
        await untilOffloaded(world, node, 30)
        const bucket = world.bucket(archive)
        const intact = bucket.objects.get(name)
        inject(bucket, name)
        const { store } = world.diskOf('a')
        const read = async () => await readWithFetch(store, () => store.log(1).entries(15, 15, 1))
        await t.rejects(read(), { code: 'UNAVAILABLE' })
        const startedAt = world.clock.now()
        for (let count = 0; count < 3; count += 1) await t.rejects(read(), { code: 'UNAVAILABLE' })
        t.ok(world.clock.now() - startedAt > 149, 'a reader that retries at once is slowed down')

        // A busy leader reads like this for a follower that lags. The port rules count the fetches.
        const group = world.partsOf('a').engine.group(1)
        group.dropCache()
        const hasEntry = () => {
          try {
            return group.entries(15, 15, 1).length === 1
          } catch (error) {
            if (error.code !== 'UNAVAILABLE') throw error
            return false
          }
        }
        await t.rejects(
          world.until(hasEntry, 'the entry is read', { everyMs: 2, withinMs: 600 }),
          /not within/,
        )
        bucket.fault = undefined
        bucket.objects.set(name, intact)
        await world.until(hasEntry, 'the entry is read', { withinMs: what === 'down' ? 1000 : 60_000 })

        await node.close()
        await t.rejects(store.fetch([]), { code: 'SHUTTING_DOWN' })
      },
      { engine: 'raft' },
    ),
  )
