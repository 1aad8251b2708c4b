// A search for the events of one subject passes those of other subjects in whole pages.
import t from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { silentLog } from '../../src/core/log.ts'
import { defineAggregate } from '../../src/index.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { recordCalls, startMemoryNode } from '../support/memory-node.ts'

const guestbook = defineAggregate({
  type: 'guestbook',
  emptyState: {},
  handle: (_, { data }) => Array(data.count).fill({ type: 'Signed', data: { guest: data.guest } }),
  apply: state => state,
  subject: ({ data }) => data.guest,
  personal: { Signed: { guest: token => token } },
})

t.test('a limit that is almost reached does not shrink the pages', async t => {
  const node = await startMemoryNode(t, { aggregates: [guestbook] })
  for (const [guest, count] of Object.entries({ ann: 2, bob: 100 }))
    await node.execute('guestbook', 'hall', { type: 'Sign', data: { guest, count } })
  await node.execute('guestbook', 'hall', { type: 'Sign', data: { guest: 'ann', count: 5 } })
  const [{ keys }] = (await node.findSubject('ann')).aggregates
  const loads = recordCalls(node, 'loadEvents')
  const server = await createControlServer({ node, tcp: { host: '127.0.0.1', port: 0 }, log: silentLog })
  const client = createControlClient({ url: server.url })
  t.teardown(() => client.close().then(() => server.close()))

  const events = await client.loadEvents('guestbook', 'hall', { keys, limit: 3 })
  t.strictSame(
    events.map(({ sequence }) => sequence),
    [1, 2, 103],
  )
  t.ok(loads.length > 0 && loads.length < 5, `${loads.length} reads`)
})
