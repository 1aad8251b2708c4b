// Finds the work of an activity that depends on a key, and that destroying the key would lose.
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { invariant } from '../../core/assert.ts'
import { type EventFilter, passesSinceRenamed } from '../../core/events/event-filter.ts'
import { parseEventId } from '../../core/events/record.ts'
import { parseSealed } from '../../core/events/sealed-data.ts'
import { parkedCommand } from '../dead-letters/parked-command.ts'
import { type RefusedCommands, refusedKey } from '../dead-letters/refused-commands.ts'
import { reactedType } from '../process/process-aggregate.ts'
import { sendTimeoutMs } from '../process/process-sends.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import { type ActivityState, type ActivityStep, activityProcess } from './activity-steps.ts'

type Reads = Pick<ReactionEnvironment, 'readState' | 'readCommand' | 'readEvent' | 'renamed'>

interface Search {
  /** The current and the original name of the activity. */
  readonly name: string
  readonly formerly: string
  readonly keys: ReadonlySet<string>
  readonly signal: AbortSignal
}

function isSealedWith(row: { readonly type: string; readonly data: string } | undefined, { keys }: Search) {
  const sealed = row?.type === reactedType ? (JSON.parse(row.data) as ActivityStep).sealed : undefined
  return sealed !== undefined && parseSealed(sealed.text)?.keys.some(id => keys.has(id)) === true
}

/** Describes a result of the instance whose commands or next page still need one of the keys. `filter` is the activity's. */
export async function whyResultIsKept(
  environment: Reads,
  instance: AggregateKey,
  search: Search & { readonly filter: EventFilter },
): Promise<string | undefined> {
  const options = { timeoutMs: sendTimeoutMs, signal: search.signal }
  const { unsent = {} } = (await environment.readState(instance, options)) as ActivityState
  for (const [event, commandId] of Object.entries(unsent)) {
    const [row] = await environment.readCommand({ aggregate: instance, commandId }, options)
    if (row === undefined || !isSealedWith(row, search)) continue
    const { input } = JSON.parse(row.data) as ActivityStep
    const aggregateType = parseEventId(event)?.aggregate.type
    invariant(input.type === 'event' && aggregateType !== undefined, 'an unsent result belongs to an event')
    // The activity never returns to an event that a changed filter leaves out.
    if (passesSinceRenamed(search.filter, { aggregateType, type: input.event }, environment.renamed))
      return `activity ${search.name} has not finished event ${event}. If it is paused or failing, see glyn-node status`
  }
  // A command is listed before its result counts as sent, so the list is read second.
  return await whyListed(environment, [instance], search)
}

/** Describes a command of these instances that needs one of the keys, and is listed as refused without an outcome. */
export async function whyListed(
  environment: Reads,
  instances: readonly AggregateKey[],
  search: Search,
): Promise<string | undefined> {
  const options = { timeoutMs: sendTimeoutMs, signal: search.signal }
  const process = activityProcess(search.formerly)
  const byId = new Map(instances.map(one => [one.id, one]))
  const listed = (await environment.readState(refusedKey(process), options)) as RefusedCommands
  for (const { entry, instance, attempt } of Object.values(listed)) {
    const aggregate = byId.get(instance)
    // A later attempt follows a rejection, which is an outcome.
    if (aggregate === undefined || attempt > 1) continue
    const [row] = await environment.readEvent({ aggregate, sequence: Number.parseInt(entry, 10) }, options)
    if (isSealedWith(row, search))
      return `${entry} waits for an operator. Retry or drop it: ${parkedCommand('process', process)}`
  }
  return undefined
}
