// The options for the store, the threads, the time limits and the logging of one node.

import { existsSync } from 'node:fs'
import { GlynError } from '../../core/errors.ts'
import { misfitNamePattern } from '../../core/events/judge-stored.ts'
import { silentLog } from '../../core/log.ts'
import { showValue } from '../../core/text/format.ts'
import type { OptionRows } from '../option-row.ts'

const sharedThreadsMax = 64
const stopDelayMsMax = 600_000
const codeTimeoutMsMax = 3600_000

/** The pattern of a PostgreSQL URL, or of the path of a module. */
const database = String.raw`postgres(ql)?://.+|(?!.*://).+\.[cm]?[jt]s`

const misfitName = 'a name that the refusal has printed, such as account/Deposited/v1/cents'

const alwaysRebuilds =
  'only rebuild, because a node now always rebuilds a query after late entries. Remove the setting'

export const nodeRows = {
  store: {
    inputs: [
      {
        group: 'Node',
        flag: [
          '--store <store>',
          'where events are stored: sqlite, memory (lost when the node stops), or a database that all nodes share, of which the data directory is only a cache: a postgres:// URL, or a module that exports a Store, such as ./store.ts; the URL also takes poolSize, connectTimeoutMs and statementTimeoutMs; set a URL with a password in GLYN_STORE (default: sqlite)',
        ],
        value: ({ z }) => ({
          schema: z
            .string()
            .regex(new RegExp(`^(sqlite|memory|${database})$`))
            .default('sqlite'),
          allowed:
            'sqlite, memory, postgres://user:password@host:5432/database, or a module such as ./store.ts',
          hasSecret: true,
        }),
      },
    ],
  },
  acceptMisfits: {
    default: [],
    check(names) {
      if (Array.isArray(names) && names.every(name => misfitNamePattern.test(name))) return
      throw new GlynError(
        'INVALID_ARGUMENT',
        `acceptMisfits is ${showValue(names, 80)}; allowed: a list, each ${misfitName}`,
      )
    },
    setting: {
      group: 'Node',
      flag: [
        '--accept-misfits <name>',
        'run a release although it cannot read these stored events, which quarantine their aggregates and stop their readers, or would stop these runs of a workflow; repeatable',
      ],
      value: ({ z }) => ({
        schema: z.array(z.string().regex(misfitNamePattern)).default([]),
        allowed: misfitName,
        isList: true,
      }),
    },
  },
  keysStore: {
    setting: {
      group: 'Node',
      flag: [
        '--keys-store <store>',
        'with a database in --store: the postgres:// URL or the module of the database for the encryption keys, which an aggregate with a subject requires; set a URL with a password in GLYN_KEYS_STORE',
      ],
      value: ({ z }) => ({
        schema: z
          .string()
          .regex(new RegExp(`^(${database})$`))
          .optional(),
        allowed: 'postgres://user:password@host:5432/database, or a module such as ./store.ts',
        hasSecret: true,
      }),
    },
  },
  // Every project that `init` of releases up to 0.12.0 has made sets it to `rebuild`.
  onLateEntries: {
    check(mode) {
      if (mode !== 'rebuild')
        throw new GlynError(
          'INVALID_ARGUMENT',
          `onLateEntries is ${showValue(mode)}; allowed: ${alwaysRebuilds}`,
        )
    },
    setting: {
      group: null,
      flag: ['--on-late-entries <action>', ''],
      value: ({ z }) => ({ schema: z.literal('rebuild').optional(), allowed: alwaysRebuilds }),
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
  role: {
    default: 'full',
    setting: {
      group: 'Node',
      flag: ['--role <role>', 'full, or query for a node that holds no replicas'],
      value: ({ z }) => ({ schema: z.enum(['full', 'query']), allowed: 'full, query' }),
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
} as const satisfies OptionRows
