// A store can fail between writes, as when its volume vanishes.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

for (const engine of ['raft', 'database'])
  t.test(`an idle node stops when its store fails (${engine})`, t =>
    onVirtualTime(
      t,
      async world => {
        const failed = Promise.withResolvers()
        const disk = world.diskOf('a')
        world.setDisk('a', { ...disk, store: { ...disk.store, whenFailed: () => failed.promise } })
        const errors = []
        await world.start('a', { onFatal: error => errors.push(error.code) })
        await world.advance(5000)
        failed.resolve(new GlynError('EVENT_STORE_ERROR', 'the file is gone'))
        await world.advance(15_000)
        t.same(errors, ['EVENT_STORE_ERROR'])
      },
      { engine },
    ),
  )
