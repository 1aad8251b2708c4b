// The public types of the test cluster.

import type { GlynNode } from '../../api/glyn-node.ts'
import type { QueryVerification } from '../../api/readers/queries-api.ts'
import type { Duration } from '../../core/text/delay.ts'
import type { RouteDefinition } from '../../features/routes/index.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import type { StepContext } from '../../readers/process/workflow/flow.ts'
import type { Moment } from '../../time/moment.ts'
import type { GivenClaims } from '../given-user.ts'

/** The name of a node in a test cluster. A cluster of one node has only `a`. */
export type TestNodeName = 'a' | 'b' | 'c'

/** The options of {@link createTestCluster}. A definition given in code replaces the one of the same name in `configDirectory`. */
export interface TestClusterOptions<Size extends 1 | 3 = 1 | 3>
  extends Pick<NodeOptions, 'aggregates' | 'queries' | 'handlers' | 'processes' | 'users'> {
  /** The number of nodes. Default 1. */
  readonly nodes?: Size
  /** Routes by the names that their files would have. */
  readonly routes?: Readonly<Record<string, RouteDefinition>>
  /** The folder with `aggregates/`, `queries/`, `handlers/`, `processes/` and `routes/`. Its code runs on the main thread. */
  readonly configDirectory?: string | URL
  /** Determines network delays, elections and generated ids. The same seed gives the same run. Default 1. */
  readonly seed?: number
  /** The cluster's time at the start, as a `Date` or in ISO 8601. Default `2026-01-01T00:00:00Z`. */
  readonly startTime?: Moment
  /** The number of data partitions. Defaults to that of glyn.yaml in `configDirectory`, or else 4. */
  readonly partitions?: number
  /** The real time that one call of a handler, or of a query function, may spend on I/O before the test fails. Default 3000. */
  readonly ioTimeoutMs?: number
  /**
   * If true, `advance` makes every retry at its time, as production does. By default, a handler, process manager or query that keeps
   * failing is retried less often, which makes a long `advance` cheaper.
   */
  readonly exactRetries?: boolean
  /**
   * Replaces the code of steps, by the names of their workflow and of the step: `{ fulfil: { label: () => 'L-1' } }`. A fake
   * receives the step's context and the id of the run.
   */
  readonly steps?: Readonly<
    Record<string, Readonly<Record<string, (context: StepContext & { readonly run: string }) => unknown>>>
  >
}

/**
 * The definitions that a node runs after a restart. Each field replaces the option of the same name of {@link createTestCluster}, and the
 * other options still apply. So `{}` is the release that the cluster started with, and mocks in `handlers` outlast a new `configDirectory`.
 */
export type TestRelease = Pick<
  TestClusterOptions,
  'configDirectory' | 'aggregates' | 'queries' | 'handlers' | 'processes' | 'users' | 'routes'
>

/** A signed-in user of a test cluster. A call that the rules do not grant fails with FORBIDDEN. */
export type TestUser = Pick<GlynNode, 'execute' | 'query' | 'loadAggregate'>

/** The options of `fetch` in a test cluster. */
export interface TestRequestInit extends RequestInit {
  /** The claims of the signed-in user, as in `cluster.as`. Without them, the request is anonymous. */
  readonly user?: GivenClaims | undefined
  /** Defaults to the first node that is up. */
  readonly node?: TestNodeName
  /** What the route gets as `clientAddress`. Default `127.0.0.1`. */
  readonly clientAddress?: string
}

/**
 * Real nodes on virtual time, with a network and disks in memory. The clock runs only while the test awaits a call of the cluster or of one
 * of its nodes. A duration is a string such as `500ms`, `90s`, `15m`, `2h` or `28d`.
 */
