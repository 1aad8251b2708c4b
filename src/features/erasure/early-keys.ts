// Releases up to 0.12.0 wrote events without `rest`, which an erasure removes whole, and their queries recorded no keys. A key from
// before level 13 is therefore *early*, and `forget` must read its events. Later keys have a mark, and need no such scan.
import type { AggregateBindings } from '../../aggregates/aggregate-code.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { type Forgotten, forgottenEventType, isSystemType } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { lacksRest } from '../../core/events/personal-fields.ts'
import { counted } from '../../core/text/counted.ts'
import type { EarlyEvent } from '../../readers/query/host/find-erased-data.ts'
import type { SubjectKey } from '../../store/key-store.ts'

/** The base64url of 16 bytes never ends with it, and ids are only compared. */
const mark = '_'

export const withMark = (key: SubjectKey): SubjectKey => ({ ...key, id: key.id.slice(0, -1) + mark })

export const isEarly = ({ id, aggregate }: SubjectKey): boolean =>
  !id.endsWith(mark) && !isSystemType(aggregate.type)

export interface EarlyKeysNeeds {
  readonly clock: Clock
  readonly aggregates: Pick<AggregateBindings, 'get'>
  readonly loadEvents: NodeApi['loadEvents']
}

export interface Deadline {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** Returns the events under these keys that have or had personal data. Throws like `loadEvents`. */
export async function readEarlyEvents(
  { clock, loadEvents }: EarlyKeysNeeds,
  keys: readonly SubjectKey[],
  { timeoutMs, signal }: Deadline,
): Promise<readonly EarlyEvent[]> {
  const deadline = clock.now() + timeoutMs
  const found: EarlyEvent[] = []
  for (const { id: key, aggregate } of keys) {
    for (let fromSequence = 1; ;) {
      const leftMs = Math.max(1, Math.ceil(deadline - clock.now()))
      const options = { fromSequence, timeoutMs: leftMs, ...(signal && { signal }) }
      const page = await loadEvents(aggregate.type, aggregate.id, options)
      const last = page.at(-1)
      if (last === undefined) break
      for (const event of page) {
        if (event.key !== key || event.personal?.length === 0) continue
        const hasVanished = event.type === forgottenEventType
        const type = hasVanished ? (event.data as Forgotten).type : event.type
        if (type !== null)
          found.push({ key, aggregateType: aggregate.type, type, lacksRest: hasVanished || lacksRest(event) })
      }
      fromSequence = last.sequence + 1
    }
  }
  return found
}

/** Throws if a replay would silently skip events after the erasure, which could free a booked seat. */
export async function requireForgotten(
  needs: EarlyKeysNeeds,
  keys: readonly SubjectKey[],
  deadline: Deadline,
): Promise<void> {
  const doubtful = keys.filter(key => {
    const definition = needs.aggregates.get(key.aggregate.type)?.definition
    return isEarly(key) && definition !== undefined && definition.forgotten === undefined
  })
  const older = (await readEarlyEvents(needs, doubtful, deadline)).filter(event => event.lacksRest)
  const affected = doubtful.find(({ id }) => id === older[0]?.key)
  if (affected === undefined) return
  const types = [...new Set(older.map(({ aggregateType }) => aggregateType))].join(', ')
  throw new GlynError(
    'INVALID_ARGUMENT',
    `nothing was erased: the subject has ${counted(older.length, 'older event')} without \`personal\`, for example in ${aggregateName(affected.aggregate)}. Such events vanish whole, so add \`forgotten(state, eventType)\` to ${types}, which returns the state after one of them`,
    { details: { olderEvents: older.length } },
  )
}
