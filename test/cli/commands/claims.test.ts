// `glyn-node claims`: aggregates that are older than the claims of their type hold what they have from then on.
import t from 'tap'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import type { Command } from '../../../src/core/aggregate/command.ts'
import { createServedWorld } from '../../support/served-world.ts'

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
  const { start, stop, cli } = await createServedWorld(t)
  let node = await start('data', { partitions: 3, aggregates: [member] })
  const set = async (id: string, email: string): Promise<string> => {
    const outcome = await node.execute('member', id, { type: 'SetEmail', data: { email } })
    return outcome.type === 'rejected' ? outcome.code : outcome.type
  }
  for (const [id, email] of ['broken', 'ann', 'bob', 'ann', 'cyd'].entries()) await set(String(id), email)
  const claims = () => cli('claims member --json')
  t.match(await claims(), {
    code: 2,
    err: /UNKNOWN_COMMAND.*member has no claims\. Add `claims` to its definition/,
  })

  await stop('data')
  node = await start('data', { partitions: 3, aggregates: [claiming] })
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
  t.match(await cli('claims member'), {
    code: 1,
    out: /^not reserved +member\/0: .*no address.*\n5 aggregates of type member: 1 not reserved/,
  })
  t.equal(await set('new', 'ann'), 'claimed')
  t.equal(await set('new', 'eve'), 'accepted')
})

t.test('a value that looks like advice is printed unchanged', async t => {
  const { start, stop, cli } = await createServedWorld(t)
  const node = await start('data', { partitions: 1, aggregates: [member] })
  for (const id of ['a', 'b'])
    await node.execute('member', id, { type: 'SetEmail', data: { email: 'glyn-node tips' } })
  await stop('data')
  await start('data', { partitions: 1, aggregates: [claiming] })
  t.match((await cli('claims member', { env: { npm_command: 'exec' } })).out, 'email:glyn-node tips:')
})
