// Types that describe the last hour of cluster activity: throughput, latency and message flow.

/**
 * The commands of the last hour, summed over all members in steps of `stepSeconds`. Each list starts with the oldest
 * step.
 */
export interface ClusterActivity {
  /** ISO 8601: when the first step began. @format date-time */
  readonly from: string
  /** @count */
  readonly stepSeconds: number
  /** Includes retries of commands that were already accepted. @count */
  readonly accepted: readonly number[]
  /** Commands that the aggregate rejected. @count */
  readonly rejected: readonly number[]
  /** @count */
  readonly failed: readonly number[]
  /** The approximate median latency. Null for a step without commands. */
  readonly p50Ms: readonly (number | null)[]
  /** The approximate 99th percentile latency. */
  readonly p99Ms: readonly (number | null)[]
  /** Failed commands by error code. @count */
  readonly errors: Readonly<Record<string, number>>
  /** The names of members that did not respond. Their commands are not counted. */
  readonly silent: readonly string[]
}

/** Cluster-wide latency of one command type, query question, handler, workflow or step in the last hour. */
export interface SpeedItem {
  /**
   * A `command` is timed from its arrival at the leader until it is durable, regardless of the sender. A `workflow` counts
   * each run that its function has ended, from its start event on. A `step` counts each attempt.
   */
  readonly kind: 'command' | 'query' | 'handler' | 'workflow' | 'step'
  /**
   * The command type, question, handler, workflow or step, such as `order PlaceOrder`, `orders get`, `receipt`, `fulfil` or
   * `fulfil charge`. A step's name ends before its first number or id.
   */
  readonly name: string
  /** Counts per minute, oldest first. The last minute is incomplete. @count */
  readonly perMinute: readonly number[]
  /** @count */
  readonly count: number
  /** The number of commands that the aggregate rejected, or of runs that failed with a known outcome. @count */
  readonly rejected: number
  /** For a workflow, the number of runs that failed with an unknown outcome. @count */
  readonly failed: number
  /** The approximate median latency. Both quantiles are at most 10,000, which also stands for any longer time. */
  readonly p50Ms: number
  /** The approximate 99th percentile latency. */
  readonly p99Ms: number
}

/** Latency by command type, question, handler, workflow and step. */
export interface Speed {
  /** Sorted by total time, highest first. */
  readonly items: readonly SpeedItem[]
  /**
   * The requests that reached the code of a route, named by its path and sorted like `items`. `rejected` counts those that
   * lacked a permission.
   */
  readonly routes?: readonly Omit<SpeedItem, 'kind'>[]
  /** The names of the members that did not respond. */
  readonly silent: readonly string[]
}

/** A vertex of the flow graph: an aggregate type or a reader of events. */
export interface FlowBox {
  readonly kind: 'aggregate' | 'process' | 'handler' | 'query' | 'consumer'
  /** The name of the aggregate type or the reader. */
  readonly name: string
  /** The aggregate types that a reader's filter names, if any. */
  readonly aggregateTypes?: readonly string[] | undefined
  /** The event types that a reader's filter admits, also under former names. Absent if it may admit any. */
  readonly eventTypes?: readonly string[] | undefined
  /** Set for a process manager that is a workflow: the steps that it has called in the last hour, sorted by name. */
  readonly steps?: readonly FlowStep[]
}

/** The attempts at one step of a workflow in the last hour. */
export interface FlowStep {
  /** The step's name, up to its first number or id. */
  readonly name: string
  /** @count */
  readonly count: number
  /** @count */
  readonly failed: number
}

/**
 * An edge of the flow graph: events from an aggregate type to a reader, or commands from a process, a handler or a
 * member of a group to an aggregate type.
 */
export interface FlowLine {
  /** An index into `boxes`. @count */
  readonly from: number
  /** @count */
  readonly to: number
  /** The number of events or commands in the last hour. @count */
  readonly count: number
}

/** The calls of a route to one aggregate type or query in the last hour. */
export interface FlowCall {
  /** An index into `boxes`. @count */
  readonly box: number
  /** `execute` sends commands. The others read. */
  readonly method: 'execute' | 'load' | 'query'
  /** Calls that threw are not counted. @count */
  readonly count: number
}

/** An HTTP route of the application that some member serves. */
export interface FlowRoute {
  /** The name of its file, without the extension. */
  readonly name: string
  readonly methods: readonly string[]
  readonly path: string
  /** The requests to its path that failed in the last hour. @count */
  readonly failed: number
  readonly calls: readonly FlowCall[]
}

/** The graph of events and commands between aggregate types and their readers. */
export interface Flow {
  readonly boxes: readonly FlowBox[]
  /** Idle readers have edges too. Command edges exist only if commands were sent in the last hour. */
  readonly lines: readonly FlowLine[]
  readonly routes?: readonly FlowRoute[]
  /** The names of the members that did not respond. */
  readonly silent: readonly string[]
}
