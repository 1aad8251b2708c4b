// One call of a handler on this thread: its signal, its deadline, and that nothing of it stays.
import { AsyncResource } from 'node:async_hooks'
import t from 'tap'
import type { Metadata } from '../../../src/core/aggregate/command.ts'
import type { EventEnvelope } from '../../../src/core/events/event.ts'
import { normalizeHandler } from '../../../src/readers/handler/define-handler.ts'
import { runHandler } from '../../../src/readers/handler/run-handler.ts'
import { withCause } from '../../../src/readers/reactions/cause.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { countRetained } from '../../support/count-retained.ts'

const call = { event: { id: 'e-1', metadata: {} } as EventEnvelope, idempotencyKey: 'mail:e-1', attempt: 1 }

t.test('the signal is aborted when the time is up, and when the leadership is over', async t => {
  const clock = createManualClock()
  const signals: AbortSignal[] = []
  const handler = normalizeHandler({
    name: 'mail',
    timeoutMs: 100,
    handle: (_event: unknown, { signal }: { readonly signal: AbortSignal }) => {
      signals.push(signal)
      return new Promise<void>(() => undefined)
    },
  })
  const late = runHandler(handler, call, { signal: new AbortController().signal, clock })
  late.catch(() => undefined)
  await clock.advance(100)
  await t.rejects(late, { code: 'TIMEOUT' })
  const over = new AbortController()
  const left = runHandler(handler, call, { signal: over.signal, clock })
  over.abort(new Error('the leadership is over'))
  await t.rejects(left, { message: 'the leadership is over' })
  t.strictSame(
    signals.map(({ aborted }) => aborted),
    [true, true],
  )
})

t.test('a timeout has no stack frames, and later errors keep theirs', async t => {
  const clock = createManualClock()
  const handler = normalizeHandler({
    name: 'mail',
    timeoutMs: 100,
    handle: () => new Promise<void>(() => {}),
  })
  const late = runHandler(handler, call, { signal: new AbortController().signal, clock }).catch(
    error => error,
  )
  await clock.advance(100)
  t.equal((await late).stack, 'GlynError: handler mail did not finish within 100 ms')
  t.match(new Error('later').stack, /\n +at /)
})

t.test(
  'a call leaves nothing behind while the leadership goes on, also when its handler listens',
  async t => {
    const over = new AbortController()
    const held = await countRetained(50, async () => {
      let given: object = {}
      const handler = normalizeHandler({
        name: 'mail',
        handle(_event: unknown, { signal }: { readonly signal: AbortSignal }) {
          given = signal
          signal.addEventListener('abort', () => undefined)
        },
      })
      await runHandler(handler, call, { signal: over.signal, clock: createManualClock() })
      return given
    })
    t.equal(held, 0)
    over.abort()
  },
)

t.test('what a handler has started and left running is not caused by its event any more', async t => {
  const clock = createManualClock()
  const seen: unknown[] = []
  const look = (): void => void seen.push(withCause<Metadata>({}, 'account')['glyn.causationId'])
  let later: (() => void) | undefined
  const handler = normalizeHandler({
    name: 'mail',
    async handle() {
      later ??= AsyncResource.bind(look)
      await Promise.resolve()
      look()
      later()
    },
  })
  const { signal } = new AbortController()
  const sent: string[] = []
  await runHandler(handler, call, { signal, clock, onSent: type => void sent.push(type) })
  later?.()
  t.strictSame(sent, ['account', 'account'], 'who sends commands is known, and to which type of aggregates')
  await runHandler(handler, { ...call, event: { ...call.event, id: 'e-2' } }, { signal, clock })
  t.strictSame(seen, ['e-1', 'e-1', undefined, 'e-2', undefined])
})
