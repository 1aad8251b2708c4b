// The schemas and descriptions of subscription options. `GET /v1/events`, the OpenAPI document, clients, mesh paging and the
// flags of `events` use these tables.
import type { SubscriptionFilter } from '../core/event-filter.ts'
import { pickOptions } from './check-option-names.ts'
import type { NodeApi, SubscribeOptions } from './node-api.ts'
import type { Option } from './operation.ts'
import { parameterNames, type SentName } from './subscribe-protocol.ts'

export { checkConfirmed, confirm, confirmedNames, toSent } from './subscribe-protocol.ts'

interface StreamOption extends Option {
  readonly description: string
}

/** Every option except the signal can be serialised. */
export const subscribeOptions: {
  readonly [Name in Exclude<keyof SubscribeOptions, 'signal'>]-?: StreamOption
} = {
  from: {
    description: '`start`, `now`, a token, or the id of a message.',
    schema: { type: 'string', default: 'start' },
  },
  until: {
    description: '`now` or a token: the stream ends there. Else it goes on.',
    schema: { type: 'string' },
  },
  order: {
    description:
      '`cluster`: the events of all partitions in one order, the same for every reader. Else each partition has its own.',
    schema: { type: 'string', enum: ['cluster'] },
    flag: [
      '--order <order>',
      'cluster: the events of all aggregates in one order, the same for every reader',
    ],
  },
  upcast: {
    description:
      '`true`: events, and the names in `eventType`, as they are now and not as they are stored, where the aggregate is loaded.',
    schema: { type: 'boolean', default: false },
    flag: ['--upcast', 'events as the code of the node has them now, in version and name, not as stored'],
  },
}

const severalTimes = {
  description: 'Only of this type. May come several times.',
  schema: { type: 'array', items: { type: 'string' } },
}

/** The options of a subscription's filter. */
export const filterOptions: { readonly [Name in keyof SubscriptionFilter]-?: StreamOption } = {
  aggregateTypes: severalTimes,
  eventTypes: {
    ...severalTimes,
    flag: ['--event-type <type>', 'only events of this type; several times'],
  },
  aggregateId: {
    description: 'Only of the aggregate with this id. `aggregateType` comes once then, and is its type.',
    schema: { type: 'string' },
  },
  fromSequence: {
    description: 'With `aggregateId`: only from this sequence of the aggregate on.',
    schema: { type: 'integer', minimum: 1 },
  },
}

/** All options in the flat form in which they are sent. */
export const streamOptions = { ...subscribeOptions, ...filterOptions }

/** The options in the form that `subscribe` takes. */
type NodeOptions = Parameters<NodeApi['subscribe']>[0]

/** Does not validate. The subscription reports invalid options. */
export function fromSent(sent: object): NodeOptions {
  const filter = pickOptions(sent, filterOptions)
  const options = pickOptions(sent, subscribeOptions) as unknown as SubscribeOptions
  return Object.keys(filter).length === 0 ? options : { ...options, filter }
}

/** The options under their URL parameter names. */
export const streamParameters = Object.entries(streamOptions).map(([name, { description, schema }]) => ({
  name: parameterNames[name as SentName],
  option: name as SentName,
  description,
  schema,
}))
