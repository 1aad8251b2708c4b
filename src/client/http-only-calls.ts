// The calls of `connect` that need HTTP or a control socket. The mesh does not serve them, because it has no permissions:
// any peer could destroy data or issue tickets.

import type { Deletion } from '../api/history/deletion.ts'
import type { NodeApi, ReadOptions } from '../api/node-api.ts'
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { GlynError } from '../core/errors.ts'
import type { TicketCalls } from './ticket-calls.ts'

/** The calls of a {@link Client} that is connected over HTTP or a socket. With a member as target, they throw INVALID_ARGUMENT. */
export interface HttpOnlyCalls extends TicketCalls, Pick<NodeApi, 'forget' | 'forgetStatus' | 'findSubject'> {
  /** Permanently removes the events of an aggregate, as on a node. The access token needs the permission `delete`. */
  deleteAggregate(aggregate: AnyAggregate | string, id: string, options?: ReadOptions): Promise<Deletion>
  /** Manages the instances of process managers, as on a node. Only `waitForEnd` is retried, but all are safe to repeat. */
  readonly processes: Pick<
    NodeApi['processes'],
    'listInstances' | 'countInstances' | 'endInstance' | 'retryRefused' | 'waitForEnd'
  >
}

const refuse =
  (call: keyof HttpOnlyCalls | `processes.${keyof HttpOnlyCalls['processes']}`) => (): Promise<never> =>
    Promise.reject(
      new GlynError(
        'INVALID_ARGUMENT',
        `${call} is not available over the mesh. Connect to the HTTP address or the control socket of a node`,
      ),
    )

export const refusedOverMesh: HttpOnlyCalls = {
  createAnswerTicket: refuse('createAnswerTicket'),
  createEventsTicket: refuse('createEventsTicket'),
  forget: refuse('forget'),
  forgetStatus: refuse('forgetStatus'),
  findSubject: refuse('findSubject'),
  deleteAggregate: refuse('deleteAggregate'),
  processes: {
    listInstances: refuse('processes.listInstances'),
    countInstances: refuse('processes.countInstances'),
    retryRefused: refuse('processes.retryRefused'),
    endInstance: refuse('processes.endInstance'),
    waitForEnd: refuse('processes.waitForEnd'),
  },
}
