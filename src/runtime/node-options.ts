// What it takes to start a node. `createNode(options)` reads nothing else: no environment, no files but these folders.
import type { AnyAggregate } from '../core/aggregate.ts'
import { type Log, silentLog } from '../core/log.ts'
import type { AnyQuery, AnyQueryFunction } from '../query/define-query.ts'
import type { AnyHandler, AnyHandlerFunction } from '../reaction/define-handler.ts'
import type { AnyProcess } from '../reaction/define-process.ts'
import type { TlsFiles } from '../server/tls-files.ts'
import type { GlynStore } from './glyn-store.ts'
import type { InnerStore } from './inner-store.ts'

/** What `createNode` takes. `topic` and `dataDirectory` have to be given. */
export interface NodeOptions {
  /** The gossipsub topic that committed events are published on. May be left out where a `glynStore` says it. */
  readonly topic?: string
  /** The namespace of the registry: nodes of two scopes never see each other. */
  readonly scope?: string
  /**
   * Where identity, history and read models rest; null keeps everything in memory. May be left out where `sqliteStore` or
   * `memoryStore` says it. With a shared store it holds the node's identity, votes and read models, and no events.
   */
  readonly dataDirectory?: string | null
  /**
   * Where events rest: `sqliteStore({ path })` or `memoryStore()`, replicated by the nodes themselves; a shared store
   * (`postgresStore`, or your own), which all nodes of the cluster reach and which the node opens and closes; or one of
   * these in a `glynStore`. When left out: SQLite in the data directory.
   */
  readonly store?: InnerStore | GlynStore
  /** The folder with `aggregates/`, `queries/`, `handlers/` and `processes/`; null loads no files. */
  readonly configDirectory?: string | null
  /**
   * For development, as `glyn-node dev`: files of aggregates, handlers and processes count as soon as they change, as those of queries
   * always do. Left out: the node goes on with the code that it started with, and its log says which files have changed.
   */
  readonly reload?: boolean
  /** Multiaddrs. Beyond loopback only with `secret`: throws INSECURE_LISTEN. */
  readonly listen?: readonly string[]
  /** Multiaddrs to tell others instead of those listened on. */
  readonly announce?: readonly string[]
  /**
   * Where members are, to join through: `node-1:4001`, or multiaddrs with or without `/p2p/…`. A name may stand for several hosts.
   * Empty forms a cluster, or comes back to the own one.
   */
  readonly bootstrap?: readonly string[]
  /**
   * So many empty nodes form one cluster when all of them are there. One that meets a member joins instead; on a node that belongs to
   * a cluster this means nothing.
   */
  readonly expect?: number
  /** Data partitions, 1 to `limits.partitionsMax`. Fixed when the cluster forms. */
  readonly partitions?: number
  /** Voters per partition at most, odd, 1 to `limits.replicasMax`. Of a new cluster: later `changeSettings` changes it. */
  readonly replicas?: number
  /**
   * After a member has been missing for so long, its replicas go to others, where there are enough; they come back with it. 0: never.
   * Ten minutes when left out. Of a new cluster, as `replicas`.
   */
  readonly replaceAfterMs?: number
  /**
   * Old events are compressed, to a quarter of their size or less, while more than so many of the newest stay as they are. Left out: all
   * stay. Each node decides for itself; once some are compressed, releases before 0.4 cannot open the data directory.
   */
  readonly compressAfter?: number
  /**
   * A place outside of the cluster that the history is copied to all the time, some ten seconds behind: `file:///mnt/archive`, or
   * `s3://bucket/prefix`, which needs the package `@aws-sdk/client-s3`. The same for
   * all members. `glyn-node restore` makes a new cluster from it, as it was at any moment.
   */
  readonly archive?: string
  /** Another place than the archive, for the newest copy of the keys of encrypted data; older copies are deleted. The same for all members. */
  readonly keysTo?: string
  /**
   * Compressed events that are older rest in the archive only, and no longer on this node; whoever reads them gets them from there. They leave
   * when this node has read them back there, everybody has handled them, and another voter keeps them. Needs `archive` and `compressAfter`.
   * Left out: all stay. Each node decides for itself; once some have left, it starts only with an archive.
   */
  readonly keepLocalMs?: number
  /** With `keepLocalMs`: no other voter has to keep old events. The archive may then have the only copy. */
  readonly archiveAlone?: boolean
  /** What fails at once with this node, such as a room or a data centre: voters of a partition are in different ones where possible. */
  readonly zone?: string
  /** `query` holds no replicas and answers queries only. */
  readonly role?: 'full' | 'query'
  /** For people; the end of the peer id when left out. */
  readonly name?: string
  /** The bytes of the swarm key file: only nodes with the same secret can connect. */
  readonly secret?: Uint8Array
  /** The one that will replace it. The node also connects to nodes that have only that one. */
  readonly nextSecret?: Uint8Array
  /**
   * True: the commands of `glyn-node` reach this node through `control.sock` in its data directory. A path puts the socket elsewhere.
   * Left out: there is none.
   */
  readonly control?: boolean | string
  /** The HTTP API over TCP, with the dashboard at `/`. Beyond loopback only with a token: throws INSECURE_LISTEN. */
  readonly http?: HttpOptions
  /** The largest answer of a query that is given, as JSON, in MiB. Default 512, the memory of its thread. */
  readonly answerMbMax?: number
  /**
   * True: nothing else runs in this process. After some seconds without work the node then releases memory, which holds up the process for
   * about a tenth of a second. `glyn-node start` does so.
   */
  readonly ownProcess?: boolean
  /** Finds nodes on the local network by multicast DNS. */
  readonly mdns?: boolean
  readonly log?: Log
  /** Beside those of the config directory. */
  readonly aggregates?: readonly AnyAggregate[]
  /** Beside those of the config directory. */
  readonly queries?: readonly (AnyQuery | AnyQueryFunction)[]
  /** Beside those of the config directory. They run on the main thread: one that loops holds up the node. */
  readonly handlers?: readonly (AnyHandler | AnyHandlerFunction)[]
  /** Beside those of the config directory. */
  readonly processes?: readonly AnyProcess[]
  /** Raft's pace. `electionTicks` is the lower bound of the election timeout. */
  readonly timing?: {
    readonly tickMs: number
    readonly electionTicks: number
    readonly heartbeatTicks: number
  }
  /**
   * Of a server of your own in front of the node: when its TLS certificate ends, which `status` and an alert tell two weeks before. For
   * `http` the node knows it.
   */
  readonly certificateEnds?: () => Date | null
  /** Told while the node is not ready yet: `joining via /ip4/…`. One line for people. */
  readonly onProgress?: (text: string) => void
  /** The store failed, an invariant broke, or the node was removed (MEMBER_REMOVED): the node has closed itself and acknowledges nothing more. */
  readonly onFatal?: (error: Error) => void
  /** This node has left the cluster, as `leave` asked for, maybe before a restart, and has closed itself. */
  readonly onLeft?: () => void
  /** Gives up starting; the promise rejects with the signal's reason and everything opened is closed. */
  readonly signal?: AbortSignal
}

