// Handlers on a whole node receive events in order and at least once, fail independently, and resume from their checkpoints.
// handler-files.system.ts covers handlers that run in threads.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { deploy } from '../reactions/counter-node.ts'
import { add, reactionOf } from '../reactions/on-a-node.ts'

type Settings = Omit<Parameters<typeof defineHandler>[0], 'handle'>

/** A handler that records its calls, and throws whenever `fails` returns true. */
function recording(settings: Settings, fails = (_sequence: number, _attempt: number): boolean => false) {
  const calls: string[] = []
  const keys: string[] = []
  const handler = defineHandler({
    ...settings,
    handle({ id, sequence }, { attempt, idempotencyKey }) {
      calls.push(`${id} ${attempt}`)
      keys.push(idempotencyKey)
      if (fails(sequence, attempt)) throw new Error('the printer is offline')
    },
  })
  return { handler, calls, keys }
}

t.test('a failing handler follows its onError policy, and blocks neither commands nor other handlers', t =>
  onVirtualTime(t, async world => {
    const plain = recording({ name: 'plain' })
    const retries = recording({ name: 'retries' }, (sequence, attempt) => sequence === 1 && attempt < 3)
    const skips = recording({ name: 'skips', onError: 'skip' }, sequence => sequence === 1)
    const stops = recording({ name: 'stops', onError: 'stop' }, () => true)
    const hangs = defineHandler({ name: 'hangs', timeoutMs: 200, handle: () => new Promise<void>(() => {}) })
    const handlers = [hangs, ...[plain, retries, skips, stops].map(({ handler }) => handler)]
    const node = await deploy(world, { handlers })
    for (let count = 0; count < 2; count += 1) t.match(await add(node, 'a'), { type: 'accepted' })
    await world.advance(30_000)

    const attempts = (count: number): string[] =>
      Array.from({ length: count }, (_, index) => `counter/a/1 ${index + 1}`)
    t.strictSame(plain.calls, [...attempts(1), 'counter/a/2 1'])
    t.strictSame(plain.keys, ['plain:counter/a/1', 'plain:counter/a/2'])
    t.strictSame(retries.calls, [...attempts(3), 'counter/a/2 1'])
    t.strictSame(skips.calls, [...attempts(5), 'counter/a/2 1'])
    t.strictSame(stops.calls, attempts(1))
    t.match(await reactionOf(node, 'plain'), { kind: 'handler', state: 'running', lag: 0, lastError: null })
    t.match(await reactionOf(node, 'hangs'), { state: 'retrying', lastError: { message: /within 200 ms/ } })
    const stopped = await reactionOf(node, 'stops')
    t.match(stopped, { state: 'stopped', lastError: { message: 'the printer is offline' } })
    t.ok((stopped?.lagSeconds ?? 0) >= 25, 'the lag of a stopped handler grows')
    t.match((await node.status()).problems.join('\n'), /handler stops is stopped/)
  }),
)

t.test('a handler resumes from its checkpoint, and a new one starts from now or from the beginning', t =>
  onVirtualTime(t, async world => {
    const ids = ['a', 'b', 'c', 'd']
    const callsFor = (...sequences: number[]): string[] =>
      ids.flatMap(id => sequences.map(sequence => `counter/${id}/${sequence} 1`))
    async function run(...recorders: ReturnType<typeof recording>[]): Promise<void> {
      const node = await deploy(world, { handlers: recorders.map(({ handler }) => handler) })
      for (const id of ids) await add(node, id)
      await world.until(
        async () =>
          (await node.status()).reactions.every(({ state, lag }) => state === 'running' && lag === 0),
        'all handlers have caught up',
      )
    }
    const resumed = recording({ name: 'resumed' })
    const version1 = recording({ name: 'versioned' })
    await run(resumed, version1)

    const version2 = recording({ name: 'versioned', version: 2, startFrom: 'beginning' })
    const fromNow = recording({ name: 'new' })
    const fromBeginning = recording({
      name: 'old',
      startFrom: 'beginning',
      filter: { aggregateTypes: ['counter'] },
    })
    const filtered = recording({ name: 'other', startFrom: 'beginning', filter: { eventTypes: ['Other'] } })
    await run(resumed, version2, fromNow, fromBeginning, filtered)

    t.strictSame(resumed.calls.toSorted(), callsFor(1, 2), 'a graceful stop saves the checkpoint')
    t.strictSame(fromNow.calls.toSorted(), callsFor(2))
    t.strictSame(fromBeginning.calls.toSorted(), callsFor(1, 2))
    t.strictSame(filtered.calls, [])
    t.strictSame(version1.calls.toSorted(), callsFor(1))
    t.strictSame(version2.calls.toSorted(), callsFor(1, 2), 'a new version starts again')
    t.equal(new Set([...version1.keys, ...version2.keys]).size, 8, 'both versions have the same keys')
  }),
)

t.test('a function is a handler, and handler names must be valid and unique', t =>
  onVirtualTime(t, async world => {
    const sent: string[] = []
    const mail = ({ id }: { readonly id: string }): void => void sent.push(id)
    await t.rejects(deploy(world, { handlers: [mail, { name: 'mail', handle: mail }] }), {
      code: 'INVALID_ARGUMENT',
      message: /handler mail is also defined by a definition given in code/,
    })
    await t.rejects(deploy(world, { handlers: [{ name: 'X', handle: mail }] }), { message: /name is "X"/ })
    await add(await deploy(world, { handlers: [mail] }), 'a')
    await world.advance(1000)
    t.strictSame(sent, ['counter/a/1'])
  }),
)
