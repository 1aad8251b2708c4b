// The upkeep of a crowd of streams is divided among the turns of the event loop.
import { EventEmitter } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { createCallSignal } from '../../src/server/streams/call-signal.ts'
import { guardStream } from '../../src/server/users/user-streams.ts'

const crowd = 800

/** Returns how far `count` has risen in the busiest turn, once it has reached the whole crowd. */
async function mostPerTurn(count: () => number): Promise<number> {
  let most = count()
  for (let before = count(); before < crowd; before = count()) {
    await nextTurn()
    most = Math.max(most, count() - before)
  }
  return most
}

t.test('streams that disconnect together end a few in each turn', async t => {
  const responses = Array.from({ length: crowd }, () =>
    Object.assign(new EventEmitter(), { headersSent: true }),
  )
  const signals = responses.map(raw => createCallSignal({ raw, request: {} }))
  for (const raw of responses) raw.emit('close')
  const most = await mostPerTurn(() => signals.filter(({ aborted }) => aborted).length)
  t.ok(most <= 20, `${most} in one turn`)
})

t.test('the access checks of idle streams that are due together run a few in each turn', async t => {
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  const timers = t.capture(globalThis, 'setTimeout', () => ({ unref: () => ({ refresh() {} }) }))
  const checks = []
  for (let stream = 0; stream < crowd; stream += 1)
    guardStream(
      { countStream() {} },
      { signal: AbortSignal.any([stop.signal]), check: () => void checks.push(stream) },
    )
  timers.restore()
  for (const [fire] of timers.args()) fire()
  const most = await mostPerTurn(() => checks.length)
  t.ok(most <= 200, `${most} in one turn`)
})
