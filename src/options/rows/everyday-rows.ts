// The options that almost every node sets.
import { existsSync } from 'node:fs'
import { GlynError } from '../../core/errors.ts'
import type { OptionRows } from '../option-row.ts'
import { connectionValues } from '../text-values.ts'

/** This is more nodes than a deployment plausibly starts at once. */
const expectMax = 100
/** Matches a path with leftover quotes, a trailing newline or an unexpanded `~`. */
const malformedPath = /^~(?=$|[/\\])|^(["']).*\1$|[\r\n]$/s

export const everydayRows = {
  topic: {
    setting: {
      group: 'Everyday',
      flag: [
        '--topic <topic>',
        'required, here or as GLYN_TOPIC or in glyn.yaml: a name of your choice, such as bank_events, under which all nodes publish their events',
      ],
      value: ({ identifier }) => identifier,
    },
  },
  configDirectory: {
    default: null,
    inputs: [
      {
        group: 'Everyday',
        flag: ['--config <dir>', 'the directory with glyn.yaml and your code (default: ./config)'],
      },
    ],
  },
  dataDirectory: {
    // A malformed path would create an empty data directory next to the intended one.
    check(path) {
      if (typeof path !== 'string' || !malformedPath.test(path) || existsSync(path)) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `dataDirectory is ${JSON.stringify(path)}; allowed: a folder, without surrounding quotes or a trailing newline, and with ~ expanded`,
      )
    },
    inputs: [
      {
        group: 'Everyday',
        flag: [
          '--data-dir <dir>',
          'the directory for the identity, history, read models and control socket of this node (default: ./data)',
        ],
        value: () => connectionValues['data-dir'],
      },
    ],
  },
  listen: {
    default: ['/ip4/127.0.0.1/tcp/0'],
    setting: {
      group: 'Everyday',
      flag: [
        '--listen <address>',
        'listen for other nodes on this host:port, ws:// or wss:// URL, or multiaddr, such as 0.0.0.0:4001; repeatable',
      ],
      value: ({ tcpAddress }) => ({
        schema: tcpAddress.array().min(1),
        allowed: 'host:port, such as 127.0.0.1:4001, a ws:// or wss:// URL, or a multiaddr with /tcp/',
        isList: true,
      }),
    },
  },
  bootstrap: {
    default: [],
    setting: {
      group: 'Everyday',
      flag: [
        '--bootstrap <address>',
        'join through this member, such as node-1:4001 or wss://example.org/glyn; a name may resolve to several hosts; repeatable',
      ],
      value: ({ contactAddress: { schema, allowed } }) => ({ schema: schema.array(), allowed, isList: true }),
    },
  },
  expect: {
    setting: {
      group: 'Everyday',
      flag: ['--expect <count>', 'form a new cluster once this many empty nodes have found each other'],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, expectMax).optional(),
        allowed: `a whole number from 1 to ${expectMax}: how many empty nodes form the cluster`,
      }),
    },
  },
} as const satisfies OptionRows
