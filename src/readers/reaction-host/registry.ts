// What the handlers and the process managers of a node each have: unique names, meters, and lists of their definitions.

import { GlynError } from '../../core/errors.ts'
import type { EventEnvelope } from '../../core/events/event.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import type { Duration } from '../../core/text/delay.ts'
import type { DefinitionCode } from '../../plugin/code-hash.ts'
import { WorkMeter } from '../../time/work-meter.ts'
import type { ReactionEnvironment } from '../reactions/reaction.ts'
import type { DescribedReaction, ReactionStatus } from './reaction-status.ts'

/** Stops the reactions with these keys, and waits a limited time for their current work. */
export type Drain = (keys: readonly string[]) => Promise<unknown>

export interface DefinitionLists {
  /** Returns the identity, checkpoint keys and load state of each handler and process. */
  describe(): readonly DescribedReaction[]
  /** Returns the hash of each handler's and process manager's code. */
  code(): readonly DefinitionCode[]
  /** Returns the filter of each loaded handler and process. */
  reads(): readonly (Pick<ReactionStatus, 'kind' | 'name' | 'isActivity'> & {
    readonly formerly: string
    readonly filter: EventFilter
    readonly handlesRemoved: boolean
  })[]
  /** Returns the processes whose instances never restart, with their retention period. */
  ending(): readonly {
    readonly name: string
    readonly formerly: string
    readonly keepFor?: Duration | undefined
  }[]
}

export interface HostedKind extends DefinitionLists {
  readonly registry: Registry
  /** Returns the process instances that this event correlates to. `stored` is the process's original name. */
  instancesOf(
    event: EventEnvelope,
  ): readonly { readonly name: string; readonly stored: string; readonly id: string }[]
}

/** `formerly` is the original name, under which all data is stored. */
interface Names {
  readonly name: string
  readonly formerly: string
}

export interface Registered {
  readonly formerly: string
  readonly key: string
}

export interface Registry {
  /**
   * Reserves both names for a file, or with null for a definition in code. Only the same file may reserve them again;
   * otherwise it throws INVALID_ARGUMENT.
   */
  add(names: Names, key: string, file: string | null): void
  /** Registers reloaded code, whose file or current name may have changed. */
  replace(previousName: string, names: Names, key: string, file: string): void
  remove(formerly: string): void
  /** Returns all names in use with their kind, such as `handler mail`. */
  names(): readonly string[]
  /** Accepts both names, because a member may still have the old file. Throws ENTITY_NOT_FOUND, which lists the known names. */
  find(name: string): Registered
  /** The meter outlasts reloads and leaderships. */
  meterOf(formerly: string): WorkMeter
}

const inCode = 'a definition given in code'

export function createRegistry(
  kind: ReactionStatus['kind'],
  clock: ReactionEnvironment['clock'],
  loaded: () => readonly Pick<Names, 'name'>[],
): Registry {
  const owners = new Map<string, string>()
  const found = new Map<string, Registered>()
  const meters = new Map<string, WorkMeter>()

  function register({ name, formerly }: Names, key: string, owner: string): void {
    for (const each of [name, formerly]) {
      owners.set(each, owner)
      found.set(each, { formerly, key })
    }
  }

  return {
    add(names, key, file) {
      const by = file ?? inCode
      for (const each of [names.name, names.formerly]) {
        const other = owners.get(each)
        if (other !== undefined && (other !== by || file === null))
          throw new GlynError(
            'INVALID_ARGUMENT',
            `${kind} ${each} is also defined by ${other}; ${by} is not used`,
          )
      }
      register(names, key, by)
    },
    replace(previousName, names, key, file) {
      found.delete(previousName)
      register(names, key, file)
    },
    remove(formerly) {
      for (const [name, known] of found) {
        if (known.formerly !== formerly) continue
        owners.delete(name)
        found.delete(name)
      }
    },
    names: () => [...owners.keys()].map(name => `${kind} ${name}`),
    find(name) {
      const known = found.get(name)
      if (known !== undefined) return known
      const allowed = loaded().map(one => one.name)
      const text = `no ${kind} ${JSON.stringify(name)}; loaded: ${allowed.join(', ') || 'none'}`
      throw new GlynError('ENTITY_NOT_FOUND', text, { details: { allowed } })
    },
    meterOf(formerly) {
      return meters.getOrInsertComputed(formerly, () => new WorkMeter(clock))
    },
  }
}
