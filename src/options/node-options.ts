// The options of `createNode`. It reads no environment variables, and no files outside the configured folders.
// Every field needs a row in `option-table.ts`.
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import type { Log } from '../core/log.ts'
import type { GlynStore, InnerStore } from '../features/glyn-store/index.ts'
import type { UsersDefinition } from '../features/users/index.ts'
import type { AnyActivity } from '../readers/activity/define-activity.ts'
import type { AnyHandler, AnyHandlerFunction } from '../readers/handler/define-handler.ts'
import type { AnyProcess } from '../readers/process/define-process.ts'
import type { AnyQuery, AnyQueryFunction } from '../readers/query/define-query.ts'
import type { TlsFiles } from '../server/tls-files.ts'
import type { Store } from '../store/row-store.ts'

/** The options of `createNode`. `topic` and `dataDirectory` are required unless the store supplies them. */
export interface NodeOptions {
  /** The gossipsub topic that committed events are published on. Optional if a `glynStore` supplies it. */
  readonly topic?: string
  /** The namespace of the cluster. Nodes with different scopes never connect. */
  readonly scope?: string
  /**
   * The directory for the identity, the history and the read models. Null keeps everything in memory. Optional if
   * `sqliteStore` or `memoryStore` supplies it.
   */
  readonly dataDirectory?: string | null
  /**
   * Where events are stored. Defaults to SQLite in the data directory.
   * - `sqliteStore({ path })` or `memoryStore()`: the nodes replicate the events.
   * - `postgresLog(options)`, `sharedSqliteStore({ path })` or your own `Store`: that database commits the log, and the data
   *   directory is only a cache. The node closes a `Store` when it stops or fails to start.
   * - Any of these, wrapped in a `glynStore`.
   */
  readonly store?: InnerStore | GlynStore
  /** The folder with `aggregates/`, `queries/`, `handlers/` and `processes/`; null loads no files. Its `glyn.yaml` fills in the options that are left out. */
  readonly configDirectory?: string | null
  /**
   * Reloads aggregate, handler and process files when they change, as `glyn-node dev` does. Query files are always
   * reloaded. If omitted, the node keeps its original code and logs which files have changed.
   */
  readonly reload?: boolean
  /**
   * Where to listen, as `host:port`, `ws://` or `wss://` URLs, or multiaddrs. WebSocket addresses and those beyond
   * loopback throw INSECURE_LISTEN unless `secret` is set.
   */
  readonly listen?: readonly string[]
  /** The PEM files for a `wss://` address in `listen`. They are read again when they change. */
  readonly listenTls?: Pick<TlsFiles, 'cert' | 'key'>
  /** The addresses to advertise instead of the listen addresses, in the same forms. */
  readonly announce?: readonly string[]
  /**
   * The addresses of members to join through: `node-1:4001`, WebSocket URLs, or multiaddrs with or without `/p2p/…`. A
   * name may resolve to several hosts. If empty, the node forms a cluster or rejoins its own.
   */
  readonly bootstrap?: readonly string[]
  /**
   * The number of empty nodes that form a cluster together once all are present. A node that finds an existing member
   * joins it instead. Ignored if the node already belongs to a cluster.
   */
  readonly expect?: number
  /**
   * Forbids forming a cluster, so that a missing volume cannot start a second history. An empty node can still join a
   * cluster, and a restored directory still starts.
   */
  readonly joinOnly?: boolean
  /**
   * The current time in ISO 8601, to confirm that an empty node may form a cluster despite `joinOnly`, or although the archive has
   * an earlier history or cannot be read. It expires after an hour, or when the archive has a history that began later.
   */
  readonly newCluster?: string
  /** Data partitions, 1 to `limits.partitionsMax`. It applies when the cluster forms, and `glyn-node restore --partitions` changes it. */
  readonly partitions?: number
  /**
   * The maximum number of voters per partition: odd, 1 to `limits.replicasMax`. Applies to a new cluster. Use
   * `changeSettings` later.
   */
  readonly replicas?: number
  /**
   * How long a member may be down before its replicas move to other nodes, if there are enough. They move back when it
   * returns. Defaults to ten minutes, and 0 disables it. Applies to a new cluster, like `replicas`.
   */
  readonly replaceAfterMs?: number
  /**
   * Keeps at least this many of the newest events uncompressed, and compresses older ones to a quarter of their size or
   * less. If omitted, nothing is compressed. The setting is per node.
   */
  readonly compressAfter?: number
  /**
   * A location outside the cluster to which the history is copied continuously, with a lag of about ten seconds:
   * a folder, as a path or a `file:` URL, or `s3://bucket/prefix`, which needs the package `@aws-sdk/client-s3`. Use the same value on
   * all members. `glyn-node restore` creates a new cluster from it, at any point in time.
   */
  readonly archive?: string
  /**
   * A location, separate from the archive, for the newest copy of the encryption keys. Older copies are deleted. Use
   * the same value on all members.
   */
  readonly keysTo?: string
  /**
   * The database for the encryption keys, if a database commits the log: a `Store`, or `postgres://user:password@host/database`
   * with `?schema=name` for a schema other than `glyn`. An aggregate with a `subject` requires it. It may be the log's
   * database, but a separate one with short backup retention is safer, because a backup holds keys that are forgotten
   * later. Use the same database on all nodes.
   */
  readonly keysStore?: Store | string
  /**
   * Offloads compressed events older than this to the archive, from which readers then fetch them. The local copy is
   * deleted only when this node has verified the archived copy, all readers have processed the events, and another
   * voter keeps them.
   *
   * Needs `archive` and `compressAfter`. If omitted, all events stay local. The setting is per node. A node that has
   * offloaded events starts only with an archive.
   */
  readonly keepLocalMs?: number
  /** With `keepLocalMs`, offloads events even if no other voter keeps them. The archive may then hold the only copy. */
  readonly archiveAlone?: boolean
  /**
   * The node's failure domain, such as a room or a data centre. The voters of a partition are spread across zones where
   * possible.
   */
  readonly zone?: string
  /**
   * Keeps the cluster level from rising, so that every member can still return to the previous release of glyn-node.
   * Features that need the new level wait meanwhile. The level rises an hour after no member has this option any more.
   */
  readonly holdLevel?: boolean
  /**
   * Runs the aggregates although they cannot read these stored events, which quarantine their aggregates and stop their
   * readers. Each name is one that the refusal of the release has printed, such as `account/Deposited/v1/cents`.
   */
  readonly acceptMisfits?: readonly string[]
  /** `query` holds no replicas and answers queries only. */
  readonly role?: 'full' | 'query'
  /** A human-readable name. Defaults to the end of the peer id. */
  readonly name?: string
  /** The bytes of the swarm key file: only nodes with the same secret can connect. Defaults to the secret of this account. */
  readonly secret?: Uint8Array
  /** The other secret during a rotation. The node also dials with it, but accepts only `secret`. */
  readonly nextSecret?: Uint8Array
  /**
   * If true, `glyn-node` commands reach this node through `control.sock` in its data directory. A string sets the
   * socket's path. If omitted, there is no control socket.
   */
  readonly control?: boolean | string
  /**
   * Serves the HTTP API over TCP, with the dashboard at `/`. Throws INSECURE_LISTEN if it lacks the `token`
   * that it needs.
   */
  readonly http?: HttpOptions
  /**
   * Opens the public listener. It serves the routes in `routes/` of the config directory, a static folder and, with `users`,
   * the API of signed-in users. It serves no administration, and accepts no access token.
   */
  readonly web?: WebOptions
  /**
   * Accepts the JWTs of signed-in users over HTTP, and refuses anonymous calls. With `true`, the rules are in `users.ts` of
   * the config directory, and are reloaded when they change. If omitted, that file is never imported.
   */
  readonly users?: boolean | UsersDefinition
  /** The maximum size of a query result as JSON, in MiB. Defaults to 512, the memory limit of the query's thread. */
  readonly answerMbMax?: number
  /** It has no effect, because a node always rebuilds a query after late entries. */
  readonly onLateEntries?: 'rebuild'
  /**
   * Lets query files share this many threads, and the files of handlers and activities as many others: 1 to 64. That
   * saves about 15 MiB per file, but a file that loops, leaks or crashes then briefly interrupts its neighbours. New,
   * rebuilding and once-failed code still runs alone. If omitted, every file has its own thread. The setting is per node.
   */
  readonly sharedThreads?: number
  /**
   * The path of a module that each thread of a query, handler, activity or route loads first, typically to start a telemetry
   * SDK. It may export `onError(error)`, which receives what your code throws, and `flush()`, which `close` calls.
   */
  readonly threadPreload?: string
  /**
   * Set this if nothing else runs in the OS process, as `glyn-node start` does. The node then releases memory after a
   * few idle seconds, which pauses the process for about 100 ms. It also makes V8 collect garbage earlier under load.
   */
  readonly ownProcess?: boolean
  /** Finds nodes on the local network by multicast DNS. */
  readonly mdns?: boolean
  readonly log?: Log
  /** Aggregates in addition to those of the config directory. */
  readonly aggregates?: readonly AnyAggregate[]
  /** Queries in addition to those of the config directory. */
  readonly queries?: readonly (AnyQuery | AnyQueryFunction)[]
  /**
   * Handlers in addition to those of the config directory. They run on the main thread, so an endless loop blocks the
   * node.
   */
  readonly handlers?: readonly (AnyHandler | AnyHandlerFunction | AnyActivity)[]
  /** Process managers in addition to those of the config directory. */
  readonly processes?: readonly AnyProcess[]
  /** Raft's timing. `electionTicks` is the lower bound of the election timeout. */
  readonly timing?: {
    readonly tickMs: number
    readonly electionTicks: number
    readonly heartbeatTicks: number
  }
  /**
   * Returns the expiry date of the TLS certificate of your own server in front of the node. `status` and an alert warn
   * two weeks ahead. Not needed with `http`.
   */
  readonly certificateEnds?: () => Date | null
  /** Receives human-readable progress lines during startup, such as `joining via /ip4/…`. */
  readonly onProgress?: (text: string) => void
  /**
   * Called if the store fails, an invariant breaks or the node is removed (MEMBER_REMOVED). The node has closed itself
   * and acknowledges nothing more.
   */
  readonly onFatal?: (error: Error) => void
  /** Called when the node has left the cluster and closed itself. The `leave` request may predate a restart. */
  readonly onLeft?: () => void
  /**
   * How long a stopping node first reports that it is not ready, and keeps serving, so that a load balancer can take it out
   * of rotation. `close` takes that much longer. At most ten minutes, and 0 by default.
   */
  readonly stopDelayMs?: number
  /**
   * How long one synchronous call of an aggregate, a process manager or the rules for users may run before it is stopped. A
   * command's timeout above the default extends it. Ten seconds by default, at most an hour, and 0 for no limit.
   */
  readonly codeTimeoutMs?: number
  /** Cancels startup. The promise rejects with the signal's reason, and all resources are closed. */
  readonly signal?: AbortSignal
}

