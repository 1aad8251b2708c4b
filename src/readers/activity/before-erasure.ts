// A result is encrypted with the key of its event, so an erasure would lose the commands that it has not sent yet. `forget`
// therefore sends them first. It does not wait for the activity, which may be paused, or may be the caller of `forget`.

import type { AggregateKey } from '../../core/aggregate/command.ts'
import { fullMessage, GlynError } from '../../core/errors.ts'
import { parseEventId } from '../../core/events/record.ts'
import { sendTimeoutMs } from '../process/process-sends.ts'
import type { ErasedKey } from '../reactions/reaction.ts'
import { readsType } from '../reader.ts'
import { type ActivityState, instanceOfAggregate } from './activity-steps.ts'
import { type ActivityInit, sendContextOf } from './perform-activity.ts'
import { sendResult } from './send-result.ts'
import { whyListed } from './why-kept.ts'

/** The number of aggregates whose results are looked up at once. */
const lookupsMax = 64

/** Resolves when no recorded command depends on these keys. Otherwise it throws UNAVAILABLE. */
export async function sendBeforeErasure(
  init: ActivityInit,
  keys: readonly ErasedKey[],
  signal: AbortSignal,
): Promise<void> {
  const { environment } = init
  const { name, formerly, filter } = init.settings()
  const options = { timeoutMs: sendTimeoutMs, signal }
  const read = keys.filter(({ aggregate }) => readsType(filter, aggregate))
  if (read.length === 0) return
  const ids = new Set(read.map(({ id }) => id))
  const instances = new Map(
    read.map(({ aggregate }) => instanceOfAggregate(formerly, aggregate)).map(one => [one.id, one]),
  )

  async function sendUnsent(instance: AggregateKey): Promise<void> {
    const { unsent = {} } = (await environment.readState(instance, options)) as ActivityState
    for (const [event, commandId] of Object.entries(unsent)) {
      const locator = parseEventId(event)
      const [row] = locator === null ? [] : await environment.readEvent(locator, options)
      // An aggregate may have events of several subjects.
      if (row?.key === undefined || !ids.has(row.key)) continue
      const context = sendContextOf(init, row, { signal })
      const step = await context.steps.find(commandId)
      // A result with a derived key outlives this erasure until it is sent.
      if (step !== undefined && step.key === row.key) await sendResult(context, step)
    }
  }

  try {
    const all = [...instances.values()]
    for (let at = 0; at < all.length; at += lookupsMax)
      await Promise.all(all.slice(at, at + lookupsMax).map(sendUnsent))
    const listed = await whyListed(environment, all, { name, formerly, keys: ids, signal })
    if (listed !== undefined) throw new Error(listed)
  } catch (cause) {
    const text = `nothing was erased, because activity ${name} might lose a command that it has recorded for the subject: ${fullMessage(cause)}`
    throw new GlynError('UNAVAILABLE', text)
  }
}
