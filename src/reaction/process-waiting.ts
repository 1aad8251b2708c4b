// An event at which the code of a process fails is put aside, and its instance waits: whatever comes for it, rejections and timers included,
// waits behind that event, or a timer would cancel an order that was paid. All other instances go on. The instance itself knows what waits and
// in which order, as places in the history. People have the event told again, or drop it; then each step leads to the next thing that waits,
// whoever leads.
import type { CommandEnvelope } from '../core/command.ts'
import type { EventEnvelope } from '../core/event.ts'
import { passesSinceRenamed } from '../core/event-filter.ts'
import { reasonNotKept } from '../core/outcome.ts'
import { eventIdOf, partIn, type StoredEvent } from '../core/record.ts'
import { toEventEnvelope } from '../store/event-envelope.ts'
import { causedBy } from './cause.ts'
import { outputEntry, passedOverId, settledId, waitedId } from './derived-id.ts'
import { keyOf } from './parked-events.ts'
import { instanceType, type Next, type Reacted, type Unlisted, type Why } from './process-aggregate.ts'
import {
  isFailure,
  isGivenUp,
  list,
  listForCertain,
  type ProcessContext,
  sendOne,
  sendTimeoutMs,
} from './process-sends.ts'
import type { PerformContext } from './reaction.ts'
import { plainReasons } from './reasons.ts'
import { refusedKey } from './refused-commands.ts'
import { withRestore } from './restores.ts'
import { askedBy } from './timers.ts'

/** Of the reason. */
const messageCharactersMax = 500

/** Something that an instance has put aside. `step`: the one in which it did. */
export interface PutAside {
  readonly process: string
  readonly instance: string
  readonly step: number
}

/**
 * Tells the instance of the event, after all: these commands, in order. `rows`: what it is now. One that has become several since it was put
 * aside is told part by part, and waits until the last one.
 */
export const tellAgain = (aside: PutAside, rows: readonly StoredEvent[]): readonly CommandEnvelope[] =>
  rows.length === 0
    ? [passOver(aside)]
    : rows.map((row, at) => {
        const { process, instance, step } = aside
        const event = toEventEnvelope(row)
        const more = at < rows.length - 1 ? { hasMore: true } : {}
        return {
          aggregate: { type: instanceType(process), id: instance },
          command: { type: 'React', data: { event, ...partIn(row), waited: step, ...more } },
          commandId: waitedId(process, instance, step, at < rows.length - 1 ? row.part : undefined),
          metadata: metadataOf(event),
        }
      })

/** It is given up, and what waits behind it is next. */
export const passOver = ({ process, instance, step }: PutAside) => ({
  aggregate: { type: instanceType(process), id: instance },
  command: { type: 'PassOver', data: { waited: step } },
  commandId: passedOverId(process, instance, step),
  metadata: {},
})

export const metadataOf = (event: EventEnvelope) => ({
  ...withRestore(event.metadata, undefined),
  ...causedBy(event),
})

/** Why an instance failed at this event, as it may rest in the log. */
export function whyOf(
  { environment: { reasons = plainReasons } }: Pick<ProcessContext, 'environment'>,
  { code, message }: Why,
  row: StoredEvent,
): Why {
  const isPersonal = reasons.isPersonal(row.aggregateType)
  return { code, message: isPersonal ? reasonNotKept : message.slice(0, messageCharactersMax) }
}

/** What a step says of things that wait: people hear of what was put aside, and the instance of what is next. */
export async function followWaiting(
  context: ProcessContext,
  row: StoredEvent,
  { why, next }: Reacted,
  performing: PerformContext,
): Promise<void> {
  if (why !== undefined) await listAside(context, { row, step: row }, why, performing)
  if (next !== undefined && next !== null) await tellOrList(context, row, next, performing)
}

/** The list of refused commands had no room for it. Its cause may be gone: it is tried again, and listed if it still fails. */
export async function tryUnlisted(
  context: ProcessContext,
  row: StoredEvent,
  performing: PerformContext,
): Promise<void> {
  const { step: sequence, ordinal } = JSON.parse(row.data) as Unlisted
  const [step] = await readStep(context, row, sequence)
  if (step === undefined) throw new Error(`instance ${row.aggregateId} has no step ${sequence}`)
  const { sends, waits } = JSON.parse(step.data) as Reacted
  const one = sends?.[ordinal]
  if (one !== undefined) await sendOne(context, { row: step, ordinal, one }, performing)
  else if (waits !== undefined) await tellOrList(context, row, { ...waits, step: sequence }, performing)
}