/** The settings of a node's HTTP server. */
export interface HttpOptions {
  /** Defaults to `127.0.0.1`. */
  readonly host?: string
  /** Port 0 picks a free port, which `node.http` reports. */
  readonly port: number
  /** Callers send it as `authorization: Bearer <token>`. It is required, except on loopback with `users` or `tls.clientCa`. */
  readonly token?: string
  /** PEM files for TLS: `{ cert, key, clientCa? }`. They are read again when they change. */
  readonly tls?: TlsFiles
  /** The origins under which browsers reach this node through a proxy, such as `https://glyn.example.org`. */
  readonly origins?: readonly string[]
  /** The origins whose pages may use restricted tickets (CORS), such as `https://shop.example.org`. They gain no other access. */
  readonly ticketOrigins?: readonly string[]
  /** Logs every request except health checks. */
  readonly accessLog?: boolean
  /**
   * How long an idle connection stays open. Defaults to 72,000 ms. A load balancer in front must use a shorter idle
   * timeout.
   */
  readonly keepAliveMs?: number
}

/** The settings of a node's public listener. */
export interface WebOptions extends Pick<HttpOptions, 'host' | 'accessLog' | 'keepAliveMs'> {
  /** Port 0 picks a free port, which `node.web` reports. */
  readonly port: number
  /** The folder with the built page. It must not hold the config directory, the data directory or a key. */
  readonly static?: string
  /** PEM files for TLS, which also enables HTTP/2. They are read again when they change. */
  readonly tls?: Pick<TlsFiles, 'cert' | 'key'>
  /**
   * The addresses or ranges of the proxies in front of this listener, such as `10.0.0.0/8`. In their requests,
   * `X-Forwarded-For` names the client and `X-Forwarded-Proto` the scheme. By default, both headers are ignored.
   */
  readonly trustedProxies?: readonly string[]
}