/** Where a node answers HTTP. */
export interface HttpOptions {
  /** `127.0.0.1` when left out. */
  readonly host?: string
  /** 0 takes a free one; `node.http` says which. */
  readonly port: number
  /** Callers send it as `authorization: Bearer <token>`. */
  readonly token?: string
  /** PEM files for TLS: `{ cert, key, clientCa? }`. They are read again when they change. */
  readonly tls?: TlsFiles
  /** Where browsers open this node behind a proxy: `https://glyn.example.org`. */
  readonly origins?: readonly string[]
  /** A line in the log for each call, but not for health checks. */
  readonly accessLog?: boolean
  /** A connection without a call is kept so long. Default 72 000. A load balancer in front must let go of it earlier. */
  readonly keepAliveMs?: number
}

/** The options with everything decided that may be left out. */
export type CompleteNodeOptions = NodeOptions &
  Required<Pick<NodeOptions, keyof typeof nodeDefaults | 'topic' | 'dataDirectory'>>

/** What is taken when an option is left out: one node on loopback, with the usual number of partitions. */
export const nodeDefaults = {
  scope: 'default',
  configDirectory: null,
  listen: ['/ip4/127.0.0.1/tcp/0'],
  bootstrap: [],
  partitions: 32,
  replicas: 3,
  role: 'full',
  mdns: false,
  log: silentLog,
} as const satisfies Partial<NodeOptions>
