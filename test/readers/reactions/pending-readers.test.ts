// Who holds up that events are removed, where a leader does not know yet how far somebody is.
import t from 'tap'
import { describePendingReaders } from '../../../src/readers/reactions/pending-readers.ts'

const last = { aggregate: { type: 'order', id: 'o1' }, partition: 1, index: 5 }
const readers = [{ kind: 'handler', name: 'mail', key: 'handler/mail', filter: {} }] as const

t.test('a place that is not known is not past anything', async t => {
  const partition = {
    cursor: () => undefined,
    consumer: () => ({ status: async () => ({ places: null }) }),
    left: () => ({ checkpointer: { places: () => ({}) } }),
  } as never
  const consumers = [{ name: 'shipping', filter: {} }] as never
  t.match(await describePendingReaders(last, { partition, readers, consumers }), [
    /^handler mail .* where it was is not known yet/,
    /^consumer shipping .* where it was is not known yet/,
  ])
})

t.test('nor are those of handlers without a file, before the leader has read them', async t => {
  t.match(await describePendingReaders(last, { partition: undefined, readers: [], consumers: [] }), [
    /not known yet/,
  ])
})
