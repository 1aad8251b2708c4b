// Types that describe the last hour of cluster activity: throughput, latency and message flow.

/**
 * The commands of the last hour, summed over all members in steps of `stepSeconds`. Each list starts with the oldest
 * step.
 */
export interface ClusterActivity {
  /** ISO 8601: when the first step began. */
  readonly from: string
  readonly stepSeconds: number
  /** Includes retries of commands that were already accepted. */
  readonly accepted: readonly number[]
  /** Commands that the aggregate rejected. */
  readonly rejected: readonly number[]
  readonly failed: readonly number[]
  /** Approximate median and 99th percentile latency. Null for a step without commands. */
  readonly p50Ms: readonly (number | null)[]
  readonly p99Ms: readonly (number | null)[]
  /** Failed commands by error code. */
  readonly errors: Readonly<Record<string, number>>
  /** The names of members that did not respond. Their commands are not counted. */
  readonly silent: readonly string[]
}

/** Cluster-wide latency of one command type, query question or handler in the last hour. */
export interface SpeedItem {
  /** A `command` is timed from its arrival at the leader until it is durable, regardless of the sender. */
  readonly kind: 'command' | 'query' | 'handler'
  /** `order PlaceOrder`, `orders get`, `receipt`. */
  readonly name: string
  /** Counts per minute, oldest first. The last minute is incomplete. */
  readonly perMinute: readonly number[]
  readonly count: number
  /** Commands that the aggregate rejected. */
  readonly rejected: number
  readonly failed: number
  /** Approximate median and 99th percentile latency. */
  readonly p50Ms: number
  readonly p99Ms: number
}

/** Latency by command type, question and handler. */
export interface Speed {
  /** Sorted by total time, highest first. */
  readonly items: readonly SpeedItem[]
  /** Names of members that did not answer. */
  readonly silent: readonly string[]
}

/** A vertex of the flow graph: an aggregate type or a reader of events. */
export interface FlowBox {
  readonly kind: 'aggregate' | 'process' | 'handler' | 'query' | 'consumer'
  readonly name: string
  /** The aggregate types that a reader's filter names, if any. Releases before 0.7.0 leave it out. */
  readonly aggregateTypes?: readonly string[] | undefined
}

/**
 * An edge of the flow graph: events from an aggregate type to a reader, or commands from a process or handler to an
 * aggregate type.
 */
export interface FlowLine {
  /** An index into `boxes`. */
  readonly from: number
  readonly to: number
  /** The number of events or commands in the last hour. */
  readonly count: number
}

/** The graph of events and commands between aggregate types and their readers. */
export interface Flow {
  readonly boxes: readonly FlowBox[]
  /** Idle readers have edges too. Command edges exist only if commands were sent in the last hour. */
  readonly lines: readonly FlowLine[]
  /** Names of members that did not answer. */
  readonly silent: readonly string[]
}
