// The calls that issue restricted tickets, for `connect` and `glyn-node/client`. This file also runs in browsers.

import type { Ticket } from '../api/access/ticket-api.ts'
import type { ReadOptions } from '../api/node-api.ts'
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { GlynError } from '../core/errors.ts'
import type { AnyQuery } from '../readers/query/define-query.ts'
import type { ParametersOf, QuestionOf } from '../readers/query/query-types.ts'
import { checkNames, nameOf, toPath, typeOf } from './call-arguments.ts'

/** Options of a new restricted ticket. */
export interface TicketOptions extends ReadOptions {
  /** How long the ticket is valid. The default is ten minutes, and the maximum is one day. */
  readonly validForMs?: number
}

/** The calls with which a server issues restricted tickets for its pages. */
export interface TicketCalls {
  /**
   * Issues a restricted ticket with which a page can ask and watch this question, with exactly these parameters. The client's
   * access token needs the permission `query <name> <question>`.
   */
  createAnswerTicket<Definition extends AnyQuery, Question extends QuestionOf<Definition>>(
    query: Definition,
    question: Question,
    parameters: ParametersOf<Definition, Question>,
    options?: TicketOptions,
  ): Promise<Ticket>
  /** The same, by the name of the query. */
  createAnswerTicket(
    query: string,
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options?: TicketOptions,
  ): Promise<Ticket>
  /**
   * Issues a restricted ticket with which a page can load and subscribe to the events of this aggregate. The client's access
   * token needs the permission `events <type>/<id>`.
   */
  createEventsTicket(aggregate: AnyAggregate | string, id: string, options?: TicketOptions): Promise<Ticket>
}

/** `post` sends one request with retries. */
export function createTicketCalls(
  post: (path: string, body: object, options: ReadOptions) => Promise<unknown>,
): TicketCalls {
  async function create(path: string, fields: object, options: TicketOptions = {}): Promise<Ticket> {
    checkNames('a ticket', options, 'validForMs, timeoutMs, signal')
    // JSON would drop such a value or turn it into null, and the question might then answer for all users.
    // The replacer visits the values at every depth.
    JSON.stringify(fields, (name, value: unknown) => {
      if (value === undefined || (typeof value === 'number' && !Number.isFinite(value)))
        throw new GlynError('INVALID_ARGUMENT', `the value ${name} of the ticket is ${value}; allowed: JSON`)
      return value
    })
    const { validForMs, ...others } = options
    return (await post(`/v1/tickets/${path}`, { ...fields, validForMs }, others)) as Ticket
  }
  return {
    createAnswerTicket: async (
      query: AnyQuery | string,
      question: string,
      parameters: unknown,
      options?: TicketOptions,
    ) => await create(`queries/${toPath({ query: nameOf(query), question })}`, { parameters }, options),
    createEventsTicket: async (aggregate, id, options) =>
      await create(
        `aggregates/${toPath({ 'aggregate type': typeOf(aggregate), 'aggregate id': id })}`,
        {},
        options,
      ),
  }
}
