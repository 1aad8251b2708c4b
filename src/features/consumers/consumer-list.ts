// The list of named consumers is an aggregate. It is read from the local replica, or else loaded from its leader.

import { sendCommand } from '../../aggregates/remote-aggregates.ts'
import { checkPositive } from '../../api/check-arguments.ts'
import { createCommandId } from '../../api/command-id.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { partitionOf } from '../../core/partition-of.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import {
  applyToConsumers,
  type Consumers,
  consumersKey,
  noConsumers,
  type StoredConsumer,
} from '../../readers/consumer/consumer.ts'
import type { LocalStore } from '../../store/store.ts'
import type { AggregateApi } from '../commands/aggregate-api.ts'

const callTimeoutMs = 10_000
/** How long a node without a replica caches the list. */
const listAgeMsMax = 1000
const eventsPerRead = 1000

export interface ConsumerList {
  /** Returns the local view, which may be slightly stale. It is empty if the list could never be read. */
  known(): Promise<Consumers>
  /** Loads the list with all earlier changes. */
  load(options: ReadOptions): Promise<Consumers>
  /** Throws ENTITY_NOT_FOUND with the names of the existing consumers. */
  find(name: string): Promise<StoredConsumer>
  change(command: { readonly type: string; readonly data: unknown }, options: ReadOptions): Promise<void>
}

export interface ConsumerListInit {
  readonly clock: Clock
  readonly log: Log
  readonly parts: NodeParts
  readonly store: Pick<LocalStore, 'readAggregate'>
  /** True if the events are in a shared store. */
  readonly isShared: boolean
  readonly partitions: number
  readonly aggregates: Pick<AggregateApi, 'loadAggregate'>
  /** Defaults to random ids. */
  readonly createCommandId?: () => string
}

export function createConsumerList(init: ConsumerListInit): ConsumerList {
  const { clock, log, parts, partitions, createCommandId: createId = createCommandId } = init
  const { router, host, remote } = parts
  const partition = partitionOf(consumersKey, partitions)
  let read = { sequence: 0, consumers: noConsumers }
  let loaded = { atMs: Number.NEGATIVE_INFINITY, consumers: noConsumers }

  function readLocal(): Consumers {
    const throughIndex = parts.engine.status(partition)?.commitIndex ?? 0
    for (;;) {
      const range = { partition, fromSequence: read.sequence + 1, throughIndex, limit: eventsPerRead }
      const rows = init.store.readAggregate(consumersKey, range)
      const consumers = rows.reduce(
        (before, { type, data }) =>
          applyToConsumers(before, { type, data: JSON.parse(data) } as Parameters<
            typeof applyToConsumers
          >[1]),
        read.consumers,
      )
      read = { sequence: read.sequence + rows.length, consumers }
      if (rows.length < eventsPerRead) return consumers
    }
  }

  async function load(options: ReadOptions): Promise<Consumers> {
    try {
      const { type, id } = consumersKey
      const consumers = (await init.aggregates.loadAggregate(type, id, options)).state as Consumers
      loaded = { atMs: clock.now(), consumers }
      return consumers
    } catch (error) {
      throw explain(error)
    }
  }

  return {
    async known() {
      if (!init.isShared && parts.isLocal(partition)) return readLocal()
      if (clock.now() - loaded.atMs < listAgeMsMax) return loaded.consumers
      try {
        return await load({ timeoutMs: listAgeMsMax })
      } catch (error) {
        log.debug({ error: String(error) }, 'consumers: their list cannot be read')
        return loaded.consumers
      }
    },
    load,
    async find(name) {
      const known = (await this.known()).byName
      if (Object.hasOwn(known, name) && known[name] !== undefined) return known[name]
      // The consumer may have just been created.
      const { byName } = await load({})
      if (Object.hasOwn(byName, name) && byName[name] !== undefined) return byName[name]
      const allowed = Object.keys(byName).sort()
      const text = `no consumer ${JSON.stringify(name)}; there are: ${allowed.join(', ') || 'none'}. Create it first`
      throw new GlynError('ENTITY_NOT_FOUND', text, { details: { allowed } })
    },
    async change(command, { timeoutMs = callTimeoutMs, signal }) {
      const envelope = { aggregate: consumersKey, command, commandId: createId(), metadata: {} }
      const sending = { router, host: () => host, remote, partitionOf: parts.partitionOf }
      try {
        const outcome = await sendCommand(sending, envelope, {
          timeoutMs: checkPositive('timeoutMs', timeoutMs),
          signal,
        })
        if (outcome.type === 'rejected') throw new GlynError('INVALID_ARGUMENT', outcome.message)
      } catch (error) {
        throw explain(error)
      }
      loaded = { ...loaded, atMs: Number.NEGATIVE_INFINITY }
    },
  }

  function explain(error: unknown): unknown {
    if (!hasCode(error, 'UNKNOWN_AGGREGATE_TYPE')) return error
    return new GlynError(
      'INVALID_ARGUMENT',
      `the node that leads partition ${partition} runs an earlier release, which has no consumers: upgrade all nodes first`,
      { cause: error },
    )
  }
}
