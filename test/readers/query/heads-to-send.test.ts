// What a runner is told of the heads: what it wants at once, and the rest along with that.
import t from 'tap'
import { createHeadsToSend } from '../../../src/readers/query/host/heads-to-send.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

function setUp(isWanted: (partition: number) => boolean) {
  const clock = createManualClock()
  const heads = new Map([
    [1, 1],
    [2, 1],
  ])
  const sent: string[] = []
  let paceMs = 10
  const sender = createHeadsToSend({
    source: {
      heads: () => heads,
      onAdvance: () => () => {},
      read: () => Promise.reject(new Error('nobody reads here')),
      localLog: null,
    },
    mayReadLog: false,
    isWanted,
    paceMs: () => paceMs,
    passOverMs: 200,
    clock,
    post(message) {
      if (message.type === 'heads')
        sent.push(message.heads.map(({ partition, index }) => `${partition}: ${index}`).join(', '))
    },
  })
  const move = (partition: number, index: number): void => {
    heads.set(partition, index)
    sender.advance()
  }
  sender.open()
  sender.becomeIdle()
  return { clock, sent, move, sender, hurry: () => (paceMs = 0) }
}

t.test('what a query does not want waits for what it does, and not for ever', async t => {
  const { clock, sent, move, sender } = setUp(partition => partition === 1)
  await clock.advance(10)
  t.strictSame(sent.splice(0), ['1: 1, 2: 1'], 'everything at first')
  move(2, 2)
  await clock.advance(100)
  t.strictSame(sent, [])
  move(1, 2)
  t.strictSame(sent.splice(0), ['1: 2'])
  t.ok(sender.becomeIdle(), 'nothing to do, though something is not passed over yet')
  await clock.advance(100)
  t.strictSame(sent.splice(0), ['2: 2'])
  sender.becomeIdle()
  await clock.advance(1000)
  t.strictSame(sent, [], 'once')
})

t.test('whoever waits for all that there is does not wait for that', async t => {
  const { clock, sent, move, hurry } = setUp(() => false)
  await clock.advance(10)
  sent.length = 0
  move(2, 2)
  t.strictSame(sent, [])
  hurry()
  move(2, 3)
  t.strictSame(sent, ['2: 3'])
})
