// A node that forms a cluster outlasts the stalls of a busy machine.
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { add } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

for (const command of ['form', 'raise-level', 'put-node'])
  t.test(`a forming node keeps trying if ${command} takes 25 s to commit`, t =>
    onVirtualTime(
      t,
      async world => {
        const { store } = world.diskOf('a')
        const { write } = store
        let stalls = 0
        store.write = async batch => {
          const payloads = batch.partitions.flatMap(({ entries = [] }) => entries.map(entry => entry.payload))
          if (payloads.some(payload => Buffer.from(payload).includes(`"${command}"`)) && stalls++ === 0)
            await world.advance(25_000)
          return write(batch)
        }
        const progress: string[] = []
        const onProgress = (text: string) => progress.push(text)
        const a = await world.start('a', { partitions: 1, aggregates: [counter], onProgress })
        t.match(progress.join('\n'), `waiting for the controller: the controller did not commit ${command}`)
        t.match(await a.execute('counter', 'c', add(1)), { type: 'accepted' })
      },
      { engine: 'raft' },
    ),
  )
