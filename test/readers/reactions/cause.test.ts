// Every event that a process, a handler or a consumer led to says which event that was, and what began it all.
import t from 'tap'
import type { EventEnvelope, GlynNode } from '../../../src/index.ts'
import { connect, defineHandler, defineProcess, send } from '../../../src/index.ts'
import { after } from '../../../src/readers/process/actions.ts'
import { eventually } from '../../support/eventually.ts'
import { withToken } from '../../support/http-token.ts'
import { createPlace } from './on-a-node.ts'

t.setTimeout(300_000)

t.test('the chain is in the metadata, through processes, timers, handlers and clients', async t => {
  const place = createPlace(t)
  const one = { type: 'Add', data: { by: 1 } }
  let node: GlynNode | undefined
  const isOf = (id: string) => (event: EventEnvelope) => event.aggregate.id === id
  const chain = defineProcess({
    name: 'chain',
    emptyState: {},
    correlate: event => (event.aggregate.id === 'first' ? 'one' : null),
    react: () => [send('counter', 'sent', one), after('20ms', send('counter', 'later', one))],
  })
  const handler = defineHandler({
    name: 'answers',
    async handle(event) {
      const metadata = { ...event.metadata, user: 'me' }
      if (isOf('sent')(event)) await node?.execute('counter', 'by handler', one, { metadata })
      if (!isOf('by handler')(event)) return
      const client = await connect(node?.http ?? '', withToken)
      await client.execute('counter', 'by client', one).finally(() => client.close())
    },
  })
  node = await place.start({ http: { port: 0, ...withToken }, processes: [chain], handlers: [handler] })
  const own = { causationId: 'mine' }
  const outcome = await node.execute('counter', 'first', one, { metadata: own })
  const metadataOf = async (id: string) => (await node?.loadEvents('counter', id))?.[0]?.metadata
  for (const [id, causationId, more = {}] of [
    ['sent', 'counter/first/1', own],
    ['later', 'counter/first/1', own],
    ['by handler', 'counter/sent/1', { ...own, user: 'me' }],
    ['by client', 'counter/by handler/1'],
  ] as const) {
    await eventually(async () => (await metadataOf(id)) !== undefined, `${id} has an event`)
    const caused = { 'glyn.causationId': causationId, correlationId: outcome.commandId }
    const { 'glyn.scheduledFor': scheduledFor, ...metadata } = (await metadataOf(id)) ?? {}
    t.strictSame(metadata, { ...caused, ...more }, id)
    t.equal(scheduledFor !== undefined, id === 'later', 'only the command of a timer has a scheduled date')
  }
  t.strictSame(await metadataOf('first'), own, 'nothing led to it')
})
