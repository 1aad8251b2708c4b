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
  const sentAtMs: number[] = []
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
    relaxedPaceMsMax: 100,
    catchUpMsMax: 50,
    passOverMs: 200,
    clock,
    post(message) {
      sentAtMs.push(clock.now())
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
  /** Commits `entries` every millisecond, to a runner that needs no time. Returns the intervals between its batches. */
  const stream = async (durationMs: number, entries = 1): Promise<number[]> => {
    sentAtMs.splice(0, sentAtMs.length - 1)
    for (let ms = 0; ms < durationMs; ms += 1) {
      move(1, (heads.get(1) ?? 0) + entries)
      await clock.advance(1)
      if (!sender.isIdle()) sender.becomeIdle()
    }
    return sentAtMs.slice(1).map((atMs, index) => atMs - (sentAtMs[index] ?? 0))
  }
  /** Records when the wait of a question ends. */
  const ask = (): { isWaiting: boolean } => {
    const caughtUp = sender.catchUp()
    const question = { isWaiting: caughtUp !== undefined }
    void caughtUp?.then(() => {
      question.isWaiting = false
    })
    return question
  }
  return { clock, sent, move, stream, ask, sender, hurry: () => (paceMs = 0) }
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

t.test('a query that nobody asks gets fewer batches while events keep arriving', async t => {
  const { clock, sent, move, stream } = setUp(() => true)
  t.strictSame(await stream(350), [10, 20, 40, 80, 100, 100])
  await clock.advance(300)
  move(2, 2)
  t.equal(sent.at(-1), '2: 2', 'the first event after a pause is sent at once')
  t.strictSame(await stream(30), [10, 20], 'and the pace starts over')
})

t.test('a relaxed pace collects only a few hundred entries', async t => {
  t.strictSame(await setUp(() => true).stream(100, 16), [10, 20, 32, 32])
  t.strictSame(await setUp(() => true).stream(30, 60), [10, 10, 10])
})

t.test('a question waits for the collected events, and restores the pace for a second', async t => {
  const { clock, sent, stream, ask, sender } = setUp(() => true)
  await stream(200)
  t.equal(sent.at(-1), '1: 151')
  const questions = [ask(), ask()]
  t.equal(sent.at(-1), '1: 201')
  await clock.advance(0)
  t.strictSame(questions, [{ isWaiting: true }, { isWaiting: true }])
  sender.becomeIdle()
  await clock.advance(0)
  t.strictSame(questions, [{ isWaiting: false }, { isWaiting: false }])
  t.notOk(ask().isWaiting, 'later questions do not wait')
  t.strictSame(new Set(await stream(1000)), new Set([10]))
  t.strictSame(await stream(60), [20, 40])
})

t.test('a question to a busy runner also waits for the heads that follow its batch', async t => {
  const { clock, sent, move, stream, ask, sender } = setUp(() => true)
  await stream(200)
  await clock.advance(50)
  move(2, 2)
  const question = ask()
  sender.becomeIdle()
  await clock.advance(0)
  t.equal(sent.at(-1), '2: 2')
  t.ok(question.isWaiting)
  sender.becomeIdle()
  await clock.advance(0)
  t.notOk(question.isWaiting)
})

t.test('that wait has a deadline, and ends with the runner', async t => {
  const stuck = setUp(() => true)
  await stuck.stream(200)
  const question = stuck.ask()
  await stuck.clock.advance(49)
  t.ok(question.isWaiting)
  await stuck.clock.advance(1)
  t.notOk(question.isWaiting)

  const closed = setUp(() => true)
  await closed.stream(200)
  const other = closed.ask()
  closed.sender.close()
  await closed.clock.advance(0)
  t.notOk(other.isWaiting)
})
