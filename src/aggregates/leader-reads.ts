// Reads an aggregate on the leader of its partition, local or remote.
import type { AggregateKey } from '../core/command.ts'
import type { StoredEvent } from '../core/record.ts'
import type { Route } from '../registry/router.ts'
import type { AggregateHost } from './aggregate-host.ts'
import type { CommandPath } from './command-path.ts'
import type { LoadedState } from './journal.ts'
import { type EventPage, type EventRange, readPage } from './remote-aggregates.ts'

type Deadline = Pick<Route<unknown>, 'timeoutMs' | 'signal'>

export interface LeaderReadNeeds extends Omit<CommandPath, 'host'> {
  /** A getter, because some callers are created before the host. */
  readonly host: () => AggregateHost
}

export interface LeaderReads {
  load(aggregate: AggregateKey, deadline: Deadline): Promise<LoadedState>
  sequenceOf(aggregate: AggregateKey, deadline: Deadline): Promise<number>
  loadEvents(aggregate: AggregateKey, page: EventRange, deadline: Deadline): Promise<EventPage>
  /** Reads a command's events from the partition of `near`, which may be a different aggregate. */
  readCommand(
    near: AggregateKey,
    command: { readonly aggregate: AggregateKey; readonly commandId: string },
    deadline: Deadline,
  ): Promise<readonly StoredEvent[]>
}

export function createLeaderReads({ router, host, remote, partitionOf }: LeaderReadNeeds): LeaderReads {
  return {
    load(aggregate, { timeoutMs, signal }) {
      const partition = partitionOf(aggregate)
      return router.route({
        partition,
        timeoutMs,
        signal,
        here: () => host().load(partition, aggregate),
        there: (peerId, attempt) => remote.load(peerId, partition, aggregate, attempt.timeoutMs),
      })
    },
    sequenceOf(aggregate, { timeoutMs, signal }) {
      const partition = partitionOf(aggregate)
      return router.route({
        partition,
        timeoutMs,
        signal,
        here: () => host().sequenceOf(partition, aggregate),
        there: (peerId, attempt) => remote.sequenceOf(peerId, partition, aggregate, attempt.timeoutMs),
      })
    },
    loadEvents(aggregate, page, { timeoutMs, signal }) {
      const partition = partitionOf(aggregate)
      return router.route({
        partition,
        timeoutMs,
        signal,
        here: () => readPage(page, part => host().loadEvents(partition, aggregate, part)),
        there: (peerId, attempt) =>
          remote.loadEvents(peerId, partition, { aggregate, ...page }, attempt.timeoutMs),
      })
    },
    readCommand(near, command, { timeoutMs, signal }) {
      const partition = partitionOf(near)
      return router.route({
        partition,
        timeoutMs,
        signal,
        here: () => host().readCommand(partition, command),
        there: (peerId, attempt) => remote.readCommand(peerId, partition, command, attempt.timeoutMs),
      })
    },
  }
}
