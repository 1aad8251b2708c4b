// The HTTP routes that read the whole history: the event stream, its heads and backups.
import { octets } from '../http/media-types.ts'
import { streamParameters } from '../streams/subscribe-options.ts'
import type { Operation } from './operation.ts'

export const eventOperations = {
  'GET /v1/events': {
    id: 'streamEvents',
    group: 'events',
    right: 'events',
    isForUsers: true,
    isCheckedByItem: true,
    summary: 'Streams committed events as server-sent events',
    description:
      'Each message is an event, and its id is the cursor to resume from. `event: ready` confirms that the stream is open. `event: end` means that `until` is reached. `event: place` has a cursor past the events that the filter excluded. `event: error` carries an error.',
    parameters: [
      ...streamParameters,
      {
        name: 'browser',
        description:
          'Set it to `true` for an `EventSource`. Errors then arrive as `event: failure`. A browser that reconnects after `event: end` or a permanent error gets status 204, which stops it from reconnecting.',
        schema: { type: 'boolean', default: false },
      },
      {
        name: 'ticket',
        description: 'A restricted ticket. It replaces the access token, which an `EventSource` cannot send.',
        schema: { type: 'string' },
      },
      {
        name: 'Last-Event-ID',
        in: 'header',
        description: 'Replaces `from` when a client reconnects.',
        schema: { type: 'string' },
      },
    ],
    answers: {
      200: {
        messages: 'Event',
        named: { ready: 'StreamReady', place: 'NoData', end: 'NoData', error: 'Error', failure: 'Error' },
      },
      204: {
        isEmpty: true,
        description: 'An `EventSource` has reconnected after the end of the stream or a permanent error.',
      },
    },
    errors: ['HISTORY_TRUNCATED', 'KEY_UNAVAILABLE'],
  },
  'GET /v1/heads': {
    id: 'getHeads',
    group: 'events',
    right: 'any',
    summary: 'Returns a position token that covers everything acknowledged before the request, on any node',
    answers: { 200: { json: 'Heads' } },
    call: {
      method: 'heads',
      anyMember: true,
      toBody: (token: string) => ({ token }),
      fromBody: ({ token }: { readonly token: string }) => token,
    },
  },
  'GET /v1/backup': {
    id: 'getBackup',
    group: 'events',
    right: 'events',
    summary: 'Streams a backup of the whole cluster',
    description:
      'Restore it with `glyn-node restore`. If the backup fails midway, its last frame holds the error.',
    answers: { 200: { text: octets } },
  },
  'POST /v1/backups': {
    id: 'noteBackup',
    group: 'events',
    right: 'events',
    summary: 'Records that a backup is complete and durable',
    description:
      '`glyn-node backup` calls it. The cluster stores the time, and reports when the next backup is overdue.',
    body: { json: 'FinishedBackup' },
    answers: { 200: { json: 'NotedBackup' } },
    errors: ['CLUSTER_MISMATCH'],
    call: { method: 'noteBackup', toBody: () => ({ noted: true }), fromBody: () => undefined },
  },
} satisfies Readonly<Record<string, Operation>>
