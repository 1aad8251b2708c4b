// Schemas of node status, cluster status and placement.
import { z } from 'zod'
import type { ClusterActivity } from './activity.ts'
import { callStatusFields } from './call-status-schemas.ts'
import { consumerStatus } from './consumer-operations.ts'
import { aggregateKey, quarantined } from './event-schemas.ts'
import type { Explanation } from './explanation.ts'
import type { SystemStats } from './inspection.ts'
import type { NodeStatus, PlacementStatus } from './node-api.ts'
import { lastError, queryStatus } from './query-schemas.ts'
import { count, schemaOf, time } from './schema-of.ts'

const peerId = z.string()
const peerIds = z.array(peerId)
const node = { peerId, name: z.string() }
const leader = peerId.nullable().describe('The peer id of the leader, or null if this node knows of none.')
const role = z.enum(['follower', 'pre-candidate', 'candidate', 'leader'])
const severity = z.enum(['critical', 'warning', 'info'])
const problems = z
  .array(z.string())
  .describe('A description of each problem in the cluster and its fix. Empty if the cluster is healthy.')

const durations = z.object({
  sumMs: z.number(),
  counts: z
    .array(z.object({ maxMs: z.number().nullable(), count: count() }))
    .describe(
      'Non-cumulative histogram buckets with the upper bound `maxMs`. Null marks the overflow bucket.',
    ),
})

const commands = z
  .object({
    accepted: count(),
    replayed: count().describe('Retries of commands that were already accepted.'),
    rejected: count(),
    failed: count(),
    errors: z.record(z.string(), count()).describe('Failed commands by error code.'),
    durations: durations.describe('A latency histogram of all commands, including failed ones.'),
    pending: count().describe('The commands in flight.'),
  })
  .describe('The commands that this node has received since it started, by outcome.')

