// The notice of an erasure names only a key of its own cluster. An export that continues an earlier one lacks the events
// that this key encrypted, so it names the first of them in the notice. An import finds its own key through that event.
import { type Forgotten, forgottenEventType } from '../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../core/events/event.ts'

export type EventReference = Pick<EventEnvelope, 'sequence' | 'commandId'>

export interface ExportedEvent extends EventEnvelope {
  /** The first event that this notice's key encrypted, or null if none is left. Releases before 0.12.0 omit it. */
  readonly firstErased?: EventReference | null
}

/** Reads the events of the aggregate that an event belongs to. */
export type LoadEvents = (
  event: EventEnvelope,
  range: { readonly fromSequence: number; readonly limit: number },
) => Promise<readonly EventEnvelope[]>

const pageEvents = 500

/** Returns the data of a notice, whose `type` is null, or of an erased event. */
export const forgottenIn = ({ type, data }: EventEnvelope): Forgotten | undefined =>
  type === forgottenEventType && typeof (data as Forgotten | null)?.key === 'string'
    ? (data as Forgotten)
    : undefined

export const isNotice = (event: EventEnvelope): boolean => forgottenIn(event)?.type === null

/** Returns the first of the aggregate's events before `notice` that passes the test. */
export async function findBefore(
  load: LoadEvents,
  notice: EventEnvelope,
  test: (event: EventEnvelope) => boolean,
): Promise<EventEnvelope | undefined> {
  for (let fromSequence = 1; fromSequence < notice.sequence; ) {
    const page = await load(notice, { fromSequence, limit: pageEvents })
    const found = page.find(event => event.sequence < notice.sequence && test(event))
    if (found !== undefined) return found
    fromSequence = (page.at(-1)?.sequence ?? notice.sequence) + 1
  }
  return undefined
}

export async function withFirstErased(load: LoadEvents, notice: EventEnvelope): Promise<ExportedEvent> {
  const key = forgottenIn(notice)?.key
  const first = await findBefore(load, notice, event => forgottenIn(event)?.key === key)
  return {
    ...notice,
    firstErased: first === undefined ? null : { sequence: first.sequence, commandId: first.commandId },
  }
}