export interface TestCluster<Size extends 1 | 3 = 1 | 3> extends AsyncDisposable {
  /** The nodes `a`, `b` and `c`. Each stays valid across restarts, and its calls fail with UNAVAILABLE while it is down. */
  readonly nodes: Size extends 3 ? readonly [GlynNode, GlynNode, GlynNode] : readonly [GlynNode]
  /** The log lines of all nodes: `<milliseconds since the start> <node> <level> <message> <fields>`. */
  readonly logs: readonly string[]
  /**
   * Returns a user with these claims, who calls `node` (by default the first one that is up) through the rules of the option `users`. No identity provider is
   * contacted. Unlike over HTTP, the rate is not limited, and errors keep their messages. With `null`, it returns a visitor, whose
   * ungranted calls fail with UNAUTHORIZED.
   */
  as(claims: GivenClaims | null, node?: TestNodeName): TestUser
  /** Calls a route, with its limits and its hidden errors. `logs` has the cause of a failure. The origin is `http://localhost`, unless `path` is a whole URL. */
  fetch(path: string, init?: TestRequestInit): Promise<Response>
  /** The cluster's time, which events carry and timers wait for. `Date.now()` is not affected. */
  now(): Date
  /** The number of timers and messages simulated so far. It measures what a test costs, on any machine. */
  steps(): number
  /**
   * Moves the clock forward and skips the idle time. Timers and schedules fire in order, each at its time, and the whole duration counts for
   * `keepFor`. Work in progress may add up to a second before and after.
   */
  advance(duration: Duration): Promise<void>
  /**
   * Runs until every partition has a leader, and all queries, handlers and processes have caught up. Throws TIMEOUT if that takes more than two
   * minutes of virtual time, as it does while a link is cut or a handler keeps failing.
   */
  settle(): Promise<void>
  /**
   * Settles, and compares the read models of all running nodes with a replay, as `glyn-node queries verify` does. Throws an
   * AssertionError with the rows if one is different, or if a verification fails. The other results are returned.
   */
  verifyQueries(): Promise<readonly (QueryVerification & { readonly node: TestNodeName })[]>
  /**
   * Forgets a subject, waits for the rebuilds, and searches events, metadata, ids, states, process steps and read models for its personal
   * strings, as whole words in any case. Throws an AssertionError that names the location of each hit, or the code that fails on a
   * stand-in. Returns the strings that it searched for. It skips numbers, strings under 3 characters, and values that another
   * subject has in a field of the same name. All nodes must be running.
   */
  verifyErasure(subject: string): Promise<readonly string[]>
  /** Waits for virtual time, which includes the time that `advance` skips meanwhile. A mock uses it to be slow. */
  sleep(duration: Duration): Promise<void>
  /**
   * Lets the clock run until the promise settles. A mock uses it to block until the test releases it. A test uses it to wait for a mock, and
   * gets TIMEOUT after two minutes of virtual time.
   */
  waitFor<Result>(promise: PromiseLike<Result>): Promise<Result>
  /** Stops a node as SIGTERM does: it finishes its work and hands over what it leads. */
  stop(node: TestNodeName): Promise<void>
  /** Stops a node as SIGKILL does. Its pending calls fail with OUTCOME_UNKNOWN. */
  kill(node: TestNodeName): void
  /**
   * Starts a node again with its stored events. If it is running, it is stopped first. The node runs `release` from then on, or else the
   * definitions that it ran last. A release that does not load throws as in {@link createTestCluster}, and leaves the node as it is.
   */
  restart(node: TestNodeName, release?: TestRelease): Promise<void>
  /**
   * Restarts all nodes with a release, as a rolling deployment does: first those that are down, then the others one by one, each when the
   * previous one is ready. It resolves when the new versions of process managers are active. Throws TIMEOUT if a node is not ready after two
   * minutes of virtual time, and leaves the remaining nodes as they are.
   */
  deploy(release: TestRelease): Promise<void>
  /** Cuts the link between two nodes. Without `other`, cuts all links of the node. */
  cut(node: TestNodeName, other?: TestNodeName): void
  /** Repairs the link between two nodes. Without `other`, repairs all links of the node, and without arguments all links. */
  heal(node?: TestNodeName, other?: TestNodeName): void
  /** Stops all nodes and ends their subscriptions. A cluster that is not closed does not keep the process alive. */
  close(): Promise<void>
}
