// One client, and the store of `useAnswer`, signed out and across signing in and out.
import t from 'tap'
import { createClient } from '../../src/client/fetch/index.ts'
import { answerStoreOf, keyOf } from '../../src/client/react/answer-store.ts'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { withTestProvider } from '../../src/testing/given-user.ts'
import { ann, application, rules } from '../features/users/help-desk.ts'
import { eventually } from '../support/eventually.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { reading } from './users-node.ts'

const { users, signIn } = withTestProvider({
  ...rules,
  public: allow => [allow.query('desk', 'list', { org: 'open' })],
})
const node = await startMemoryNode(t, { ...application, users })
const web = { host: '127.0.0.1', port: 0 }
const server = await createControlServer({ node, web, users: 'production', log: silentLog })
t.teardown(() => server.close())
const url = server.web ?? ''
const write = (org: string, text: string) =>
  node.execute('ticket', `${org}/1`, { type: 'Open', data: { text } })
const unauthorized = { code: 'UNAUTHORIZED' }
await write('acme', 'private')

for (const [kind, options] of Object.entries({ 'no credentials': {}, 'no user': { jwt: () => null } }))
  t.test(`a client with ${kind} asks and watches`, async t => {
    const client = createClient({ url, ...options })
    const { token } = await write('open', 'first')
    t.same(await client.query('desk', 'list', { org: 'open' }, { after: token }), ['first'])
    const [open, closed] = ['open', 'acme'].map(org =>
      reading(t, signal => client.watch('desk', 'list', { org }, { signal })),
    )
    await closed.untilFailed()
    t.match(closed.error, unauthorized)
    await write('open', kind)
    await open.until(({ answer }) => answer[0] === kind)
    await t.rejects(client.query('desk', 'list', { org: 'acme' }), unauthorized)
    await t.rejects(client.execute('ticket', 'open/1', { type: 'Open', data: {} }), unauthorized)
    await t.rejects(client.loadAggregate('ticket', 'open/1'), unauthorized)
  })

t.test('answers follow signing in and out', async t => {
  let jwt: string | null = null
  const client = createClient({ url, jwt: () => jwt })
  const store = answerStoreOf(client)
  const [open, closed] = ['open', 'acme'].map(org => keyOf('desk', 'list', { org }))
  for (const key of [open, closed]) t.teardown(store.subscribe(key, () => {}))
  const shown = () =>
    String([open, closed].map(store.stateOf).map(({ answer, error }) => answer ?? error?.code))
  const until = (expected: string) => eventually(() => shown() === expected, shown)
  const plain = reading(t, signal => client.watch('desk', 'list', { org: 'open' }, { signal }))

  await write('open', 'a')
  await until('a,UNAUTHORIZED')
  await plain.until(({ answer }) => answer[0] === 'a')
  jwt = await signIn(ann)
  client.resetUser()
  await write('open', 'b')
  await until('b,private')
  await plain.until(({ answer }) => answer[0] === 'b')
  jwt = null
  client.resetUser()
  t.notMatch(shown(), 'private')
  await write('open', 'c')
  await until('c,UNAUTHORIZED')
  await plain.untilFailed()
  t.match(plain.error, unauthorized, 'a watch that has served a user ends with that user')
})
