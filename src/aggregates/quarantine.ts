// Quarantines aggregates whose history the loaded code cannot read. They are refused until the code changes, while all
// other aggregates keep working. Aggregates with lost events are reported here too.

import { aggregateName } from '../core/aggregate/aggregate-name.ts'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { lostEventType } from '../core/aggregate/system-types.ts'
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { remedyFor } from '../core/events/fit-event.ts'
import type { Misfit } from '../core/events/upcast.ts'
import type { OpenLoss } from '../core/history/lost-events.ts'
import type { Log } from '../core/log.ts'
import { type ActorInit, type AggregateActor, actorName } from './aggregate-actor.ts'
import { misfitDetailsOf } from './aggregate-code.ts'

/** A quarantined aggregate and the first event that its code cannot read. */
export interface QuarantinedAggregate {
  readonly aggregate: AggregateKey
  /** @count */
  readonly partition: number
  /** The sequence of the first event that the code of the aggregate cannot read. @count */
  readonly sequence: number
  readonly eventType: string
  /** @count */
  readonly version: number
  /** `events-lost`: a restore could not recover all of its events. Otherwise the code does not fit the history. */
  readonly misfit: Misfit | 'events-lost'
  /** A human-readable description of the problem. */
  readonly reason: string
  /** When the problem was detected, in ISO 8601. @format date-time */
  readonly since: string
}

/** The aggregates that refuse commands because they are quarantined. */
export interface QuarantineStatus {
  /** The number of quarantined aggregates found since the node started. @count */
  readonly count: number
  /** The first few of them. */
  readonly first: readonly QuarantinedAggregate[]
}

export interface Quarantine {
  /** Runs the load, or throws AGGREGATE_QUARANTINED without loading if the history is known to be unreadable. */
  load(
    actor: ActorInit,
    load: () => AggregateActor | Promise<AggregateActor | undefined>,
  ): AggregateActor | Promise<AggregateActor | undefined>
  /** Returns AGGREGATE_QUARANTINED if a replay has failed at an event, and otherwise the error itself. */
  remember(actor: ActorInit, error: unknown): unknown
  /** Remembers the aggregate for `status`, and returns AGGREGATE_QUARANTINED. */
  refuseLoss(actor: AggregateActor, loss: OpenLoss): GlynError
  /** This node no longer leads the partition, so it would not notice when a loss is accepted. */
  forgetLosses(partition: number): void
  of(aggregate: AggregateKey): QuarantinedAggregate | undefined
  /** Lifts the quarantine because the history has changed. The next use loads the aggregate again. */
  release(aggregate: AggregateKey): void
  status(): QuarantineStatus
}

/** This limit bounds memory. Further aggregates are detected again on each load. */
const rememberedMax = 10_000
const listedMax = 10

export function createQuarantine(init: { readonly clock: Clock; readonly log: Log }): Quarantine {
  const { clock, log } = init
  const known = new Map<string, QuarantinedAggregate & { readonly definitionId: string }>()

  function refuse({ key, definitionId }: ActorInit): void {
    const name = actorName(key)
    const found = known.get(name)
    if (found === undefined || found.misfit === 'events-lost') return
    if (found.definitionId === definitionId) throw quarantinedError(found)
    known.delete(name)
  }

  /** Other load errors, such as a store failure or a lost leadership, do not cause a quarantine. */
  function remember({ key, definitionId, partition }: ActorInit, error: unknown): unknown {
    const details = misfitDetailsOf(error)
    if (details === undefined) return error
    const found = {
      aggregate: key,
      partition,
      ...details,
      reason: (error as Error).message,
      since: new Date(clock.wallTime()).toISOString(),
      definitionId,
    }
    if (known.size < rememberedMax) known.set(actorName(key), found)
    const refusal = quarantinedError(found, error)
    log.error({ aggregate: aggregateName(key), sequence: found.sequence }, `aggregate: ${refusal.message}`)
    return refusal
  }

  return {
    load(actor, load) {
      refuse(actor)
      try {
        const loading = load()
        if (!(loading instanceof Promise)) return loading
        return loading.catch((error: unknown) => {
          throw remember(actor, error)
        })
      } catch (error) {
        throw remember(actor, error)
      }
    },
    remember,
    refuseLoss({ key, name, definitionId, partition }, { sequence, isCertain }) {
      const found = known.get(name) ?? {
        aggregate: key,
        partition,
        sequence,
        eventType: lostEventType,
        version: 1,
        misfit: 'events-lost',
        reason: isCertain
          ? `The restore from a damaged archive could not recover event ${sequence}`
          : `Events after event ${sequence - 1} may have been lost in the restore from a damaged archive`,
        since: new Date(clock.wallTime()).toISOString(),
        definitionId,
      }
      if (known.size < rememberedMax) known.set(name, found)
      return quarantinedError(found)
    },
    forgetLosses(partition) {
      for (const [name, found] of known)
        if (found.partition === partition && found.misfit === 'events-lost') known.delete(name)
    },
    of(aggregate) {
      const found = known.get(actorName(aggregate))
      return found === undefined ? undefined : plain(found)
    },
    release: aggregate => void known.delete(actorName(aggregate)),
    status: () => ({ count: known.size, first: [...known.values()].slice(0, listedMax).map(plain) }),
  }
}

const plain = ({
  definitionId: _,
  ...rest
}: QuarantinedAggregate & { readonly definitionId: string }): QuarantinedAggregate => rest

const restart = 'and restart the node (`glyn-node dev` loads the file when you save it)'

/** Returns advice for the operator. */
export function remedyOf({ misfit, aggregate, eventType }: QuarantinedAggregate): string {
  return misfit === 'events-lost'
    ? 'check its events against your other records, then release it with `glyn-node lost-events accept <type> <id>`'
    : `${remedyFor(misfit, aggregate.type, eventType)}, ${restart}`
}

function quarantinedError(found: QuarantinedAggregate, cause?: unknown): GlynError {
  const { aggregate, partition, sequence, eventType, version, misfit, reason } = found
  const why =
    misfit === 'events-lost'
      ? `. ${reason}`
      : `, because event ${sequence} (${eventType} v${version}) does not match the code: ${reason}`
  return new GlynError(
    'AGGREGATE_QUARANTINED',
    `${aggregate.type} ${JSON.stringify(aggregate.id)} is quarantined${why}. Its events can still be ` +
      `read, and other aggregates are not affected. What to do: ${remedyOf(found)}`,
    {
      ...(cause === undefined ? {} : { cause }),
      details: { aggregate, partition, sequence, eventType, version, misfit },
    },
  )
}
