// The gate before a shared store: whoever gives a call up is told so, whatever the store does.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { createStoreGate } from '../../../src/features/shared-store/store-gate.ts'
import { systemClock } from '../../../src/platform/system-clock.ts'
import { createMemorySharedStore } from '../../../src/store/memory/memory-shared-store.ts'
import type { AppendOptions } from '../../../src/store/shared-store.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

async function hanging() {
  const inner = createMemorySharedStore()
  const given: AppendOptions[] = []
  const store = {
    ...inner,
    append: (_: unknown, options: AppendOptions = {}) => {
      given.push(options)
      return new Promise<never>(() => {})
    },
  }
  const gate = createStoreGate({ store, clock: systemClock })
  await gate.connect(
    { scope: 'test', partitions: 1 },
    { signal: new AbortController().signal, onProgress: () => {}, check: () => {} },
  )
  return { gate, given }
}

t.test('an append whose caller gives up rejects with the reason, and the store is told', async t => {
  const { gate, given } = await hanging()
  const caller = new AbortController()
  const waiting = gate.store.append([], { isAtomic: true, signal: caller.signal })
  const reason = new Error('enough')
  caller.abort(reason)
  await t.rejects(waiting, reason)
  t.match(given, [{ isAtomic: true, signal: { aborted: true } }])
  t.equal(given[0]?.signal?.reason, reason)
  t.equal(gate.problem(), null, 'that says nothing about the store')
})

t.test('a signal that is aborted already ends the call before it begins', async t => {
  const { gate, given } = await hanging()
  const reason = new Error('never mind')
  await t.rejects(gate.store.append([], { signal: AbortSignal.abort(reason) }), reason)
  t.equal(given.length, 0)
})

t.test('a store that answers reads, and takes nothing, is a problem until it takes something', async t => {
  const facts = { isTaking: true }
  const take = async <Result>(result: Result): Promise<Result> => {
    if (facts.isTaking) return result
    throw new GlynError('UNAVAILABLE', 'no commit ends')
  }
  const inner = createMemorySharedStore()
  const clock = createManualClock()
  const store = { ...inner, append: () => take([]), heads: () => take(new Map()) }
  const gate = createStoreGate({ store, clock })
  await gate.connect(
    { scope: 'test', partitions: 1 },
    { signal: new AbortController().signal, onProgress: () => {}, check: () => {} },
  )
  facts.isTaking = false
  await t.rejects(gate.store.append([]))
  await clock.advance(3000)
  await gate.store.sequences([])
  t.match(gate.problem(), /^the store cannot be used: no commit ends/)
  facts.isTaking = true
  await gate.store.heads()
  t.equal(gate.problem(), null, 'it is asked for its heads each second')
})
