// The queue in front of `POST /v1/commands`, on virtual time, with a model of the node behind it.
import t from 'tap'
import { isEarlyRefusal } from '../../src/core/errors.ts'
import { createCommandIntake } from '../../src/server/routes/command-intake.ts'
import { createVirtualTime } from '../../src/testing/simulator/world/virtual-time.ts'

const count = 100

/** The node works on one list at a time, for `listMs`. */
function createNode({ listMs = 20, utilization = 1 } = {}) {
  const time = createVirtualTime()
  let stalledMs = 0
  let busyUntilMs = 0
  const now = (): number => time.now() + stalledMs
  const soon = (action: () => void) => time.after(1, action)
  const intake = createCommandIntake({ now, after: time.after, soon, utilization: () => utilization })
  const turns: { atMs: number; waitedMs: number; isRefused: boolean }[] = []
  function send({
    timeoutMs = 10_000,
    signal = new AbortController().signal,
    hangs = false,
    onEnd = () => {},
  } = {}) {
    intake.enter({
      count,
      timeoutMs,
      signal,
      start(waitedMs, refusal, onAnswer) {
        turns.push({ atMs: now(), waitedMs, isRefused: isEarlyRefusal(refusal) })
        const end = (): void => {
          for (let index = 0; index < count; index += 1) onAnswer()
          time.after(1, onEnd)
        }
        if (refusal !== undefined) return end()
        if (hangs) return
        busyUntilMs = Math.max(busyUntilMs, time.now()) + listMs
        time.after(busyUntilMs - time.now(), end)
      },
    })
  }
  function burst(lists: number, options = {}): void {
    for (let index = 0; index < lists; index += 1) send(options)
  }
  const loop = (): void => void (now() < 30_000 && send({ onEnd: loop }))
  return {
    intake,
    turns,
    send,
    burst,
    after: time.after,
    closedLoop: (clients: number) => burst(clients, { onEnd: loop }),
    stall: (ms: number) => (stalledMs += ms),
    run: () => time.run(() => false),
    refused: () => turns.filter(({ isRefused }) => isRefused),
  }
}

t.test(
  'at twice the capacity, the excess is refused before it starts, and the wait becomes short',
  async t => {
    const node = createNode()
    for (let atMs = 0; atMs < 40_000; atMs += 10) node.after(atMs, node.send)
    await node.run()
    t.equal(node.turns.length, 4000, 'every list has one turn')
    for (const fromMs of [0, 10_000, 20_000, 30_000]) {
      const { length } = node.turns.filter(
        ({ atMs, isRefused }) => !isRefused && atMs >= fromMs && atMs < fromMs + 10_000,
      )
      t.ok(
        length >= 490 && length <= 515,
        `${length} lists start from ${fromMs} ms, and the node can take 500`,
      )
    }
    t.ok(node.turns.every(({ atMs, waitedMs }) => waitedMs < (atMs < 20_000 ? 9100 : 1100)))
    const together = Map.groupBy(node.refused(), ({ atMs }) => atMs)
    t.ok(
      together.values().every(({ length }) => length <= 41),
      'refusals do not block the event loop',
    )

    node.turns.length = 0
    node.burst(440)
    await node.run()
    t.strictSame(node.refused(), [], 'afterwards, a burst may use its timeout again')
  },
)

t.test('a closed loop is not refused, even on a slow machine or after a stall', async t => {
  for (const [clients, listMs, stallMs] of [
    [400, 20, 0],
    [40, 200, 0],
    [100, 20, 6000],
    [10, 20, 20_000],
  ]) {
    const node = createNode({ listMs })
    node.closedLoop(clients)
    node.after(5000, () => node.stall(stallMs))
    await node.run()
    t.strictSame(node.refused(), [], `${clients} clients, ${listMs} ms per list, a stall of ${stallMs} ms`)
  }
})

t.test('a long stall fails only the lists whose time it has used up', async t => {
  const node = createNode()
  node.closedLoop(200)
  node.after(5000, () => node.stall(11_000))
  await node.run()
  t.not(node.refused().length, 0)
  t.ok(node.turns.every(({ waitedMs, isRefused }) => isRefused === waitedMs > 10_000))
})

t.test('commands that hang do not block others, least of all on an idle node', async t => {
  for (const [utilization, timeoutMs, waitMsMax] of [
    [1, 10_000, 300],
    [1, 200, 150],
    [0.1, 10_000, 200],
  ]) {
    const node = createNode({ utilization })
    node.burst(11, { hangs: true })
    node.send({ timeoutMs })
    await node.run()
    const { isRefused, waitedMs } = node.turns[11]
    t.ok(!isRefused && waitedMs < waitMsMax, `it waited for ${waitedMs} ms`)
  }
})

t.test('an impatient or disconnected caller loses only its own list', async t => {
  const node = createNode()
  node.burst(200)
  node.send({ timeoutMs: 500 })
  node.send({ signal: AbortSignal.abort() })
  await node.run()
  t.equal(node.refused().length, 2)
})

t.test('new connections go first, but cannot starve the lists', async t => {
  for (const [acceptingMs, startMs] of [
    [200, 200],
    [2000, 500],
  ]) {
    const node = createNode()
    node.burst(12)
    for (let atMs = 0.5; atMs < acceptingMs; atMs += 1) node.after(atMs, node.intake.noteConnection)
    await node.run()
    t.ok(Math.abs(node.turns[11].atMs - startMs) <= 2, `it started at ${node.turns[11].atMs} ms`)
  }
})

t.test('a stop starts the waiting lists', async t => {
  const node = createNode()
  node.burst(30)
  node.intake.flush()
  t.same([node.turns.length, node.refused()], [30, []])
})

t.test('at most 200,000 commands wait', async t => {
  const node = createNode()
  node.burst(11 + 2000 + 3)
  t.equal(node.refused().length, 3)
})
