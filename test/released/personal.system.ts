// The encrypted events and the snapshots that release 0.12.0 wrote are erased correctly by this release.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { createWorkplace, repository } from '../e2e/real-node.ts'
import { checkOut, hasRelease } from './check-out.ts'

const show = `import { defineAggregate } from 'glyn-node'
export default defineAggregate({
  type: 'show',
  emptyState: {},
  snapshotEvery: 1,
  handle: (_state, { data }) => ({ type: 'Booked', data }),
  apply: (state, { data }) => ({ ...state, [data.seat]: data.name }),
  subject: ({ data }) => data.guest,
  personal: { Booked: { guest: 'keep', seat: 'keep', name: () => 'Former guest' } },
  forgotten: state => state,
})`

const skip = !hasRelease('0.12.0') && 'git lacks the release'

t.test(
  'events of 0.12.0 vanish whole, and later ones keep their seats',
  { skip, timeout: 180_000 },
  async t => {
    const released = checkOut('0.12.0', { sharesPackages: true })
    const place = createWorkplace()
    t.teardown(async () => {
      await place.close()
      released.close()
    })
    const config = join(place.folder, 'config')
    mkdirSync(join(config, 'aggregates'), { recursive: true })
    writeFileSync(join(config, 'aggregates/show.mjs'), show)
    const node = await place.start('a', ['--config', config, '--partitions', '1'], {
      checkout: released.folder,
    })
    const client = createControlClient({ socketPath: node.ready.control })
    t.teardown(() => client.close())
    const book = (guest: string, seat: number) =>
      client.execute('show', 'a', { type: 'Book', data: { guest, seat, name: guest.toUpperCase() } })
    const seats = async () => (await client.loadAggregate('show', 'a')).state
    async function restart(checkout: string): Promise<void> {
      t.equal(await node.kill('SIGTERM'), 0)
      await node.restart(checkout)
    }

    await book('ann', 1)
    await book('bob', 2)
    await client.forget('ann')
    await book('cy', 3)
    t.strictSame(await seats(), { 2: 'BOB', 3: 'CY' })
    await restart(repository)
    await book('dee', 4)
    for (const guest of ['bob', 'dee']) await client.forget(guest)
    t.strictSame(await seats(), { 3: 'CY', 4: 'Former guest' }, 'only the older events vanish whole')
  },
)
