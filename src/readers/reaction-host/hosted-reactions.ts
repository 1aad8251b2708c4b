// Joins a node's handlers and process managers into one view. `reactions.ts` decides where and when they run.

import { processOf } from '../process/process-aggregate.ts'
import type { ErasedKey, Reaction } from '../reactions/reaction.ts'
import { createHostedHandlers, type HostedHandlers, type HostedHandlersInit } from './hosted-handlers.ts'
import { createHostedProcesses, type HostedProcesses, type HostedProcessesInit } from './hosted-processes.ts'
import type { LeadershipContext } from './partition-reactions.ts'
import type { ReactionStatus } from './reaction-status.ts'
import type { DefinitionLists, HostedKind, Registered, Registry } from './registry.ts'

export type { HostedHandler } from './hosted-handlers.ts'
export type { HostedProcess, IsGone } from './hosted-processes.ts'
export type { Drain } from './registry.ts'

export interface HostedReactions extends HostedHandlers, HostedProcesses, DefinitionLists {
  /** Returns the reactions for a partition that this node begins to lead. */
  reactionsOf(context: LeadershipContext): readonly Reaction[]
  readonly names: Registry['names']
  /** Throws ENTITY_NOT_FOUND, which lists the known names. */
  find(kind: ReactionStatus['kind'], name: string): Registered
  readonly instancesOf: HostedKind['instancesOf']
  /** Like `instancesOf`, for the instances that hold the results of activities. */
  readonly activityInstancesOf: HostedKind['instancesOf']
  /** Sends the commands that activities have recorded under these keys. See {@link Reaction}. */
  sendBeforeErasure(keys: readonly ErasedKey[], signal: AbortSignal): Promise<void>
}

/** Throws INVALID_ARGUMENT for an invalid definition in code or a duplicate name. */
export function createHostedReactions(init: HostedHandlersInit & HostedProcessesInit): HostedReactions {
  const handlers = createHostedHandlers(init)
  const processes = createHostedProcesses(init, handlers.own.runtime)
  const { workflows } = processes.own
  return {
    ...handlers.own,
    ...processes.own,
    async start() {
      processes.start()
      await handlers.own.start()
    },
    async close() {
      await Promise.all([handlers.own.close(), ...workflows.values().map(({ thread }) => thread?.close())])
    },
    async whyKept(holder, keys) {
      const workflow = workflows.get(processOf(holder.type) ?? '')
      return await (workflow?.whyKept(holder, handlers.own.runtime.closed) ??
        handlers.own.whyKept(holder, keys))
    },
    reactionsOf: context => [...handlers.reactions(), ...processes.reactionsOf(context)],
    names: () => [...handlers.registry.names(), ...processes.registry.names()],
    find: (kind, name) => (kind === 'handler' ? handlers : processes).registry.find(name),
    describe: () => [...handlers.describe(), ...processes.describe()],
    code: () => [...handlers.code(), ...processes.code()],
    reads: () => [...handlers.reads(), ...processes.reads()],
    ending: () => [...processes.ending(), ...handlers.ending()],
    instancesOf: processes.instancesOf,
    activityInstancesOf: handlers.instancesOf,
    async sendBeforeErasure(keys, signal) {
      await Promise.all(handlers.reactions().map(one => one.sendBeforeErasure?.(keys, signal)))
    },
  }
}