export const nodeStatus = schemaOf<NodeStatus>()(
  'NodeStatus',
  z.object({
    node: z.object({
      ...node,
      version: z.string(),
      addresses: z.array(z.string()),
      dataDirectory: z.string().nullable(),
      uptimeSeconds: z.number(),
      certificateEnds: time().nullable().describe('When the HTTPS certificate expires. Null without TLS.'),
      state: z.enum(['starting', 'joining', 'ready', 'stopping', 'failed']),
      sharedThreads: z
        .object({
          threads: count().describe('The number of shared threads that are running.'),
          files: count().describe('The number of files that run on them.'),
          alone: z
            .array(
              z.object({
                file: z.string(),
                reason: z.enum(['new', 'building', 'failed', 'commonjs']),
                detail: z.string().nullable(),
              }),
            )
            .describe('The files that have a thread to themselves.'),
        })
        .describe('Where the files of queries, handlers and activities run. Absent without --shared-threads.')
        .exactOptional(),
    }),
    store: z.object({
      type: z.enum(['local', 'shared']),
      location: z.string(),
      bytes: count().describe('The size of the database in the data directory of this node.'),
      savesBytes: count()
        .describe('The approximate bytes that compressing old events would free for new ones.')
        .exactOptional(),
      syncs: durations.describe('The disk commit latency since the node started.').exactOptional(),
      isSlow: z
        .boolean()
        .describe(
          'True if the disk has been slow for some time. The node then gives up every leadership that another node can take.',
        )
        .exactOptional(),
    }),
    database: z
      .object({
        location: z.string(),
        problem: z
          .object({
            kind: z.enum(['unreachable', 'refused', 'halted']),
            message: z.string(),
            since: z.string(),
          })
          .nullable()
          .describe('Null while the node can commit.'),
        oldestSnapshotMs: z
          .number()
          .nullable()
          .describe('The age of the oldest snapshot that a session holds. A long one slows commits.'),
      })
      .describe('Present if a database commits the log. `store` then describes the cache of this node.')
      .exactOptional(),
    disk: z
      .object({
        path: z.string(),
        freeBytes: count(),
        totalBytes: count(),
        daysLeft: count()
          .nullable()
          .describe(
            'Days until the disk is full at the growth rate of the last week. Null if the history does not grow or is stored on another system.',
          ),
      })
      .nullable()
      .describe(
        'The disk of the data directory. Null in memory, or if the operating system does not report it.',
      ),
    cluster: z.object({
      id: z.string(),
      topic: z.string(),
      history: z
        .string()
        .optional()
        .describe(
          'Identifies the history to which position tokens refer. A restore and a recovery change it. It is absent with a shared store.',
        ),
      scope: z.string(),
      partitions: count(),
      replicas: count(),
      replaceAfterMs: count().describe(
        'How long a member may be down before its replicas are reassigned. 0 disables reassignment.',
      ),
      zones: z
        .array(z.object({ name: z.string(), stops: z.array(count()) }))
        .describe(
          'The zones of the members, if there are several. `stops` lists the partitions that lose quorum without the zone.',
        ),
      level: count().describe(
        'The newest data format that every member can read. It rises automatically after all members are upgraded.',
      ),
      levelRisesInMs: z
        .number()
        .nullable()
        .describe(
          'Milliseconds until the level rises after an upgrade. Until then, members can be downgraded and new features are refused.',
        ),
      levelHeldBy: z
        .array(z.string())
        .exactOptional()
        .describe(
          'The names of the members that run with `--hold-level`, which keeps the level from rising.',
        ),
      lastBackup: time()
        .nullable()
        .describe('The time of the newest backup that was reported to the cluster, or null.'),
    }),
    archive: z
      .object({
        location: z.string(),
        isWriter: z.boolean().describe('True if the reporting member writes the archive for the cluster.'),
        restorePoint: time().nullable().describe('The time of the newest restore point.'),
        completeUntil: time()
          .nullable()
          .describe(
            'Everything that was acknowledged by this time can be restored. Null if nothing can be restored yet.',
          ),
        eventsCompleteUntil: time()
          .nullable()
          .optional()
          .describe('With `--keys-to`: what `completeUntil` would be if the keys did not count.'),
        token: z
          .string()
          .optional()
          .describe(
            'The position token of the archived history, if the reporting member has written or read it.',
          ),
        copying: z
          .object({ done: count(), total: count() })
          .nullable()
          .describe('The progress in entries, while there is a large backlog.'),
        problem: z.string().nullable(),
        failedCheck: z.string().optional().describe('Why a restore would fail, and what to do.'),
        damage: z.string().nullable().optional().describe('The damage that was found in the archive.'),
        verifiedAt: z.string().nullable().optional().describe('When the whole archive was last verified.'),
        left: z
          .object({
            entries: count(),
            location: z.string().optional().describe('The archive that holds them.'),
            heldUpBy: z.string().nullable(),
            problem: z.string().nullable(),
          })
          .optional()
          .describe('With `--keep-local`: the old entries that this node has offloaded to the archive.'),
        increments: count()
          .nullable()
          .describe('The number of increments that the reporting member has seen in the archive.'),
        keys: z
          .object({
            location: z.string(),
            problem: z.string().nullable(),
            copiedAt: time()
              .nullable()
              .optional()
              .describe('The copy has every key that existed at this time.'),
            cleanupProblem: z
              .string()
              .nullable()
              .optional()
              .describe('Why old copies, which may hold destroyed keys, are still in the location.'),
          })
          .nullable()
          .describe('The copy of the encryption keys. Null without `--keys-to`.'),
      })
      .nullable()
      .describe('The archive status, as reported by the writer if it responded. Null without an archive.'),
    members: z.array(
      z.object({
        ...node,
        state: z.enum(['active', 'draining', 'removed']),
        role: z.enum(['full', 'query']),
        addresses: z.array(z.string()),
        reachable: z.boolean().describe('True if the responding node can reach the member.'),
        unreachableSince: time().nullable(),
        lastWords: z.string().nullable().describe('The shutdown reason that the member reported.'),
        noContactWith: peerIds.describe(
          'The running members with which it has no contact in one or both directions.',
        ),
        relayedLinks: z
          .array(z.object({ peerId: z.string(), relay: z.string() }))
          .optional()
          .describe('The members that it reaches only through a relay, each with the peer id of that relay.'),
        zone: z.string().nullable(),
        isMissing: z
          .boolean()
          .describe(
            'True if the member has been down so long that its replicas were reassigned. They move back when it returns.',
          ),
        oldEvents: z
          .enum(['kept', 'offloaded', 'archive-alone'])
          .nullable()
          .optional()
          .describe(
            'Whether the member keeps all events, or offloads old ones to the archive. Null if unknown.',
          ),
        codeVersion: z
          .string()
          .nullable()
          .optional()
          .describe('A short hash of the application code that it runs. Null if that is not known.'),
        copying: z
          .object({ done: count(), total: count(), leftMs: count().nullable() })
          .nullable()
          .optional()
          .describe('The log entries that it has copied for its new replicas, and the estimated time left.'),
        level: count().describe('The highest level that its release understands.'),
        clockOffsetMs: z
          .number()
          .nullable()
          .describe('How far its clock is ahead of the clock of the responding node. Null if unknown.'),
        leads: count().describe('The number of data partitions that it leads.'),
      }),
    ),
    partitionCounts: z
      .object({
        withoutLeader: count().describe('Commands for these partitions wait for an election or a quorum.'),
        withoutReplica: count().describe('These partitions have a leader, but a voter is unreachable.'),
        moving: count().describe('These partitions are moving replicas to their assigned nodes.'),
      })
      .describe('The number of degraded partitions, including the controller.'),
    partitions: z
      .array(
        z.object({
          id: count(),
          leader,
          term: count(),
          voters: peerIds,
          learners: peerIds,
          commitIndex: count(),
        }),
      )
      .describe('The controller (id 0), followed by the data partitions. Empty in a brief status.'),
    queries: z.array(queryStatus),
    reactions: z
      .array(
        z.object({
          name: z.string(),
          formerly: z
            .string()
            .exactOptional()
            .describe('The original name, if it was renamed. Ids and stored data use this name.'),
          leftBehind: z
            .array(z.string())
            .exactOptional()
            .describe(
              'Set for a new handler or process manager: the names of those of the same kind that have a checkpoint but no file. One may be its former name.',
            ),
          kind: z.enum(['handler', 'process']),
          ...callStatusFields,
          file: z.string().nullable(),
          state: z.enum(['loading', 'running', 'retrying', 'stopped', 'failed']),
          partitions: count().describe(
            'The number of partitions that it runs for, which are those that this node leads.',
          ),
          lag: count(),
          lagSeconds: z.number().describe('The age of the oldest unprocessed entry.'),
          busyMs: z
            .number()
            .exactOptional()
            .describe(
              'The time for which it has worked since the node started. Overlapping calls count once.',
            ),
          busyShare: z
            .number()
            .exactOptional()
            .describe('The share of the last ten seconds in which it worked, from 0 to 1.'),
          eventsPerSecond: z
            .number()
            .exactOptional()
            .describe('Events that it handled per second, in the last ten seconds.'),
          version: count()
            .exactOptional()
            .describe('The version of a process manager that this node has loaded.'),
          activeVersion: count()
            .exactOptional()
            .describe(
              'The version that the cluster runs. While it differs from `version`, this node holds the work.',
            ),
          timers: count(),
          refused: count()
            .nullable()
            .describe(
              'The number of refused commands in the whole cluster that wait for an operator. Null if unknown.',
            ),
          parked: count().exactOptional().describe('Events that a handler has parked in these partitions.'),
          passedOver: count().describe(
            'The number of events since the node started that were skipped because their process instance had ended.',
          ),
          droppedTimers: z
            .object({ count: count(), instance: z.string(), dueAt: time() })
            .exactOptional()
            .describe(
              'Timers that a process dropped because their date had passed, with the instance and date of the last one. Reported for a day.',
            ),
          ownChain: z
            .object({ instance: z.string(), rounds: count(), eventType: z.string() })
            .exactOptional()
            .describe('An instance of a process that keeps reacting to the events of its own commands.'),
          ambiguousTimeZones: z
            .array(z.string())
            .exactOptional()
            .describe('Time zone abbreviations, such as BST, in the timers that a process has set.'),
          lost: z
            .array(count())
            .describe(
              'The partitions in which it is stopped until it is resumed, because the shared store has lost events.',
            ),
          lastError,
        }),
      )
      .describe('Handlers and process managers.'),
    routes: z
      .array(
        z.object({
          name: z.string(),
          methods: z.array(z.string()),
          path: z.string(),
          access: z.enum(['anyone', 'users']),
          state: z.enum(['running', 'restarting']),
          inProgress: count(),
          requests: count(),
          refused: count(),
          failed: count(),
          lastError,
        }),
      )
      .exactOptional()
      .describe(
        'The routes that this node serves, with their counts since it started. Absent without `--web`.',
      ),
    consumers: z.array(consumerStatus).describe('Named consumers, in the whole cluster.'),
    quarantined: z.object({ count: count(), first: z.array(quarantined) }),
    commands,
    leaderships: count().describe('How often this node has become a partition leader since it started.'),
    problems,
    problemKinds: z
      .array(
        z.enum([
          'node',
          'disk',
          'store',
          'member',
          'clock',
          'upgrade',
          'partition',
          'replica',
          'query',
          'reaction',
          'consumer',
          'aggregate',
          'history',
          'plugin',
          'backup',
        ]),
      )
      .describe('What each of the problems is about, in the same order.'),
    problemDetails: z
      .array(
        z.object({
          promise: z.string().describe('The name of the failed health check.'),
          severity,
          what: z.string(),
          todo: z.string().nullable(),
          nodes: z
            .array(z.object(node))
            .describe('The nodes that have or observe the problem. Empty if it affects the whole cluster.'),
          since: time(),
          isPassing: z.boolean().describe('True if the problem is transient and needs no action.'),
        }),
      )
      .describe('The same problems in structured form, in the same order.'),
    notes: z.array(z.string()).describe('Informational notes that are not problems.'),
    promises: z
      .array(z.object({ name: z.string(), holds: z.string(), severity, lost: count() }))
      .describe('All health checks. `lost` is the number of problems that fail the check.'),
  }),
)

