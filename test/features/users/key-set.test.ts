// When the keys of an identity provider are fetched, and when that stops.
import t from 'tap'
import { fetchedKeys, keyTimes } from '../../../src/features/users/key-set.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { recordLog } from './record-log.ts'

const { cooldownMs, refreshMs, cachedMsMax } = keyTimes

function start() {
  const clock = createManualClock()
  const { log, logged } = recordLog()
  const provider = { respond: async () => [{ kid: '1' }], askedAt: [] }
  function fetch(signal) {
    provider.askedAt.push(clock.now())
    return provider.respond(signal)
  }
  return { clock, logged, provider, keys: fetchedKeys({ clock, log, fetch }) }
}

t.test('there is one series of fetches, which an unknown key brings forward', async t => {
  const { clock, provider, keys } = start()
  keys.begin()
  keys.begin()
  await clock.advance(cooldownMs - 1)
  t.equal(await keys.refresh('early'), 1)
  await clock.advance(1)
  t.same([await keys.refresh('late'), await keys.refresh('early')], [0, 0])
  await clock.advance(2 * refreshMs)
  t.same(provider.askedAt, [0, cooldownMs, cooldownMs + refreshMs, cooldownMs + 2 * refreshMs])
  t.equal(keys.outage(), null)
})

t.test('an outage is retried at each cooldown, keeps its start, and is logged sparingly', async t => {
  const { clock, provider, keys, logged } = start()
  const [startMs, { respond }] = [clock.wallTime(), provider]
  await keys.refresh('jwt')
  provider.respond = () => Promise.reject(new Error('down'))
  await clock.advance(refreshMs + cooldownMs)
  await t.rejects(keys.refresh('jwt'), { code: 'UNAVAILABLE', message: /down$/ })
  t.same(provider.askedAt, [0, refreshMs, refreshMs + cooldownMs])
  t.same(keys.outage(), {
    sinceMs: startMs + refreshMs,
    reason: 'down',
    cachedUntilMs: startMs + cachedMsMax,
  })
  provider.respond = respond
  await clock.advance(cooldownMs)
  t.equal(keys.outage(), null)
  t.match(logged, [/^warn .*cannot be fetched.*down/, /^debug /, /^info .*fetched again/])
})

t.test('the id of a withdrawn key is remembered, and a key without an id adds none', async t => {
  const { clock, provider, keys } = start()
  await keys.refresh('jwt')
  t.same([...keys.usable().values()], [{ kid: '1' }])
  provider.respond = async () => [{ kty: 'EC' }]
  await clock.advance(refreshMs)
  t.same([...keys.usable().values()], [{ kty: 'EC' }])
  t.same(['1', '2', undefined, 'undefined'].filter(keys.hasSeen), ['1'])
})

for (const isFetching of [true, false])
  t.test(`closing ${isFetching ? 'during' : 'after'} a fetch leaves no timer, and logs nothing`, async t => {
    const { clock, provider, keys, logged } = start()
    const { after } = clock
    const fired = []
    clock.after = (ms, action) => after(ms, () => fired.push(ms) && action())
    if (isFetching) provider.respond = t.captureFn(() => new Promise(() => {}))
    keys.begin()
    await clock.advance(1)
    keys.close()
    if (isFetching) t.equal(provider.respond.calls[0].args[0].aborted, true)
    await clock.advance(2 * refreshMs)
    t.same({ fired, logged, askedAt: provider.askedAt }, { fired: [], logged: [], askedAt: [0] })
  })
