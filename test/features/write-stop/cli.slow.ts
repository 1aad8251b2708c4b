import t from 'tap'
import { defineHandler } from '../../../src/index.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { order, pay } from './stops.ts'

t.test('stop-writes names what is unfinished, and resume-writes undoes it', async t => {
  const world = await createServedWorld(t)
  const handlers = [
    defineHandler({ name: 'mail', startFrom: 'beginning', handle: () => new Promise(() => {}) }),
  ]
  const node = await world.start('a', { partitions: 1, aggregates: [order], handlers })
  const cli = (line: string) => world.cli(`${line} --data-dir a`)
  await pay(node, 'o1')
  await world.advance(100)

  t.match(await cli('stop-writes --wait 10m'), { code: 2, err: /allowed: up to 9m/ })
  t.match(await cli('stop-writes --wait 1s'), {
    code: 0,
    out: /^Writes are stopped.*\nhandler mail has not finished 1 event, which it may receive again: order\/o1\/1\n$/,
  })
  t.match(JSON.parse((await cli('stop-writes --json')).out), { unfinished: [{ name: 'mail', count: 1 }] })
  t.match(await cli('status'), { out: /writes are stopped/ })
  t.match(await cli('send-command order o2 Pay --timeout 5s'), { code: 4, err: /resume-writes/ })

  t.match(await cli('resume-writes'), { code: 0, out: 'Writes are resumed.\n' })
  t.same(JSON.parse((await cli('resume-writes --json')).out), { wasStopped: false })
  t.match(await pay(node, 'o2'), { type: 'accepted' })
})
