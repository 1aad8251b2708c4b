// The user holds on the node to which a command or a question is forwarded, and users wait for the cluster level.
import t from 'tap'
import { serveAggregates } from '../../../src/aggregates/remote-aggregates.ts'
import type { UserSession } from '../../../src/api/access/users-api.ts'
import { sentBy } from '../../../src/core/access/user.ts'
import { encodeJson } from '../../../src/core/json/json.ts'
import { applyRules } from '../../../src/features/users/index.ts'
import { callerOfSession } from '../../../src/server/users/user-caller.ts'
import { grantQuestion } from '../../../src/server/users/user-questions.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { ann, application, desk, issuer, rules } from './help-desk.ts'

const { user, rights } = applyRules(rules, { ...ann, iss: issuer })
const open = { type: 'Open', data: { text: 'hello' } }

t.test('a node without replicas or a copy of the query forwards the user and the fixed parameters', t =>
  onVirtualTime(t, async world => {
    const options = { ...application, queries: [{ ...desk, copies: 1 }] }
    await world.start('leader', options)
    await world.advance(5000)
    const entry = await world.start('entry', { ...options, role: 'query' })
    await world.until(
      async () => (await entry.queries.list())[0]?.copies?.answeredBy === 'leader',
      'the other node has the only copy',
    )
    const outcome = await entry.execute('ticket', 'acme/1', open, {
      commandId: 'glyn:user/a/1',
      [sentBy]: user,
    })
    t.same(outcome.events[0].data.user, user)

    const caller = callerOfSession({
      subject: 'ann',
      current: () => ({ user, rights, possibleRights: rights }),
      rightsFor: () => rights,
    } as UserSession)
    const granted = (question: string) =>
      [
        'desk',
        question,
        grantQuestion(caller, { name: 'desk', question, parameters: { org: 'acme' } }).parameters,
      ] as const
    t.same(await entry.query(...granted('list'), { after: outcome.token }), ['hello'])
    await t.rejects(entry.query(...granted('dropping')), { code: 'FORBIDDEN' })
    await t.rejects(
      entry
        .watch(...granted('dropping'))
        [Symbol.asyncIterator]()
        .next(),
      { code: 'FORBIDDEN' },
    )
  }),
)

t.test('a libp2p client cannot name a user', async t => {
  const methods = new Map()
  serveAggregates(
    { serve: (method, handle) => methods.set(method, handle) },
    {
      host: { execute: async () => 'executed' },
      checkPartition() {},
      leaderWait: { run: (_partition, work) => work() },
      isMember: peerId => peerId === 'member',
    },
  )
  const command = {
    aggregate: { type: 'ticket', id: 'acme/1' },
    command: open,
    commandId: 'c',
    metadata: {},
    user,
  }
  const sendFrom = (peerId: string) =>
    methods.get('aggregate.execute')(peerId, encodeJson({ partition: 1, command }))
  t.equal(String(await sendFrom('member')), '"executed"')
  await t.rejects(sendFrom('client'), /user is set; allowed: only in requests from members/)
})