const milliseconds = z.array(z.number().nullable())

export const activity = schemaOf<ClusterActivity>()(
  'ClusterActivity',
  z
    .object({
      from: time().describe('When the first step began.'),
      stepSeconds: count(),
      accepted: z.array(count()),
      rejected: z.array(count()).describe('Commands that the aggregate rejected.'),
      failed: z.array(count()),
      p50Ms: milliseconds.describe('The approximate median latency. Null for a step without commands.'),
      p99Ms: milliseconds.describe('The approximate 99th percentile latency.'),
      errors: z.record(z.string(), count()).describe('Failed commands by error code.'),
      silent: z.array(z.string()).describe('The names of the members that did not respond.'),
    })
    .describe(
      'The commands of all members, in steps of `stepSeconds`. Each list starts with the oldest step.',
    ),
)

const seat = z.enum(['voter', 'learner', 'none'])

export const placement = schemaOf<PlacementStatus>()(
  'Placement',
  z.object({
    partitions: z.array(
      z.object({
        id: count(),
        leader,
        wanted: peerIds.describe('The assigned replicas, with the preferred leader first.'),
        voters: peerIds,
        learners: peerIds,
      }),
    ),
    nodes: z.array(
      z.object({
        ...node,
        leads: count(),
        votes: count(),
        learns: count(),
        wantedLeads: count(),
        wantedReplicas: count(),
      }),
    ),
    moves: z.array(z.object({ partition: count(), ...node, from: seat, to: seat })),
    asWanted: z.boolean().describe('True if every replica and leader is on its assigned node.'),
  }),
)

