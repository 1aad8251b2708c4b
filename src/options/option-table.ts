// The single table of node options. The name check and the defaults of `createNode`, the flags of `start` and `dev`, the
// GLYN_* variables, the keys of glyn.yaml and docs/reference/settings.md are all derived from it.

import { existsSync } from 'node:fs'
import { addressRanges, findAddressRange, parseAddressRange } from '../api/address-range.ts'
import { GlynError } from '../core/errors.ts'
import { clusterDefaults, limits } from '../core/limits.ts'
import { silentLog } from '../core/log.ts'
import { pageOriginOf } from '../core/page-origin.ts'
import type { NodeOptions } from './node-options.ts'
import type { ValueKinds } from './setting-values.ts'
import { connectionValues, type SettingValue } from './text-values.ts'

const stopDelayMsMax = 600_000
const codeTimeoutMsMax = 3600_000

/** The headings under which `--help` and docs/reference/settings.md list the flags, in their order. */
export const settingGroups = [
  'Everyday',
  'Cluster',
  'Node',
  'Network',
  'Archive and tiered storage',
  'HTTP API',
  'Public listener',
  'Logging',
] as const
export type SettingGroup = (typeof settingGroups)[number]

/** A flag of `start`. Its name also determines the variable and the key in glyn.yaml. */
export interface Setting<Value = unknown> {
  readonly group: SettingGroup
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
const sharedThreadsMax = 64
/** Matches a path with leftover quotes, a trailing newline or an unexpanded `~`. */
const malformedPath = /^~(?=$|[/\\])|^(["']).*\1$|[\r\n]$/s

/** Within each group, `--help` lists the flags in the order of these rows. */
export const optionTable = {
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
  scope: {
    default: clusterDefaults.scope,
    setting: {
      group: 'Cluster',
      flag: ['--scope <scope>', 'the namespace of the cluster; nodes with different scopes never connect'],
      value: () => connectionValues.scope,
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
  store: {
    inputs: [
      {
        group: 'Node',
        flag: [
          '--store <store>',
          'where events are stored: sqlite, memory (lost when the node stops), or a postgres:// URL that all nodes share; with ?mode=log, the database holds everything and the data directory is only a cache; without it, you get the frozen shared store, which lacks erasure, unique values, groups, retention, the global order and backups; the URL also takes poolSize, connectTimeoutMs and statementTimeoutMs; set a URL with a password in GLYN_STORE (default: sqlite)',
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
  keysStore: {
    setting: {
      group: 'Node',
      flag: [
        '--keys-store <url>',
        'with --store …?mode=log: the PostgreSQL database for the encryption keys, which an aggregate with a subject requires; set a URL with a password in GLYN_KEYS_STORE',
      ],
      value: ({ z }) => ({
        schema: z
          .string()
          .regex(/^postgres(ql)?:\/\/.+$/)
          .optional(),
        allowed: 'postgres://user:password@host:5432/database',
        hasSecret: true,
      }),
    },
  },
  sharedThreads: {
    check(count) {
      if (Number.isInteger(count) && count >= 1 && count <= sharedThreadsMax) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `sharedThreads is ${count}; allowed: a whole number from 1 to ${sharedThreadsMax}, or left out`,
      )
    },
    setting: {
      group: 'Node',
      flag: [
        '--shared-threads <count>',
        'let queries share this many threads, such as 2, and handlers and activities as many others; this saves memory, but isolates them less (default: a thread per file)',
      ],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, sharedThreadsMax).optional(),
        allowed: `a whole number from 1 to ${sharedThreadsMax}`,
      }),
    },
  },
  threadPreload: {
    check(path) {
      if (typeof path === 'string' && existsSync(path)) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `threadPreload is ${JSON.stringify(path)}; allowed: the path of a module that exists`,
      )
    },
    setting: {
      group: 'Node',
      flag: [
        '--thread-preload <file>',
        'a module that the threads of queries, handlers, activities and routes load first, such as a telemetry SDK',
      ],
      value: ({ file }) => file('the path of a JavaScript or TypeScript module'),
    },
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
  listenTls: {},
  announce: {
    setting: {
      group: 'Network',
      flag: [
        '--announce <address>',
        'a host:port, ws:// or wss:// URL, or multiaddr to advertise instead of the listen addresses; repeatable',
      ],
      value: ({ tcpAddress }) => ({
        schema: tcpAddress.array().default([]),
        allowed:
          'host:port, such as node-1.example.org:4001, a ws:// or wss:// URL, or a multiaddr with /tcp/',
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
  partitions: {
    default: clusterDefaults.partitions,
    setting: {
      group: 'Cluster',
      flag: ['--partitions <count>', 'the number of partitions, which is fixed when the cluster forms'],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, limits.partitionsMax),
        allowed: `a whole number from 1 to ${limits.partitionsMax}`,
      }),
    },
  },
  replicas: {
    default: 3,
    setting: {
      group: 'Cluster',
      flag: ['--replicas <count>', 'the maximum number of voters per partition, an odd number'],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, limits.replicasMax).refine(count => count % 2 === 1),
        allowed: `an odd number from 1 to ${limits.replicasMax}`,
      }),
    },
  },
  replaceAfterMs: {
    setting: {
      group: 'Cluster',
      flag: [
        '--replace-after <duration>',
        'how long a member may be down before its replicas move to other nodes; 0 means never (default: 10m)',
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
      group: 'Archive and tiered storage',
      flag: [
        '--compress-after <events>',
        'compress all but this many of the newest events, such as 1000000 (default: off)',
      ],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(0, Number.MAX_SAFE_INTEGER).optional(),
        allowed: 'a whole number of events, such as 1000000',
      }),
    },
  },
  archive: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--archive <location>',
        'back up the history continuously to this location, such as file:///mnt/archive or s3://bucket/prefix; use the same on all members (default: off)',
      ],
      value: ({ archiveLocation }) => archiveLocation,
    },
  },
  keysTo: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--keys-to <location>',
        'back up the encryption keys to this location, which must be separate from the archive (default: off)',
      ],
      value: ({ archiveLocation }) => archiveLocation,
    },
  },
  keepLocalMs: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--keep-local <duration>',
        'offload compressed events older than this to the archive, such as 30d (default: off)',
      ],
      value: ({ duration }) => ({
        schema: duration.refine(ms => ms > 0).optional(),
        allowed: 'a time above 0 with its unit, such as 12h, 30d',
      }),
    },
  },
  archiveAlone: {
    setting: {
      group: 'Archive and tiered storage',
      flag: [
        '--archive-alone',
        'with --keep-local: offload events even if no other voter keeps them, so that the archive may hold the only copy (default: false)',
      ],
      value: ({ toggle }) => toggle,
    },
  },
  zone: {
    setting: {
      group: 'Cluster',
      flag: [
        '--zone <zone>',
        'the failure domain of this node, such as a data centre; voters are spread across zones',
      ],
      value: ({ label }) => label,
    },
  },
  joinOnly: {
    check(isSet) {
      if (typeof isSet === 'boolean') return
      throw new GlynError('INVALID_ARGUMENT', `joinOnly is ${JSON.stringify(isSet)}; allowed: true, false`)
    },
    setting: {
      group: 'Cluster',
      flag: [
        '--join-only',
        'never form a cluster, so that a missing volume cannot start a second history (default: false)',
      ],
      value: ({ toggle }) => toggle,
    },
  },
  holdLevel: {
    setting: {
      group: 'Cluster',
      flag: [
        '--hold-level',
        'keep the cluster level from rising, so that an upgrade of glyn-node can still be rolled back (default: false)',
      ],
      value: ({ toggle }) => toggle,
    },
  },
  role: {
    default: 'full',
    setting: {
      group: 'Node',
      flag: ['--role <role>', 'full, or query for a node that holds no replicas'],
      value: ({ z }) => ({ schema: z.enum(['full', 'query']), allowed: 'full, query' }),
    },
  },
  users: {
    setting: {
      group: 'HTTP API',
      flag: [
        '--users',
        'accept the JWTs of signed-in users by the rules in config/users.ts, and refuse anonymous HTTP calls (default: false)',
      ],
      value: ({ toggle }) => toggle,
    },
  },
  http: {
    inputs: [
      {
        group: 'Everyday',
        flag: [
          '--http <host:port>',
          'serve the HTTP API and the dashboard on this address; beyond loopback, it needs an access token',
        ],
        value: ({ hostAndPort }) => ({
          schema: hostAndPort.optional(),
          allowed: 'host:port, such as 127.0.0.1:8080',
        }),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-token-file <file>',
          'the file with the access token of the HTTP API; or set GLYN_HTTP_TOKEN',
        ],
        value: () => connectionValues['http-token-file'],
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-cert <file>',
          'the PEM certificate that enables TLS for --http, and for a wss:// address in --listen; reloaded when it changes',
        ],
        value: ({ file }) => file('a PEM certificate file'),
      },
      {
        group: 'HTTP API',
        flag: ['--http-key <file>', 'the private key of --http-cert'],
        value: ({ file }) => file('a PEM file with the private key of http-cert'),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-client-ca <file>',
          'the CA for client certificates; a client gets the permissions of the access token that has its common name',
        ],
        value: ({ file }) => file('a PEM certificate file'),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-origin <url>',
          'an origin at which browsers reach this node through a proxy, such as https://glyn.example.org; repeatable',
        ],
        value: ({ z, httpUrl }) => ({
          schema: z.array(httpUrl.transform(url => new URL(url).origin)).default([]),
          allowed: 'the address that browsers show, such as https://glyn.example.org',
          isList: true,
        }),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-ticket-origin <url>',
          'an origin whose pages may use restricted tickets (CORS), such as https://shop.example.org; repeatable',
        ],
        value: ({ z }) => ({
          schema: z.array(z.string().refine(address => pageOriginOf(address) !== undefined)).default([]),
          allowed: 'the exact origin of a page, such as https://shop.example.org',
          isList: true,
        }),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-keep-alive <duration>',
          'how long an idle HTTP connection stays open; must exceed the idle timeout of your load balancer (default: 72s)',
        ],
        value: ({ duration }) => ({
          schema: duration.refine(ms => ms > 0 && ms <= keepAliveMsMax).optional(),
          allowed:
            'a time of at most a day, such as 72s, 10m: longer than the idle timeout of your load balancer',
        }),
      },
    ],
  },
  web: {
    check(web) {
      if (!Number.isInteger(web?.port))
        throw new GlynError(
          'INVALID_ARGUMENT',
          'web has no port; allowed: an object such as { port: 3000 }, or left out',
        )
      if (!Array.isArray(web?.trustedProxies ?? []))
        throw new GlynError(
          'INVALID_ARGUMENT',
          "web.trustedProxies is not a list; allowed: a list such as ['10.0.0.0/8'], or left out",
        )
      for (const range of web?.trustedProxies ?? []) parseAddressRange(range)
    },
    inputs: [
      {
        group: 'Public listener',
        flag: [
          '--web <host:port>',
          'serve config/routes, static files and the API of signed-in users on this address, and no administration',
        ],
        value: ({ hostAndPort }) => ({
          schema: hostAndPort.optional(),
          allowed: 'host:port, such as 0.0.0.0:3000',
        }),
      },
      {
        group: 'Public listener',
        flag: ['--web-static <folder>', 'the folder with the built page, such as dist'],
        value: ({ file }) => file('a folder'),
      },
      {
        group: 'Public listener',
        flag: [
          '--web-cert <file>',
          'the PEM certificate that enables TLS and HTTP/2 for --web; reloaded when it changes',
        ],
        value: ({ file }) => file('a PEM certificate file'),
      },
      {
        group: 'Public listener',
        flag: ['--web-key <file>', 'the private key of --web-cert'],
        value: ({ file }) => file('a PEM file with the private key of web-cert'),
      },
      {
        group: 'Public listener',
        flag: [
          '--web-trusted-proxy <address>',
          'the address or range of a proxy whose X-Forwarded-For and X-Forwarded-Proto headers --web believes; repeatable',
        ],
        value: ({ z }) => ({
          schema: z.array(z.string().refine(text => findAddressRange(text) !== undefined)).default([]),
          allowed: addressRanges,
          isList: true,
        }),
      },
    ],
  },
  answerMbMax: {
    setting: {
      group: 'HTTP API',
      flag: [
        '--answer-mb-max <megabytes>',
        'the maximum size of the answer to a query, in MiB (default: 512)',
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
        group: 'Logging',
        flag: ['--access-log', 'log every HTTP request except health checks (default: false)'],
        value: ({ toggle }) => toggle,
      },
    ],
  },
  secret: {
    inputs: [
      {
        group: 'Everyday',
        flag: ['--secret-file <file>', 'the file with the cluster secret, from `glyn-node keygen`'],
        value: () => connectionValues['secret-file'],
      },
    ],
  },
  nextSecret: {
    inputs: [
      {
        group: 'Network',
        flag: [
          '--next-secret-file <file>',
          'during a rotation, the file with the other secret; the node also dials with it',
        ],
        value: ({ file }) => file('a file made by `glyn-node keygen`'),
      },
    ],
  },
  mdns: {
    default: false,
    setting: {
      group: 'Network',
      flag: ['--mdns', 'discover nodes on the local network with multicast DNS'],
      value: ({ toggle }) => toggle,
    },
  },
  name: {
    setting: {
      group: 'Node',
      flag: ['--name <name>', 'a human-readable name for this node (default: the end of the peer id)'],
      value: ({ label }) => label,
    },
  },
  codeTimeoutMs: {
    check(limitMs) {
      if (typeof limitMs === 'number' && limitMs >= 0 && limitMs <= codeTimeoutMsMax) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `codeTimeoutMs is ${limitMs}; allowed: a number of milliseconds up to ${codeTimeoutMsMax}, or 0 for no limit`,
      )
    },
    setting: {
      group: 'Node',
      flag: [
        '--code-timeout <duration>',
        'how long one call of an aggregate, a process manager or a rule for users may run; 0 means no limit (default: 10s)',
      ],
      value: ({ duration }) => ({
        schema: duration.refine(ms => ms <= codeTimeoutMsMax).optional(),
        allowed: '0 (no limit), or a time of at most 1h, such as 30s',
      }),
    },
  },
  stopDelayMs: {
    check(delayMs) {
      if (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= stopDelayMsMax) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `stopDelayMs is ${delayMs}; allowed: a number of milliseconds from 0 to ${stopDelayMsMax}, or left out`,
      )
    },
    setting: {
      group: 'Node',
      flag: [
        '--stop-delay <duration>',
        'how long a stopping node fails /readyz but keeps serving, so that a load balancer can notice (default: 0)',
      ],
      value: ({ duration }) => ({
        schema: duration.refine(ms => ms <= stopDelayMsMax).optional(),
        allowed: '0, or a time of at most 10m, such as 5s',
      }),
    },
  },
  log: {
    default: silentLog,
    inputs: [
      {
        group: 'Logging',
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

export const nameOf = ({ flag: [usage] }: Setting): string => usage.slice('--'.length).replace(/ .*/, '')

/** The names of the settings of a node, such as `keep-local`, in table order. */
export const settingNames = optionRows
  .flatMap(([, { setting, inputs = [] }]) => (setting === undefined ? inputs : [setting, ...inputs]))
  .flatMap(setting => (setting.value === undefined ? [] : [nameOf(setting)]))
