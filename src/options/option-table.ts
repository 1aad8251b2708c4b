// The single table of node options. The name check and the defaults of `createNode`, the flags of `start` and `dev`, the
// GLYN_* variables, the keys of glyn.yaml and docs/settings.md are all derived from it.
import { existsSync } from 'node:fs'
import { GlynError } from '../core/errors.ts'
import { clusterDefaults, limits } from '../core/limits.ts'
import { silentLog } from '../core/log.ts'
import type { NodeOptions } from './node-options.ts'
import type { SettingValue, ValueKinds } from './setting-values.ts'

/** A flag of `start`. Its name also determines the variable and the key in glyn.yaml. */
export interface Setting<Value = unknown> {
  /** The flag with its argument, and its description in `--help`. The row's `default` is appended to the description. */
  readonly flag: readonly [usage: `--${string}`, description: string]
  /** Omitted only for `--config`, which is resolved first because it locates glyn.yaml. */
  readonly value?: (kinds: ValueKinds) => SettingValue<Value>
}

/** A row with neither `setting` nor `inputs` is an option that only the library has. */
export interface OptionRow<Value> {
  /** The default of the library, and of `setting`. */
  readonly default?: Value
  /** Validates a value that was passed to `createNode`. Throws INVALID_ARGUMENT. */
  check?(value: Value): void
  /** The setting whose value `start` passes as this option. */
  readonly setting?: Required<Setting<Value | undefined>>
  /** The settings from which `start` builds this option in code, for example by reading a file. */
  readonly inputs?: readonly Setting[]
}

