// Persists the latest reasons for refused commands in the node's settings, so that they survive a restart. Changes are
// written every few seconds.
import type { Clock } from '../core/clock.ts'
import type { Log } from '../core/log.ts'
import type { LocalStore } from '../store/store.ts'
import { throttledLog } from '../time/throttled-log.ts'
import { repeat } from '../time/waiting.ts'
import type { AggregateHost } from './aggregate-host.ts'

const setting = 'refusals'
const writeMs = 5000

export function persistRefusals(init: {
  readonly store: Pick<LocalStore, 'settings' | 'write'>
  readonly refusals: AggregateHost['refusals']
  readonly clock: Clock
  readonly log: Log
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}): void {
  const { store, refusals, clock, log, closed } = init
  const before = store.settings().get(setting)
  if (before !== undefined) refusals.recall(before)

  function write(): void {
    const text = refusals.serialize()
    if (text === null) return
    store.write({ partitions: [], snapshots: [], settings: { [setting]: text } }).catch((error: unknown) => {
      // A failed store stops the node anyway, and an overloaded one accepts the next write.
      const message = `the list of recently refused commands could not be saved: ${String(error)}`
      throttledLog(log, clock, message).warn({}, message)
    })
  }

  const stop = repeat(clock, writeMs, write)
  closed.addEventListener(
    'abort',
    () => {
      stop()
      write()
    },
    { once: true },
  )
}
