// Leases events to a client and settles its leases. Any node serves a pull by asking the leaders for events.

import { checkPositive } from '../../api/input/check-arguments.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import { timeoutMsMax } from '../../api/operations/operation.ts'
import type { ConsumersApi, PulledEvents } from '../../api/readers/consumers-api.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import type { PullOptions, Settlement } from '../../readers/consumer/consumer-partition.ts'
import { toExactEnvelope } from '../../store/event-envelope.ts'
import { checkBound, defaults, refuseProjection } from './check-consumer.ts'
import { type ConsumerLeaders, noLeader } from './consumer-leaders.ts'
import type { ConsumerList } from './consumer-list.ts'

const callTimeoutMs = 10_000
/** A leader gets at least this long to answer, however short the caller's timeout is. */
const answerMsMin = 500

export interface PullNeeds {
  readonly clock: Clock
  readonly log: Log
  readonly partitions: number
  readonly list: Pick<ConsumerList, 'find'>
  readonly leaders: Pick<ConsumerLeaders, 'ask' | 'settle' | 'peers' | 'waitForAny'>
  /** Aborted when the node closes. */
  readonly closed: AbortSignal
}

export function createPullApi(needs: PullNeeds): Pick<ConsumersApi, 'pull' | 'ack' | 'nack' | 'extend'> {
  const { clock, log, partitions, closed, list, leaders } = needs

  async function pull(
    name: string,
    { max, leaseMs, timeoutMs, signal }: PullOptions & { timeoutMs: number; signal: AbortSignal | undefined },
  ): Promise<PulledEvents> {
    refuseProjection(await list.find(name))
    const untilMs = clock.now() + timeoutMs
    const throwIfEnded = (): void => {
      signal?.throwIfAborted()
      if (closed.aborted) throw new GlynError('SHUTTING_DOWN', 'this node is stopping')
    }
    for (;;) {
      // After either abort, the wait below returns at once, also if there is no peer to ask.
      throwIfEnded()
      let failure: unknown
      let hasAnswer = false
      for (const peerId of leaders.peers()) {
        throwIfEnded()
        try {
          const askMs = Math.min(callTimeoutMs, Math.max(answerMsMin, untilMs - clock.now()))
          const pulled = await leaders.ask(peerId, 'pull', { name, max, leaseMs }, askMs)
          hasAnswer = true
          if (pulled === null) continue
          const { lease, attempt, rows } = pulled
          if (signal?.aborted !== true) return { lease, leaseMs, attempt, events: rows.map(toExactEnvelope) }
          // The caller has gone, so release the lease.
          await settle(name, lease, { settlement: { type: 'nack' } })
        } catch (error) {
          if (hasCode(error, 'ENTITY_NOT_FOUND') || signal?.aborted === true) throw error
          failure = error
          log.debug(
            { consumer: name, peerId, error: String(error) },
            'consumers: a request to a leader failed',
          )
        }
      }
      const leftMs = untilMs - clock.now()
      if (leftMs <= 0) {
        if (hasAnswer) return { lease: null, leaseMs: 0, attempt: 1, events: [] }
        throw noLeader(`consumer ${name}`, failure)
      }
      await leaders.waitForAny(name, leftMs, signal)
    }
  }

  async function settle(
    name: string,
    lease: string,
    { settlement, timeoutMs, signal }: ReadOptions & { readonly settlement: Settlement },
  ): Promise<void> {
    const partition = Number(/^(\d{1,6})\.\d+\.\d+\.\d+$/.exec(String(lease))?.[1])
    if (!(partition >= 1 && partition <= partitions))
      throw new GlynError(
        'INVALID_ARGUMENT',
        `lease is ${JSON.stringify(lease) ?? 'missing'}; allowed: the lease that was returned with the events`,
      )
    const options = { timeoutMs: checkPositive('timeoutMs', timeoutMs ?? callTimeoutMs), signal }
    await leaders.settle({ name, partition, lease, settlement }, options)
  }

  return {
    async pull(
      name,
      { max = defaults.max, leaseMs = defaults.leaseMs, timeoutMs = callTimeoutMs, signal } = {},
    ) {
      return await pull(name, {
        max: checkBound('max', max),
        leaseMs: checkBound('leaseMs', leaseMs),
        timeoutMs: Math.min(timeoutMsMax, checkPositive('timeoutMs', timeoutMs)),
        signal,
      })
    },
    ack: (name, lease, { through, ...options } = {}) =>
      settle(name, lease, { ...options, settlement: { type: 'ack', through } }),
    nack: (name, lease, { event, error, ...options } = {}) =>
      settle(name, lease, { ...options, settlement: { type: 'nack', event, error } }),
    async extend(name, lease, { leaseMs = defaults.leaseMs, ...options } = {}) {
      const settlement = { type: 'extend', leaseMs: checkBound('leaseMs', leaseMs) } as const
      await settle(name, lease, { ...options, settlement })
    },
  }
}
