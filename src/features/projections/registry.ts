// Registers a projection as a named consumer. That gives it a lag in `status`, makes retention wait for it, and lets
// `forget` list it. The consumer's position only mirrors the checkpoint in the user's database.
import type { ConsumersApi } from '../../api/consumers-api.ts'
import type { ReadOptions } from '../../api/queries-api.ts'
import { isSameFilter } from '../../client/projection/checkpoint.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import type { EventFilter } from '../../core/event-filter.ts'
import type { Positions } from '../../core/position.ts'
import { formatToken, parseToken } from '../../core/token.ts'
import type { Consumers, ProjectionSettings, StoredConsumer } from '../../readers/consumer/consumer.ts'
import { hasPassed } from '../../store/ordered-reader.ts'
import type { ConsumerLeaders, ConsumerList } from '../consumers/index.ts'

/** Leaders of an earlier release would neither record the progress of a projection nor respect `needsEnded`. */
const levelForProjections = 5

export type Deadline = ReadOptions & { readonly timeoutMs: number }

export interface RegistryNeeds {
  readonly clock: Clock
  readonly state: () => Pick<ClusterState, 'level'>
  readonly list: ConsumerList
  readonly leaders: Pick<ConsumerLeaders, 'askAll'>
  readonly listConsumers: ConsumersApi['list']
}

interface Registration extends ProjectionSettings {
  readonly name: string
  readonly filter: EventFilter
  readonly from: Positions
}

export interface Registry {
  /** Throws UNAVAILABLE until all members support projections. */
  checkLevel(name: string): void
  /** Afterwards the consumer has these settings and is not ahead of `from`. */
  register(registration: Registration, options: Deadline): Promise<void>
  /** Throws ENTITY_NOT_FOUND unless the projection is registered with this filter. Permissions were checked for that one. */
  find(name: string, filter: EventFilter, options: Deadline): Promise<ProjectionSettings>
}

export function createRegistry({ clock, state, list, listConsumers }: RegistryNeeds): Registry {
  const named = ({ byName }: Consumers, name: string): StoredConsumer | undefined =>
    Object.hasOwn(byName, name) ? byName[name] : undefined

  async function isUpToDate(
    known: StoredConsumer,
    wanted: Registration,
    options: Deadline,
  ): Promise<boolean> {
    if (known.projection?.needsEnded !== wanted.needsEnded || !isSameFilter(known.filter, wanted.filter))
      return false
    const { token } = (await listConsumers(options)).find(({ name }) => name === wanted.name) ?? {}
    return token !== undefined && hasPassed(wanted.from, parseToken(token))
  }

  return {
    checkLevel(name) {
      if (state().level >= levelForProjections) return
      throw new GlynError(
        'UNAVAILABLE',
        `projection ${name} cannot start until all members run 0.5.0 or newer, and the cluster's level has risen. That happens an hour after the last member is upgraded.`,
      )
    },

    async register(wanted, options) {
      const { name, filter, needsEnded } = wanted
      const known = named(await list.load(options), name)
      if (known !== undefined && known.projection === undefined)
        throw new GlynError(
          'INVALID_ARGUMENT',
          `the name ${name} belongs to a consumer that is not a projection. Choose another name, or run glyn-node consumers remove ${name}.`,
        )
      if (known !== undefined && (await isUpToDate(known, wanted, options))) return
      const start = formatToken(wanted.from)
      const created = known?.created ?? new Date(clock.wallTime()).toISOString()
      // A projection parks nothing, so `maxAttempts` has no effect.
      const consumer = {
        name,
        from: start || 'start',
        start,
        filter,
        maxAttempts: 1,
        created,
        projection: { needsEnded },
      }
      // A replaced consumer gets a new generation, which discards its positions.
      await list.change({ type: 'Create', data: { consumer, replaces: known !== undefined } }, options)
    },

    async find(name, filter, options) {
      const settingsIn = (consumers: Consumers): ProjectionSettings | undefined => {
        const known = named(consumers, name)
        return known !== undefined && isSameFilter(known.filter, filter) ? known.projection : undefined
      }
      // The local list may lack a registration that was just made.
      const settings = settingsIn(await list.known()) ?? settingsIn(await list.load(options))
      if (settings !== undefined) return settings
      throw new GlynError(
        'ENTITY_NOT_FOUND',
        `projection ${name} is not registered with this filter. Open it first.`,
      )
    },
  }
}