/** This is more nodes than a deployment plausibly starts at once. */
const expectMax = 100
const keepAliveMsMax = 86_400_000
/** The memory limit of a thread. */
const answerMbHighest = 512
/** Matches a path with leftover quotes, a trailing newline or an unexpanded `~`. */
const malformedPath = /^~(?=$|[/\\])|^(["']).*\1$|[\r\n]$/s

/** The rows are in the order of `--help`. */
export const optionTable = {
  topic: {
    setting: {
      flag: [
        '--topic <topic>',
        'required, here, as GLYN_TOPIC or in glyn.yaml: the gossipsub topic that committed events are published on',
      ],
      value: ({ identifier }) => identifier,
    },
  },
  scope: {
    default: clusterDefaults.scope,
    setting: {
      flag: ['--scope <scope>', 'the namespace of the registry; nodes of two scopes never meet'],
      value: ({ identifier }) => identifier,
    },
  },
  configDirectory: {
    default: null,
    inputs: [
      { flag: ['--config <dir>', 'the folder with aggregates/, queries/ and glyn.yaml (default: ./config)'] },
    ],
  },
  dataDirectory: {
    // A malformed path would create an empty data directory next to the intended one.
    check(path) {
      if (typeof path !== 'string' || !malformedPath.test(path) || existsSync(path)) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `dataDirectory is ${JSON.stringify(path)}; allowed: a folder, without quotes or a line end around it, and with its whole path in place of ~`,
      )
    },
    inputs: [
      {
        flag: ['--data-dir <dir>', 'identity, history, read models and the control socket (default: ./data)'],
        value: ({ z }) => ({
          schema: z.string().min(1).default('./data'),
          allowed: 'a folder',
          isPath: true,
        }),
      },
    ],
  },
  store: {
    inputs: [
      {
        flag: [
          '--store <store>',
          'sqlite; memory: gone when the node stops; or postgres://user:password@host/database, which all nodes share and which better stands in GLYN_STORE (default: sqlite)',
        ],
        value: ({ z }) => ({
          schema: z
            .string()
            .regex(/^(sqlite|memory|postgres(ql)?:\/\/.+)$/)
            .default('sqlite'),
          allowed: 'sqlite, memory, postgres://user:password@host:5432/database',
          hasSecret: true,
        }),
      },
    ],
  },
  listen: {
    default: ['/ip4/127.0.0.1/tcp/0'],
    setting: {
      flag: ['--listen <multiaddr>', 'where other nodes connect; several times'],
      value: ({ tcpAddress }) => ({
        schema: tcpAddress.array().min(1),
        allowed: 'multiaddrs with /tcp/, such as /ip4/127.0.0.1/tcp/4001',
        isList: true,
      }),
    },
  },
  announce: {
    setting: {
      flag: ['--announce <multiaddr>', 'tell others these addresses instead; several times'],
      value: ({ tcpAddress }) => ({
        schema: tcpAddress.array().default([]),
        allowed: 'multiaddrs with /tcp/, such as /dns4/node-1.example.org/tcp/4001',
        isList: true,
      }),
    },
  },
  bootstrap: {
    default: [],
    setting: {
      flag: [
        '--bootstrap <address>',
        'join through this member, such as node-1:4001; a name may stand for several hosts; several times',
      ],
      value: ({ contactAddress: { schema, allowed } }) => ({ schema: schema.array(), allowed, isList: true }),
    },
  },
  expect: {
    setting: {
      flag: ['--expect <count>', 'so many empty nodes form one cluster when all of them are there'],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, expectMax).optional(),
        allowed: `a whole number from 1 to ${expectMax}: how many empty nodes form the cluster`,
      }),
    },
  },
  partitions: {
    default: clusterDefaults.partitions,
    setting: {
      flag: ['--partitions <count>', 'fixed when the cluster forms'],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, limits.partitionsMax),
        allowed: `a whole number from 1 to ${limits.partitionsMax}`,
      }),
    },
  },
  replicas: {
    default: 3,
    setting: {
      flag: ['--replicas <count>', 'voters of a partition at most, an odd number'],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, limits.replicasMax).refine(count => count % 2 === 1),
        allowed: `an odd number from 1 to ${limits.replicasMax}`,
      }),
    },
  },
  replaceAfterMs: {
    setting: {
      flag: [
        '--replace-after <time>',
        'how long a member may be missing before others take its replicas; 0: never (default: 10m)',
      ],
      value: ({ duration }) => ({
        schema: duration.optional(),
        allowed: '0 (never), or a time such as 90s, 10m, 2h',
      }),
    },
  },
  compressAfter: {
    check(count) {
      if (Number.isSafeInteger(count) && count >= 0) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `compressAfter is ${count}; allowed: a whole number of events, such as 1000000, or left out`,
      )
    },
    setting: {
      flag: [
        '--compress-after <events>',
        'compress old events, and keep so many of the newest as they are, such as 1000000 (default: compress none)',
      ],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(0, Number.MAX_SAFE_INTEGER).optional(),
        allowed: 'a whole number of events, such as 1000000',
      }),
    },
  },
  archive: {
    setting: {
      flag: [
        '--archive <place>',
        'copy the history there all the time, such as file:///mnt/archive or s3://bucket/prefix; the same for all members (default: nowhere)',
      ],
      value: ({ archiveLocation }) => archiveLocation,
    },
  },
  keysTo: {
    setting: {
      flag: [
        '--keys-to <place>',
        'keep the newest copy of the keys of encrypted data there, which is no place of the archive (default: nowhere)',
      ],
      value: ({ archiveLocation }) => archiveLocation,
    },
  },
  keepLocalMs: {
    setting: {
      flag: [
        '--keep-local <time>',
        'leave compressed events to the archive when they are so old, such as 30d (default: keep all)',
      ],
      value: ({ duration }) => ({
        schema: duration.refine(ms => ms > 0).optional(),
        allowed: 'a time above 0 with its unit, such as 12h, 30d',
      }),
    },
  },
  archiveAlone: {
    setting: {
      flag: ['--archive-alone', 'with --keep-local: also when no other voter keeps them (default: false)'],
      value: ({ toggle }) => toggle,
    },
  },
  zone: {
    setting: {
      flag: [
        '--zone <zone>',
        'what fails at once with this node, such as a room: voters of a partition avoid a common one',
      ],
      value: ({ label }) => label,
    },
  },
  role: {
    default: 'full',
    setting: {
      flag: ['--role <role>', 'full, or query: holds no replicas'],
      value: ({ z }) => ({ schema: z.enum(['full', 'query']), allowed: 'full, query' }),
    },
  },
  http: {
    inputs: [
      {
        flag: [
          '--http <host:port>',
          'the HTTP API over TCP too, and a dashboard at /; off loopback with a token only',
        ],
        value: ({ hostAndPort }) => ({
          schema: hostAndPort.optional(),
          allowed: 'host:port, such as 127.0.0.1:8080',
        }),
      },
      {
        flag: ['--http-token-file <file>', 'the token of the HTTP API; or set GLYN_HTTP_TOKEN'],
        value: ({ file }) => file('a file'),
      },
      {
        flag: ['--http-cert <file>', 'TLS for --http: its certificate in PEM; read again when it changes'],
        value: ({ file }) => file('a file with a certificate in PEM'),
      },
      {
        flag: ['--http-key <file>', 'the key of that certificate'],
        value: ({ file }) => file('a file with the key of http-cert in PEM'),
      },
      {
        flag: [
          '--http-client-ca <file>',
          'the authority of client certificates: the common name is the caller, with the rights of the token of that name',
        ],
        value: ({ file }) => file('a file with a certificate in PEM'),
      },
      {
        flag: [
          '--http-origin <url>',
          'where browsers open this node behind a proxy, such as https://glyn.example.org; several times',
        ],
        value: ({ z, httpUrl }) => ({
          schema: z.array(httpUrl.transform(url => new URL(url).origin)).default([]),
          allowed: 'the address that browsers show, such as https://glyn.example.org',
          isList: true,
        }),
      },
      {
        flag: [
          '--http-ticket-origin <url>',
          'an origin whose pages may use restricted tickets (CORS), such as https://shop.example.org; repeatable',
        ],
        value: ({ z, httpUrl }) => ({
          schema: z.array(httpUrl).default([]),
          allowed: 'the exact origin of a page, such as https://shop.example.org',
          isList: true,
        }),
      },
      {
        flag: [
          '--http-keep-alive <duration>',
          'how long an HTTP connection without a call is kept; longer than the load balancer in front keeps it (default: 72s)',
        ],
        value: ({ duration }) => ({
          schema: duration.refine(ms => ms > 0 && ms <= keepAliveMsMax).optional(),
          allowed:
            'a time of at most a day, such as 72s, 10m: longer than the load balancer in front keeps it',
        }),
      },
    ],
  },
  answerMbMax: {
    setting: {
      flag: [
        '--answer-mb-max <megabytes>',
        'the largest answer of a query that is given, in MiB (default: 512)',
      ],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, answerMbHighest).optional(),
        allowed: `a whole number from 1 to ${answerMbHighest}`,
      }),
    },
  },
  // `start` always serves the API on the control socket, so the access log does not depend on `--http`.
  control: {
    inputs: [
      {
        flag: [
          '--access-log',
          'a line in the log for each call of the HTTP API, but not for health checks (default: false)',
        ],
        value: ({ toggle }) => toggle,
      },
    ],
  },
  secret: {
    inputs: [
      {
        flag: ['--secret-file <file>', 'the secret of the mesh, made by `glyn-node keygen`'],
        value: ({ file }) => file('a file made by `glyn-node keygen`'),
      },
    ],
  },
  nextSecret: {
    inputs: [
      {
        flag: [
          '--next-secret-file <file>',
          'the secret that will replace it: nodes that have it already are reached',
        ],
        value: ({ file }) => file('a file made by `glyn-node keygen`'),
      },
    ],
  },
  mdns: {
    default: false,
    setting: { flag: ['--mdns', 'find nodes on the local network'], value: ({ toggle }) => toggle },
  },
  name: {
    setting: {
      flag: ['--name <name>', 'a name for people (default: the end of the peer id)'],
      value: ({ label }) => label,
    },
  },
  log: {
    default: silentLog,
    inputs: [
      {
        flag: ['--log-level <level>', 'debug, info, warn, error or silent (default: info)'],
        value: ({ z }) => ({
          schema: z.enum(['debug', 'info', 'warn', 'error', 'silent']).default('info'),
          allowed: 'debug, info, warn, error, silent',
        }),
      },
    ],
  },
  reload: {},
  ownProcess: {},
  aggregates: {},
  queries: {},
  handlers: {},
  processes: {},
  timing: {},
  certificateEnds: {},
  onProgress: {},
  onFatal: {},
  onLeft: {},
  signal: {},
} as const satisfies { readonly [Name in keyof NodeOptions]-?: OptionRow<Required<NodeOptions>[Name]> }

export type OptionTable = typeof optionTable

/** The rows with their option names, in table order. */
export const optionRows = Object.entries(optionTable) as readonly [keyof NodeOptions, OptionRow<unknown>][]
