// Node.js searches all listeners of a signal to add one, so a listener for each call would make a batch quadratic.
import { getEventListeners } from 'node:events'
import t from 'tap'
import { counter } from '../../support/counter.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const ids = Array.from({ length: 100 }, (_, number) => `c-${number}`)
const appendTo = id => ({
  aggregate: { type: 'other', id },
  expectedSequence: 0,
  commandId: id,
  timeMs: 1,
  metadata: '{}',
  events: [{ type: 'Noted', version: 1, data: '{}' }],
})

t.test('many commands and appends put one listener on their signal, and all end when it aborts', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [counter] })
    const stop = new AbortController()
    const { signal } = stop
    const calls = ids.flatMap(id => [
      node.execute('counter', id, { type: 'Add', data: { by: 1 } }, { signal }),
      node.append([appendTo(id)], { signal }),
    ])
    t.equal(getEventListeners(signal, 'abort').length, 1)
    stop.abort()
    const ends = await Promise.allSettled(calls)
    t.same(new Set(ends.map(({ status }) => status)), new Set(['rejected']))
    t.same(getEventListeners(signal, 'abort'), [])
  }),
)
