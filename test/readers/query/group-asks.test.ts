// Questions travel to a query's thread in groups, and behave as if each had travelled alone.
import t from 'tap'
import { groupAsks, groupAsksMax } from '../../../src/readers/query/host/group-asks.ts'
import type { ToRunner } from '../../../src/readers/query/runner-messages.ts'
import { countingQuery, withHost } from './with-host.ts'

t.setTimeout(120_000)

const ask = (id: number): ToRunner => ({
  type: 'ask',
  id,
  kind: 'question',
  question: 'echo',
  parameters: '{}',
  needsComplete: true,
})

t.test('a group leaves at the end of the turn, when it is full, or with any other message', async t => {
  const posted: (readonly ToRunner[])[] = []
  const due: (() => void)[] = []
  const endTurn = (): void => {
    for (const action of due.splice(0)) action()
  }
  const { post } = groupAsks({ post: group => void posted.push(group), terminate() {} }, action => {
    due.push(action)
  })
  post(ask(1))
  post(ask(2))
  t.strictSame(posted, [])
  t.equal(due.length, 1, 'a group schedules one callback')
  endTurn()
  t.strictSame(posted.splice(0), [[ask(1), ask(2)]])

  post(ask(3))
  post({ type: 'hold' })
  t.strictSame(posted.splice(0), [[ask(3), { type: 'hold' }]])
  endTurn()
  t.strictSame(posted, [], 'no empty group follows')

  const full = Array.from({ length: groupAsksMax }, (_, id) => ask(id))
  for (const message of [...full, ask(99)]) post(message)
  t.strictSame(posted.splice(0), [full])
  endTurn()
  t.strictSame(posted, [[ask(99)]])
})

t.test('a question that ends the thread fails alone, and the rest of its group is answered', async t => {
  const { host } = await withHost(t, { files: { 'counting.ts': countingQuery('counting') } })
  const call = (question: string, n: number): Promise<unknown> =>
    host.ask('counting', question, { n }, { timeoutMs: 60_000 }).catch(({ code }) => code)
  await call('echo', 0)
  const answers = await Promise.all([call('echo', 1), call('echo', 2), call('exit', 3), call('echo', 4)])
  t.strictSame(answers, [{ n: 1 }, { n: 2 }, 'QUERY_FAILED', { n: 4 }])
})
