// `glyn-node claims`: aggregates that are older than the claims of their type hold what they have from then on.
import { join } from 'node:path'
import t from 'tap'
import type { Command } from '../../src/core/command.ts'
import { createNode, defineAggregate } from '../../src/index.ts'
import { directoryOf } from '../support/directory-of.ts'
import { runCli } from '../support/memory-io.ts'
import { testTiming } from '../support/test-timing.ts'

const member = defineAggregate({
  type: 'member',
  emptyState: { email: '' },
  handle: (_state, { data }: Command<'SetEmail', { email: string }>) => ({ type: 'EmailSet', data }),
  apply: (_state, { data }) => ({ email: data.email }),
})
const claiming = defineAggregate({
  ...member,
  claims({ email }) {
    if (email === 'broken') throw new Error('no address')
    return [`email:${email}`]
  },
})

t.test('what two of them have is listed; the rest is held', async t => {
  const cwd = directoryOf(t)
  const open = (aggregate: typeof member | typeof claiming) =>
    createNode({
      ...{ topic: 'members', dataDirectory: join(cwd, 'data'), partitions: 3, timing: testTiming },
      ...{ aggregates: [aggregate], control: true },
    })
  let node = await open(member)
  t.teardown(() => node.close())
  const set = async (id: string, email: string): Promise<string> => {
    const outcome = await node.execute('member', id, { type: 'SetEmail', data: { email } })
    return outcome.type === 'rejected' ? outcome.code : outcome.type
  }
  for (const [id, email] of ['broken', 'ann', 'bob', 'ann', 'cyd'].entries()) await set(String(id), email)
  const claims = () => runCli(cwd, ['claims', 'member', '--json'])
  t.match(await claims(), { code: 2, err: /UNKNOWN_COMMAND.*member has no claims: say in its file/ })

  await node.close()
  node = await open(claiming)
  const first = await claims()
  t.equal(first.code, 1, first.err)
  const { aggregates, conflicts, failed } = JSON.parse(first.out)
  t.equal(aggregates, 5)
  t.match(failed, [{ aggregate: { id: '0' }, message: /claims threw: no address/ }], 'it holds up no others')
  t.equal(conflicts.length, 1)
  t.equal(conflicts[0].claim, 'email:ann')
  t.same(conflicts[0].aggregates.map(({ id }: { readonly id: string }) => id).sort(), ['1', '3'])
  t.equal(await set('new', 'bob'), 'claimed')

  t.equal(await set('3', 'dan'), 'accepted')
  t.match(await runCli(cwd, ['claims', 'member']), {
    code: 1,
    out: /^not reserved +member\/0: .*no address.*\n5 aggregates of type member: 1 not reserved/,
  })
  t.equal(await set('new', 'ann'), 'claimed')
  t.equal(await set('new', 'eve'), 'accepted')
})