export const systemStats = schemaOf<SystemStats>()(
  'SystemStats',
  z.object({
    node: z.object({ ...node, version: z.string(), uptimeSeconds: z.number(), memoryBytes: count() }),
    store: z.object({
      location: z.string(),
      partitions: count(),
      events: count(),
      entries: count(),
      bytes: count(),
      commits: count(),
      aggregates: z.array(
        z.object({
          type: z.string(),
          aggregates: count(),
          events: count(),
          kinds: z.array(z.object({ type: z.string(), version: count(), events: count() })),
        }),
      ),
    }),
    commands,
    queries: z.object({
      total: count(),
      running: count(),
      lagMax: count(),
      answered: count(),
      failed: count(),
    }),
    mesh: z.object({ members: count(), connected: count(), leads: count() }),
    quarantined: count(),
  }),
)

export const explanation = schemaOf<Explanation>()(
  'Explanation',
  z.object({
    aggregate: aggregateKey,
    partition: count(),
    partitions: count().describe('The total number of partitions.'),
    leader: z.object({ ...node, isPreferred: z.boolean() }).nullable(),
    term: count(),
    commitIndex: count(),
    lastIndex: count(),
    replicas: z.array(
      z.object({
        ...node,
        seat: z.enum(['voter', 'learner', 'joining']),
        isLeader: z.boolean(),
        isWanted: z.boolean(),
        isReachable: z.boolean(),
        unreachableSince: time().nullable(),
        matchIndex: count().nullable(),
        behind: count().nullable(),
        isActive: z.boolean(),
      }),
    ),
    ranking: z.array(z.object({ rank: count(), ...node, isChosen: z.boolean() })),
    why: z.array(z.string()),
    changes: z.array(
      z.object({
        time: time(),
        ...node,
        type: z.enum(['elected', 'stepped-down', 'stood']),
        role,
        term: count(),
        reason: z.string(),
      }),
    ),
    pending: z.object({
      commands: count(),
      oldest: z.array(z.object({ aggregate: aggregateKey, commandId: z.string(), index: count() })),
      reads: count(),
    }),
    refusals: z
      .array(
        z.object({
          time: time(),
          commandId: z.string(),
          command: z.string().describe('The command type.'),
          code: z.string().describe('A rejection code or an error code.'),
          message: z.string(),
        }),
      )
      .describe(
        'Recent refusals of commands to the aggregate, newest first, as far as the nodes remember them.',
      ),
    queries: z.array(
      z.object({
        peerId,
        node: z.string(),
        name: z.string(),
        state: z.string(),
        reason: z.string().exactOptional().describe('The error that stalls the query, if any.'),
        position: count(),
        behind: count(),
      }),
    ),
    quarantined: quarantined.nullable(),
    problems,
  }),
)
