// Finds keys that events need but no member has, because all copies were lost or a backup was restored without them.
// Readers wait for such a key, since a member that is down may still have it. An operator can declare it lost, and it
// then counts as destroyed.

import type { LostKeys } from '../../api/history/erasure-reports.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { processPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { parseSealed } from '../../core/events/sealed-data.ts'
import type { Entry } from '../../raft/entry.ts'
import { referenceOf } from '../../store/event-cipher.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { decodeRecord } from '../../store/record-codec.ts'
import { pause } from '../../time/waiting.ts'
import type { KeyExchange } from './key-exchange.ts'
import type { Member } from './member-methods.ts'

const pollIntervalMs = 50
/** Members that have not compared keys within this time are reported. Unreachable members are reported sooner. */
const agreeMsMax = 10_000
const reachMsMax = 1000
const aggregatesNamed = 10

/**
 * The pseudo-subject of keys that were declared lost. It cannot collide, because subject names have no control
 * characters.
 */
export const lostReference = (scope: string): string => referenceOf(scope, '\u0000lost')

export interface LostKeySearch {
  /**
   * Scans the whole history. With `forget`, the missing keys count as destroyed from now on, and it throws UNAVAILABLE
   * if a member that may have them is unreachable.
   */
  find(options: { readonly forget: boolean; readonly signal: AbortSignal }): Promise<LostKeys>
}

export interface LostKeySearchInit {
  readonly self: string
  readonly scope: string
  readonly store: KeyStore
  readonly exchange: KeyExchange
  readonly clock: Clock
  readonly listMembers: () => readonly Member[]
  readonly isConnected: (peerId: string) => boolean
  readonly partitions: () => readonly number[]
  /** Reads the committed history from whichever members hold it. */
  readonly history: () => {
    head(partition: number, signal: AbortSignal): Promise<number>
    entries(partition: number, throughIndex: number, signal: AbortSignal): AsyncIterable<readonly Entry[]>
  }
}

export function createLostKeySearch(init: LostKeySearchInit): LostKeySearch {
  const { self, scope, store, exchange, clock, listMembers } = init

  /**
   * Waits until this node has the keys that the other members had at the call. Returns the members that did not answer.
   */
  async function gatherKeys(signal: AbortSignal): Promise<readonly string[]> {
    const since = clock.now()
    await exchange.loadAll()
    for (;;) {
      const silent = listMembers().filter(
        ({ peerId }) => peerId !== self && !exchange.hasAgreedSince(peerId, since),
      )
      const waitMsMax = silent.some(({ peerId }) => init.isConnected(peerId)) ? agreeMsMax : reachMsMax
      if (silent.length === 0 || clock.now() - since >= waitMsMax) return silent.map(({ name }) => name)
      await pause(clock, pollIntervalMs, signal)
      signal.throwIfAborted()
    }
  }

  return {
    async find({ forget, signal }) {
      // An event is proposed only after its key is durable, so the keys of all events up to these heads already exist.
      const heads = await Promise.all(
        init
          .partitions()
          .map(async partition => [partition, await init.history().head(partition, signal)] as const),
      )
      const notAsked = await gatherKeys(signal)
      if (forget && notAsked.length > 0) {
        throw new GlynError(
          'UNAVAILABLE',
          `${notAsked.join(', ')} cannot be reached, and may have the keys. Start it, or remove it if it is permanently lost (glyn-node members remove)`,
          { details: { notAsked } },
        )
      }
      const aggregates = new Map<string, AggregateKey>()
      let keys = 0
      let events = 0
      for (const [partition, head] of heads) {
        // A key belongs to one aggregate, and so to one partition.
        const lost = new Set<string>()
        for await (const page of init.history().entries(partition, head, signal)) {
          const found = page.flatMap(keysOf).filter(({ id }) => lost.has(id) || store.find(id) === undefined)
          events += found.length
          const fresh = new Map(found.filter(({ id }) => !lost.has(id)).map(one => [one.id, one]))
          for (const { id, aggregate } of fresh.values()) {
            lost.add(id)
            if (aggregates.size < aggregatesNamed)
              aggregates.set(`${aggregate.type}\0${aggregate.id}`, aggregate)
          }
          if (!forget || fresh.size === 0) continue
          const subject = lostReference(scope)
          const destroyed = [...fresh.values()].map(one => ({ ...one, subject, key: null }))
          await exchange.join({ keys: destroyed, forgotten: [] })
        }
        keys += lost.size
      }
      // The members would compare soon anyway, but waiting means that all know the result on return.
      if (forget && keys > 0) await gatherKeys(signal)
      return { keys, events, aggregates: [...aggregates.values()], notAsked }
    },
  }
}

function keysOf({
  kind,
  payload,
}: Entry): readonly { readonly id: string; readonly aggregate: AggregateKey }[] {
  if (kind !== 'command') return []
  const { aggregate, events } = decodeRecord(payload)
  return events.flatMap(({ data }) => {
    const id =
      aggregate.type.startsWith(processPrefix) && data.includes('"derivedKey"')
        ? (JSON.parse(data) as { readonly derivedKey?: string }).derivedKey
        : parseSealed(data)?.keys[0]
    return id === undefined ? [] : [{ id, aggregate }]
  })
}