async function tellOrList(
  context: ProcessContext,
  row: StoredEvent,
  next: Next,
  performing: PerformContext,
): Promise<void> {
  try {
    await tell(context, row, next, performing)
  } catch (error) {
    if (!isFailure(error) || !(context.isLast || isGivenUp(context.process, performing.attempt))) throw error
    const [step] = await readStep(context, row, next.step)
    if (step === undefined || next.type !== 'event') throw error
    await listAside(context, { row, step }, error, performing)
  }
}

/** `step`: the one in which the instance has put an event aside. `row`: the one that says that people have to look at it now. */
async function listAside(
  context: ProcessContext,
  { row, step }: Readonly<Record<'row' | 'step', StoredEvent>>,
  { code, message }: Why,
  performing: PerformContext,
): Promise<void> {
  const { input, waits } = JSON.parse(step.data) as Reacted
  if (waits?.type !== 'event' || input.type !== 'event') return
  const instance = step.aggregateId
  const entry = outputEntry(instance, { sequence: step.sequence, ordinal: 0 })
  const what = `instance ${instance} failed at ${input.event} (${input.id}), and waits`
  const { aggregate } = waits
  await listForCertain(
    context,
    { entry, instance, aggregate, command: input.event, event: input.id, what },
    // It may come to the list again after it has left it.
    { code, message, attempt: row.sequence + 1 },
    { ...performing, cause: { row, step: step.sequence, ordinal: 0 } },
  )
}

/** An event that belongs to no instance, because `correlate` threw. `attempts`: all that failed. */
export async function listUnclear(
  context: ProcessContext,
  row: StoredEvent,
  { message, attempts }: { readonly message: string; readonly attempts: number },
  performing: Pick<PerformContext, 'signal' | 'restore'>,
): Promise<void> {
  const listed = {
    ...{
      entry: eventIdOf(row),
      instance: '',
      aggregate: keyOf(row),
      command: row.type,
      event: eventIdOf(row),
    },
    what: `correlate failed at ${row.type} (${eventIdOf(row)}), and its aggregate waits`,
  }
  const reason = { code: 'AGGREGATE_FAILED', message, attempt: attempts + 1 }
  // Nobody would find what waits.
  if (!(await list(context, listed, reason, performing)))
    throw new Error(`${listed.what}, and the list of refused commands has no room for it`)
}

/** People need not decide about it any more. */
export const unlist = (process: string, entry: string, attempts: number) => ({
  aggregate: refusedKey(process),
  command: { type: 'Settle', data: { entry } },
  commandId: settledId(entry, process, attempts),
  metadata: {},
})

async function tell(
  context: ProcessContext,
  row: StoredEvent,
  next: Next,
  performing: PerformContext,
): Promise<void> {
  const { process, environment } = context
  const options = { timeoutMs: sendTimeoutMs, signal: performing.signal }
  const aside = { process: process.name, instance: row.aggregateId, step: next.step }
  if (next.type === 'event') {
    const found = await environment.readEvent(next, options)
    // Its data may have been forgotten meanwhile, which is another event.
    const wanted = found.filter(row => passesSinceRenamed(process.filter ?? {}, row, environment.renamed))
    for (const command of tellAgain(aside, wanted)) await environment.send(command, options)
    return
  }
  const [step] = await readStep(context, row, next.type === 'timer' ? next.setBy : next.sentBy)
  if (step !== undefined && next.type === 'timer') {
    const asked = await askedBy(environment, step, { name: next.name, signal: performing.signal })
    const data = { name: next.name, setBy: next.setBy, waited: next.step, ...asked }
    const command = { type: 'Fire', data }
    const metadata = JSON.parse(step.metadata) as Record<string, string>
    await environment.send({ ...passOver(aside), command, metadata }, options)
    return
  }
  if (step !== undefined && next.type === 'rejection') {
    const one = (JSON.parse(step.data) as Reacted).sends?.[next.ordinal]
    if (one !== undefined)
      await sendOne(context, { row: step, ordinal: next.ordinal, one }, performing, next.step)
  }
  // Where it was not told, it waits no longer either.
  await environment.send(passOver(aside), options)
}

/** A step of the same instance, which is in this partition. */
const readStep = async (
  { environment }: ProcessContext,
  { aggregateType: type, aggregateId: id, partition, index }: StoredEvent,
  sequence: number,
): Promise<readonly StoredEvent[]> =>
  await environment.store.readAggregate(
    { type, id },
    { partition, fromSequence: sequence, throughIndex: index, limit: 1 },
  )
