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
const leader = peerId.nullable().describe('Null when this node knows of none.')
const role = z.enum(['follower', 'pre-candidate', 'candidate', 'leader'])
const severity = z.enum(['critical', 'warning', 'info'])
const problems = z
  .array(z.string())
  .describe('What is degraded, in the whole cluster, and what to do, in words. Empty when all is well.')

const durations = z.object({
  sumMs: z.number(),
  counts: z
    .array(z.object({ maxMs: z.number().nullable(), count: count() }))
    .describe('Each: longer than the one before, and up to maxMs. Null: longer than all others.'),
})

const commands = z
  .object({
    accepted: count(),
    replayed: count().describe('Retries of what was accepted before.'),
    rejected: count(),
    failed: count(),
    errors: z.record(z.string(), count()).describe('Those that failed, by error code.'),
    durations: durations.describe('How long all of them took, those that failed among them.'),
    pending: count().describe('Under way now.'),
  })
  .describe('Commands that this node was asked for since it runs, by how they ended.')

export const nodeStatus = schemaOf<NodeStatus>()(
  'NodeStatus',
  z.object({
    node: z.object({
      ...node,
      version: z.string(),
      addresses: z.array(z.string()),
      dataDirectory: z.string().nullable(),
      uptimeSeconds: z.number(),
      certificateEnds: time().nullable().describe('Of HTTPS. Null without TLS.'),
      state: z.enum(['starting', 'joining', 'ready', 'stopping', 'failed']),
    }),
    store: z.object({
      type: z.enum(['local', 'shared']),
      location: z.string(),
      bytes: count().describe('Of the database in the data directory of this node.'),
      savesBytes: count()
        .describe('About so much of them would be free for new events if this node compressed old ones.')
        .exactOptional(),
      syncs: durations
        .describe('How long the disk of this node took for each commit since it runs.')
        .exactOptional(),
      isSlow: z
        .boolean()
        .describe('The disk has been too slow for some time: this node leads nothing that another can lead.')
        .exactOptional(),
    }),
    disk: z
      .object({
        path: z.string(),
        freeBytes: count(),
        totalBytes: count(),
        daysLeft: count()
          .nullable()
          .describe(
            'Until it is full, if the history grows as in the last week. Null when it does not grow, or is stored elsewhere.',
          ),
      })
      .nullable()
      .describe('Of the data directory. Null in memory, and where the system does not tell.'),
    cluster: z.object({
      id: z.string(),
      topic: z.string(),
      scope: z.string(),
      partitions: count(),
      replicas: count(),
      replaceAfterMs: count().describe('After so long without a member, others take its replicas. 0: never.'),
      zones: z
        .array(z.object({ name: z.string(), stops: z.array(count()) }))
        .describe(
          'Of the members, if there are several; and the partitions that have no majority without one.',
        ),
      level: count().describe('What every member can read. Rises by itself once all run a newer release.'),
      levelRisesInMs: z
        .number()
        .nullable()
        .describe('After an upgrade: until then each member can go back, and what is new is refused.'),
      lastBackup: time()
        .nullable()
        .describe('When the newest backup was made that the cluster was told of. Null: of none.'),
    }),
    archive: z
      .object({
        location: z.string(),
        isWriter: z.boolean().describe('The member that says this copies for all of them.'),
        restorePoint: time().nullable().describe('When the newest one was made.'),
        completeUntil: time()
          .nullable()
          .describe('All that was acknowledged by then can be restored. Null: nothing yet.'),
        eventsCompleteUntil: time()
          .nullable()
          .optional()
          .describe('With `--keys-to`: what `completeUntil` would be if the keys did not count.'),
        token: z
          .string()
          .optional()
          .describe('How far it has the history; only the node that copies says so.'),
        copying: z
          .object({ done: count(), total: count() })
          .nullable()
          .describe('Entries, while there are many.'),
        problem: z.string().nullable(),
        failedCheck: z.string().optional().describe('Why a restore would fail, and what to do.'),
        damage: z.string().nullable().optional().describe('What was found damaged there.'),
        verifiedAt: z.string().nullable().optional().describe('When the whole archive was last verified.'),
        left: z
          .object({
            entries: count(),
            location: z.string().optional().describe('The archive that holds them.'),
            heldUpBy: z.string().nullable(),
            problem: z.string().nullable(),
          })
          .optional()
          .describe('With `--keep-local`: old entries of this node whose events rest there only.'),
        increments: count().nullable().describe('Pieces that were seen there.'),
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
          .describe('Where the keys of encrypted data are copied to. Null: nowhere.'),
      })
      .nullable()
      .describe('Where the history is copied to, as the member says it that does so. Null: nowhere.'),
    members: z.array(
      z.object({
        ...node,
        state: z.enum(['active', 'draining', 'removed']),
        role: z.enum(['full', 'query']),
        addresses: z.array(z.string()),
        reachable: z.boolean().describe('From the node that was asked.'),
        unreachableSince: time().nullable(),
        lastWords: z.string().nullable().describe('Why it stopped, as it said itself.'),
        noContactWith: peerIds.describe(
          'Members that work, and that it does not hear, or that do not hear it.',
        ),
        zone: z.string().nullable(),
        isMissing: z.boolean().describe('Others have taken its replicas until it is back.'),
        oldEvents: z
          .enum(['kept', 'offloaded', 'archive-alone'])
          .nullable()
          .optional()
          .describe(
            'Whether it keeps all events, or leaves old ones to the archive. Null if that is not known.',
          ),
        codeVersion: z
          .string()
          .nullable()
          .optional()
          .describe('A short hash of the application code that it runs. Null if that is not known.'),
        level: count().describe('The highest level that its release understands.'),
        clockOffsetMs: z
          .number()
          .nullable()
          .describe(
            'How far its clock is ahead of that of the node that was asked. Null while that is not known.',
          ),
        leads: count().describe('Data partitions that it leads.'),
      }),
    ),
    partitionCounts: z
      .object({
        withoutLeader: count().describe('Their commands wait.'),
        withoutReplica: count().describe('They are led, while a voter cannot be reached.'),
        moving: count().describe('Replicas are on their way to their wanted places.'),
      })
      .describe('Partitions, the controller among them, that are not as they should be.'),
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
      .describe(
        'The group of the controller first (id 0), then the data partitions. Empty in a brief status.',
      ),
    queries: z.array(queryStatus),
    reactions: z
      .array(
        z.object({
          name: z.string(),
          formerly: z
            .string()
            .exactOptional()
            .describe(
              'Its first name, where it has another one now: ids and all that is stored have this one.',
            ),
          leftBehind: z
            .array(z.string())
            .exactOptional()
            .describe(
              'It is new, and these of its kind have a place and no file any more: one may be its first name.',
            ),
          kind: z.enum(['handler', 'process']),
          ...callStatusFields,
          file: z.string().nullable(),
          state: z.enum(['loading', 'running', 'retrying', 'stopped', 'failed']),
          partitions: count().describe('That this node leads, and so runs it for.'),
          lag: count(),
          lagSeconds: z.number().describe('For how long the oldest of these entries has been waiting.'),
          timers: count(),
          refused: count()
            .nullable()
            .describe(
              'Commands of a process that were refused and wait for somebody, in the whole cluster. Null when the node cannot say.',
            ),
          parked: count().exactOptional().describe('Events that a handler has parked in these partitions.'),
          passedOver: count().describe(
            'Events for instances of a process that have ended, since the node runs.',
          ),
          droppedTimers: z
            .object({ count: count(), instance: z.string(), dueAt: time() })
            .exactOptional()
            .describe(
              'Timers that a process dropped because their date had passed, with the instance and date of the last one. Reported for a day.',
            ),
          ambiguousTimeZones: z
            .array(z.string())
            .exactOptional()
            .describe('Time zone abbreviations, such as BST, in the timers that a process has set.'),
          lost: z
            .array(count())
            .describe(
              'Partitions where it is stopped until it is resumed: the shared store has lost events.',
            ),
          lastError,
        }),
      )
      .describe('Handlers and processes.'),
    consumers: z.array(consumerStatus).describe('Named consumers, in the whole cluster.'),
    quarantined: z.object({ count: count(), first: z.array(quarantined) }),
    commands,
    leaderships: count().describe('How often this node has begun to lead a partition since it runs.'),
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
          promise: z.string().describe('The name of the promise that does not hold.'),
          severity,
          what: z.string(),
          todo: z.string().nullable(),
          nodes: z.array(z.object(node)).describe('Who has it. Empty: the whole cluster.'),
          since: time(),
          isPassing: z.boolean().describe('It takes its time, and there is nothing to do.'),
        }),
      )
      .describe('The same problems, in the same order.'),
    notes: z.array(z.string()).describe('Worth knowing, and no problem.'),
    promises: z
      .array(z.object({ name: z.string(), holds: z.string(), severity, lost: count() }))
      .describe('All that is watched, with how many of the problems break it.'),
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
      rejected: z.array(count()).describe('By their aggregate.'),
      failed: z.array(count()),
      p50Ms: milliseconds.describe('So long took half of them, about. Null for a step without commands.'),
      p99Ms: milliseconds.describe('So long took 99 in 100.'),
      errors: z.record(z.string(), count()).describe('Those that failed, by error code.'),
      silent: z.array(z.string()).describe('Names of members that did not answer.'),
    })
    .describe('Of all members together, in steps; the first number of each list is the oldest.'),
)

const seat = z.enum(['voter', 'learner', 'none'])

export const placement = schemaOf<PlacementStatus>()(
  'Placement',
  z.object({
    partitions: z.array(
      z.object({
        id: count(),
        leader,
        wanted: peerIds.describe('The preferred leader first.'),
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
    asWanted: z.boolean().describe('Every replica and every leadership is where it belongs.'),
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
    partitions: count().describe('Of how many.'),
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
          command: z.string().describe('Its type.'),
          code: z.string().describe('A code of the domain, or of an error.'),
          message: z.string(),
        }),
      )
      .describe('Why its last commands were refused, newest first, as far as the nodes remember.'),
    queries: z.array(
      z.object({
        peerId,
        node: z.string(),
        name: z.string(),
        state: z.string(),
        reason: z
          .string()
          .exactOptional()
          .describe('What went wrong, while it does not go on because of that.'),
        position: count(),
        behind: count(),
      }),
    ),
    quarantined: quarantined.nullable(),
    problems,
  }),
)
