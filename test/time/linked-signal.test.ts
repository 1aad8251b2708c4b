// A linked signal follows its sources, and leaves no listener on them.
import { getEventListeners } from 'node:events'
import t from 'tap'
import { followAbort, linkSignal, withLinkedSignal } from '../../src/time/linked-signal.ts'

const listenersOf = ({ signal }: AbortController) => getEventListeners(signal, 'abort')

t.test('the first source that aborts gives the reason, and the others are released', async t => {
  const [first, second] = [new AbortController(), new AbortController()]
  const { signal } = linkSignal([first.signal, undefined, second.signal])
  t.notOk(signal.aborted)
  second.abort('second')
  t.same(listenersOf(first), [])
  first.abort('first')
  t.equal(signal.reason, 'second')
})

t.test('a source that has already aborted takes effect at once', async t => {
  const open = new AbortController()
  t.equal(linkSignal([open.signal, AbortSignal.abort('early')]).signal.reason, 'early')
  t.same(listenersOf(open), [])
})

t.test('an action sees an abort while it runs', async t => {
  const source = new AbortController()
  const reason = withLinkedSignal([source.signal], async signal => {
    await Promise.resolve()
    return signal.reason
  })
  source.abort('stopped')
  t.equal(await reason, 'stopped')
})

t.test('an action that succeeds releases its sources', async t => {
  const source = new AbortController()
  const signal = await withLinkedSignal([source.signal], async signal => signal)
  t.same([signal.aborted, listenersOf(source)], [false, []])
})

t.test('an action that fails aborts the work that it leaves behind', async t => {
  const source = new AbortController()
  const error = new Error('one of several requests failed')
  let left: AbortSignal | undefined
  const failing = withLinkedSignal([source.signal], async signal => {
    left = signal
    throw error
  })
  await t.rejects(failing, error)
  t.equal(left?.reason, error)
  t.same([source.signal.aborted, listenersOf(source)], [false, []])
})

t.test('the followers of a signal share one listener, which goes with the last of them', async t => {
  const source = new AbortController()
  const called = []
  const ends = ['a', 'b', 'c'].map(name => followAbort(source.signal, () => called.push(name)))
  t.equal(listenersOf(source).length, 1)
  for (const end of ends) end()
  t.same(listenersOf(source), [])

  const [endOfD] = ['d', 'e', 'f'].map(name => followAbort(source.signal, () => called.push(name)))
  endOfD()
  source.abort()
  followAbort(source.signal, () => called.push('late'))
  t.same(called, ['e', 'f', 'late'])
})
