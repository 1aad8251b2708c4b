// The command line pauses and resumes activities, and shows their calls, fan-outs and refused commands.
import t from 'tap'
import { charge, optionsOf, pay, payAll, record, seenBy } from '../../readers/activity/orders.ts'
import { createServedWorld } from '../../support/served-world.ts'

t.test('a paused activity makes no call until it is resumed', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', optionsOf(charge()))
  t.match(await cli('handlers pause charge'), {
    code: 0,
    out: /^charge is paused.*glyn-node handlers resume charge\n$/,
  })
  await pay(node, 'o1')
  await advance(10_000)
  t.same(await seenBy(node, 'o1'), ['Pay'])
  const { out } = await cli('status')
  t.match(out, /^charge +activity +paused +1 partition\b/m)
  t.match(out, /activity charge is paused.*\n +resume it with glyn-node handlers resume charge/)
  t.match((await cli('handlers')).out, /^charge +paused /m)

  t.same(JSON.parse((await cli('handlers resume charge --json')).out), { name: 'charge', isPaused: false })
  await advance(1000)
  t.same(await seenBy(node, 'o1'), ['Pay', 'Record'])
  t.match((await cli('status')).out, /^charge +activity +running /m)
  t.match(await cli('handlers pause chrage'), { err: /no handler "chrage".*did you mean charge/ })
})

t.test('status shows the calls in progress and the progress of a fan-out', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const blocked = Promise.withResolvers<void>()
  const handle = (_, { cursor }) =>
    cursor === undefined ? { commands: [record('a'), record('b')], cursor: 'b' } : blocked.promise
  const node = await start('data', optionsOf(charge({ concurrency: 1, handle })))
  await pay(node, 'o1')
  await advance(200)
  await payAll(node, ['o2', 'o3'])
  await advance(200)
  const { out } = await cli('status')
  t.match(out, /^charge: 1 call in progress$/m)
  t.match(out, /^charge: 2 events waiting for a free slot\. If that lasts: raise its concurrency/m)
  t.match(out, /^charge: fan-out of order\/o1\/1: 2 commands in 1 page done, running for /m)
  blocked.resolve()
  await advance(1000)
  t.notMatch((await cli('status')).out, /^charge:/m)
})

t.test('processes refused lists the refused commands of activities too', async t => {
  const { start, advance, cli } = await createServedWorld(t)
  const node = await start('data', optionsOf(charge({ handle: () => record('o1', undefined, 'Refuse') })))
  await pay(node, 'o1')
  await advance(1000)
  t.match((await cli('processes refused')).out, /^activity\.charge: 1 refused\n.*not this one/s)
})
