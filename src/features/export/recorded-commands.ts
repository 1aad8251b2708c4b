import { checkAggregateKey, checkName } from '../../core/aggregate/names.ts'
import { messageOf } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import { eventIdOf, isBefore, type PartPosition, parseEventId, partIn } from '../../core/events/record.ts'

/** `errorAt` creates the error for the event at an index. */
export function toRecordedCommands(
  events: readonly EventEnvelope[],
  isUpcast: boolean,
  errorAt: (index: number, why: string) => Error,
): EventEnvelope[][] {
  const commands: EventEnvelope[][] = []
  let last: EventEnvelope | undefined
  for (const [index, event] of events.entries()) {
    try {
      checkEvent(event)
    } catch (cause) {
      throw errorAt(index, messageOf(cause))
    }
    if (last !== undefined && isSameEntry(last, event)) {
      const why = whyNotNext(last, event, isUpcast)
      if (why !== null) throw errorAt(index, why)
      commands.at(-1)?.push(event)
    } else commands.push([event])
    last = event
  }
  return commands
}

const isSameEntry = (a: EventEnvelope, b: EventEnvelope): boolean =>
  a.position.partition === b.position.partition && a.position.index === b.position.index

/**
 * Returns why an event cannot follow `last` in its command, or null. An upcast may have split or dropped a stored
 * event.
 */
function whyNotNext(last: EventEnvelope, event: EventEnvelope, isUpcast: boolean): string | null {
  const isSameAggregate =
    last.aggregate.type === event.aggregate.type && last.aggregate.id === event.aggregate.id
  if (!isSameAggregate || last.commandId !== event.commandId)
    return 'it has the same position as the event before it, but a different aggregate or command'
  const isNext = isUpcast
    ? isBefore(partPositionOf(last), partPositionOf(event))
    : event.sequence === last.sequence + 1
  if (!isNext) return `its sequence is ${event.sequence} after ${last.sequence} of the same command`
  return null
}

const partPositionOf = ({ id, sequence }: EventEnvelope): PartPosition => parseEventId(id) ?? { sequence }

function checkEvent(event: EventEnvelope): void {
  if (typeof event !== 'object' || event === null) throw new Error('it is not an event')
  const { id, aggregate, sequence, position, type, version, metadata, commandId, time } = event
  if (typeof aggregate !== 'object' || aggregate === null) throw new Error('it has no aggregate')
  checkAggregateKey(aggregate)
  if (typeof type !== 'string' || type === '')
    throw new Error(`type is ${JSON.stringify(type)}; allowed: a string`)
  checkName('commandId', commandId)
  for (const [field, value] of Object.entries({
    sequence,
    version,
    index: position?.index,
    partition: position?.partition,
  }))
    if (!Number.isSafeInteger(value) || (value as number) < 1)
      throw new Error(`${field} is ${JSON.stringify(value)}; allowed: a positive whole number`)
  const { part } = parseEventId(String(id)) ?? {}
  const identity = { aggregateType: aggregate.type, aggregateId: aggregate.id, sequence, ...partIn({ part }) }
  if (id !== eventIdOf(identity))
    throw new Error(
      `id is ${JSON.stringify(id)}; allowed: the id that is derived from its aggregate and sequence`,
    )
  if (typeof time !== 'string' || !isIsoTime(time))
    throw new Error(`time is ${JSON.stringify(time)}; allowed: ISO 8601 in UTC`)
  const texts =
    typeof metadata === 'object' && metadata !== null && !Array.isArray(metadata)
      ? Object.values(metadata)
      : [0]
  if (texts.some(text => typeof text !== 'string'))
    throw new Error('metadata is not a flat object of strings')
  if (event.data === undefined) throw new Error('it has no data')
}

const isIsoTime = (text: string): boolean => {
  const ms = Date.parse(text)
  return !Number.isNaN(ms) && new Date(ms).toISOString() === text
}
