// Draws workflows from a seed, and runs each twice: on a plain model of `flow` in memory, and on a node that is killed and
// restarted at random. In each round, a run gets one stimulus, and then the deadlines of that round pass.
import { setImmediate as drain } from 'node:timers/promises'
import t from 'tap'
import { FlowError, PermanentError } from '../../../src/index.ts'
import { createDice, type Dice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { aggregates, callsOf, order, workflow } from './shop.ts'

const runsPerSeed = 30
const roundMs = 40_000
/** The stimuli and the restart of a round are over by then. */
const quietFromMs = 20_000
const eventTypes = ['Paid', 'Shipped']

function drawProgram(dice: Dice, depth = 3) {
  const leaves = ['step', 'step', 'wait', 'sleep']
  const nested = ['sequence', 'loop', 'all', 'race', 'any', 'catch', 'catch']
  const kind = dice.pick(depth === 0 || (depth < 3 && dice.chance(0.3)) ? leaves : nested)
  if (!leaves.includes(kind))
    return { kind, parts: [drawProgram(dice, depth - 1), drawProgram(dice, depth - 1)] }
  return { kind, rounds: dice.integer(1, 3), types: dice.pick([eventTypes, ...eventTypes.map(one => [one])]) }
}

/** The function of each run. It sends everything that it has seen, in order, to another aggregate. */
async function interpret(program, flow, { roundNow, startMs, work }) {
  const seen: string[] = []
  let asked = 0

  /** No two waits of a run have the same deadline. */
  const deadline = (rounds, number) =>
    new Date(startMs + (roundNow() + rounds) * roundMs + quietFromMs + number * 200)

  function ask({ kind, rounds, types }, number) {
    if (kind === 'step') return flow.step('work', () => work(number), { limit: 'wide', timeoutMs: 1e9 })
    if (kind === 'sleep') return flow.sleep('pause', deadline(rounds, number))
    return flow.waitFor(types, { timeout: deadline(rounds, number) }).then(event => event?.data.text)
  }

  async function run(node) {
    const [first, second] = node.parts ?? []
    switch (node.kind) {
      case 'sequence':
        return [await run(first), await run(second)]
      case 'loop':
        return [await run(first), await run(first)]
      case 'all':
      case 'race':
        return await Promise[node.kind]([run(first), run(second)])
      case 'any':
        return await Promise.any([run(first), run(second)]).catch(({ errors }) => Promise.reject(errors[0]))
      case 'catch':
        return await run(first).catch(({ code }) => seen.push(`caught ${code}`) && run(second))
      default: {
        const number = ++asked
        const answer = (await ask(node, number)) ?? 'time is up'
        seen.push(`${node.kind} ${number} in round ${roundNow()}: ${answer}`)
        return answer
      }
    }
  }

  try {
    return await run(program)
  } finally {
    await flow.send(order, `report-${flow.id}`, { type: 'Reported', data: { seen: [...seen] } })
  }
}

/** Runs the program on the model, and draws its stimuli. Returns those, and what a real run must do with them. */
async function runModel(id: string, dice: Dice) {
  const program = drawProgram(dice)
  const calls = new Map()
  const waits = new Set()
  const [inbox, heldBack, rounds, begun, reports] = [[], [], [], [], []]
  let end: object | undefined

  function ask(keep) {
    const waiter = Promise.withResolvers()
    keep(waiter)
    return waiter.promise
  }
  const waitFor = (types, { timeout }) => ask(waiter => waits.add({ ...waiter, types, dueMs: +timeout }))
  const flow = {
    id,
    step: (_, call) => ask(waiter => calls.set(call(), waiter)),
    send: (_, __, { data }) => ask(waiter => reports.push(data) && calls.set('report', waiter)),
    waitFor,
    sleep: (_, timeout) => waitFor([], { timeout }),
  }
  const isOver = () => end !== undefined && calls.size === 0
  const cancelAt = () => inbox.findIndex(({ type }) => type === 'Cancelled')

  /** A failure waits until no call is unfinished. */
  async function answer(waiter, { value, code }) {
    waits.delete(waiter)
    if (code === undefined) waiter.resolve(value)
    else heldBack.push(() => waiter.reject(new FlowError({ code, message: '', isOutcomeUnknown: false })))
    await drain()
    if (calls.size > 0 || heldBack.length === 0) return
    for (const reject of heldBack.splice(0)) reject()
    await drain()
  }

  function finish(call, outcome) {
    const waiter = calls.get(call)
    calls.delete(call)
    return answer(waiter, outcome)
  }

  /** Each wait takes its oldest event, unless a cancellation was stored before that. */
  function takeEvents() {
    const taken = [...waits].flatMap(wait => {
      const at = inbox.findIndex(({ type }) => type === 'Cancelled' || wait.types.includes(type))
      return at < 0 || at === cancelAt() ? [] : { wait, event: inbox.splice(at, 1)[0] }
    })
    return taken.sort((a, b) => a.event.round - b.event.round)
  }

  async function settle() {
    while (!isOver()) {
      const taken = takeEvents()
      if (taken.length > 0) for (const { wait, event } of taken) await answer(wait, { value: event })
      else if (calls.has('report')) await finish('report', {})
      else if (cancelAt() < 0 || calls.size > 0) return
      else {
        inbox.splice(cancelAt(), 1)
        for (const wait of [...waits]) await answer(wait, { code: 'cancelled' })
      }
    }
  }

  async function stimulate(round) {
    if (calls.size > 0 && dice.chance(0.6)) {
      const step = dice.pick([...calls.keys()])
      const outcome = dice.chance(0.25) ? { code: 'permanent' } : { value: `result ${step}` }
      await finish(step, outcome)
      return { step, outcome }
    }
    const type = dice.chance(0.2) ? 'Cancelled' : dice.pick(eventTypes)
    const event = { type, round, data: { text: `${type} of round ${round}` } }
    inbox.push(event)
    return { event }
  }

  const work = number => begun.push(number) && number
  interpret(program, flow, { roundNow: () => rounds.length, startMs: 0, work }).then(
    result => (end = { status: 'finished', result }),
    ({ code }) => (end = { status: 'failed', code }),
  )
  for (let round = 0; !isOver(); round += 1) {
    const stimulus = round === 0 ? { event: { type: 'Placed', data: { program } } } : await stimulate(round)
    await settle()
    const due = [...waits].filter(({ dueMs }) => dueMs < (round + 1) * roundMs)
    for (const wait of due.sort((a, b) => a.dueMs - b.dueMs)) {
      if (!waits.has(wait) || cancelAt() >= 0 || isOver()) continue
      await answer(wait, {})
      await settle()
    }
    rounds.push(stimulus)
  }
  return { id, rounds, expected: { end, begun: begun.toSorted(), reports, repeated: [] } }
}

for (const seed of [1, 2])
  t.test(`${runsPerSeed} runs of seed ${seed} do what the model does`, async t => {
    const dice = createDice(seed)
    const models = []
    for (let at = 0; at < runsPerSeed; at += 1) models.push(await runModel(`o${at}`, dice.apart(`run ${at}`)))
    const ends = new Set(models.map(({ expected: { end } }) => end.code ?? end.status))
    t.strictSame(ends, new Set(['finished', 'permanent', 'cancelled']))

    await onVirtualTime(t, async world => {
      const startMs = world.clock.wallTime() + roundMs
      const advanceTo = round => world.advance(startMs + round * roundMs - world.clock.wallTime())
      const runs = new Map(models.map(model => [model.id, { ...model, steps: new Map(), repeated: [] }]))
      let round = 0
      let restarts = 0

      const process = workflow(
        ({ data }, flow) =>
          interpret(data.program, flow, {
            roundNow: () => Math.floor((Date.now() - startMs) / roundMs),
            startMs,
            async work(number) {
              const { steps, repeated } = runs.get(flow.id)
              const step = steps.getOrInsertComputed(number, () => Promise.withResolvers())
              if (step.finishedIn < round) repeated.push(number)
              const restartsBefore = restarts
              const { value, code } = await step.promise
              // The code of a killed node must not continue.
              if (restarts > restartsBefore) await new Promise(() => {})
              if (code !== undefined) throw new PermanentError('refused')
              return value
            },
          }),
        { cancelOn: ['Cancelled'], limits: { wide: { concurrency: 1000 } } },
      )
      const options = { aggregates, partitions: 2, processes: [process] }
      let node = await world.start('a', options)

      async function stimulate({ id, rounds, steps }) {
        const { event, step, outcome } = rounds[round] ?? {}
        if (event !== undefined) await callsOf(node).emit(event.type, id, event.data)
        if (step === undefined) return
        if (!steps.has(step)) throw new Error(`run ${id} has not called step ${step} by round ${round}`)
        Object.assign(steps.get(step), { finishedIn: round }).resolve(outcome)
      }

      for (; models.some(({ rounds }) => round < rounds.length); round += 1) {
        await advanceTo(round)
        await Promise.all(runs.values().map(stimulate))
        if (dice.chance(0.5)) continue
        await world.advance(dice.integer(0, 10))
        if (dice.chance(0.7)) world.kill('a')
        else await world.stop('a')
        restarts += 1
        node = await world.start('a', options)
      }
      await advanceTo(round)

      for (const { id, expected, steps, repeated } of runs.values()) {
        const { error, ...end } = await callsOf(node).stateOf(id)
        const reports = (await node.loadEvents('order', `report-${id}`)).map(({ data }) => data)
        const begun = [...steps.keys()].toSorted()
        t.strictSame(
          { end: { ...end, ...(error && { code: error.code }) }, begun, reports, repeated },
          expected,
          id,
        )
      }
    })
  })
