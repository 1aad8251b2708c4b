// Reads an aggregate on the leader of its partition, local or remote.
import type { AggregateKey } from '../core/aggregate/command.ts'
import type { StoredEvent } from '../core/events/record.ts'
import type { Route } from '../registry/router.ts'
import type { AggregateHost } from './aggregate-host.ts'
import type { CommandPath } from './command-path.ts'
import type { LoadedState } from './journal.ts'
import { type EventPage, type EventRange, inPartition, readPage } from './remote-aggregates.ts'

type Deadline = Pick<Route<unknown>, 'timeoutMs' | 'signal'>

export interface LeaderReadNeeds extends Omit<CommandPath, 'host'> {
  /** A getter, because some callers are created before the host. */
  readonly host: () => AggregateHost
}

export interface LeaderReads {
  load(aggregate: AggregateKey, deadline: Deadline): Promise<LoadedState & { readonly partition: number }>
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
  const ask = <Result>(
    aggregate: AggregateKey,
    { timeoutMs, signal }: Deadline,
    here: (partition: number) => Promise<Result>,
    there: (peerId: string, partition: number, timeoutMs: number) => Promise<Result>,
  ): Promise<Result> =>
    inPartition(partitionOf(aggregate), partition =>
      router.route({
        partition,
        timeoutMs,
        signal,
        here: () => here(partition),
        there: (peerId, attempt) => there(peerId, partition, attempt.timeoutMs),
      }),
    )

  return {
    load: (aggregate, deadline) =>
      ask(
        aggregate,
        deadline,
        async partition => ({ ...(await host().load(partition, aggregate)), partition }),
        async (peerId, partition, ms) => ({
          ...(await remote.load(peerId, partition, aggregate, ms)),
          partition,
        }),
      ),
    sequenceOf: (aggregate, deadline) =>
      ask(
        aggregate,
        deadline,
        partition => host().sequenceOf(partition, aggregate),
        (peerId, partition, ms) => remote.sequenceOf(peerId, partition, aggregate, ms),
      ),
    loadEvents: (aggregate, page, deadline) =>
      ask(
        aggregate,
        deadline,
        partition => readPage(page, part => host().loadEvents(partition, aggregate, part)),
        (peerId, partition, ms) => remote.loadEvents(peerId, partition, { aggregate, ...page }, ms),
      ),
    readCommand: (near, command, deadline) =>
      ask(
        near,
        deadline,
        partition => host().readCommand(partition, command),
        (peerId, partition, ms) => remote.readCommand(peerId, partition, command, ms),
      ),
  }
}
