// The world as one node sees it, made up: all is well, but for what a test says.

import type { ArchiveState } from '../../src/api/history/archive-status.ts'
import type { MemberWorkload } from '../../src/api/status/health-check.ts'
import { type ClusterNode, type ClusterState, emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { missingReplicas } from '../../src/cluster/reports/missing-replicas.ts'
import { databaseHealth } from '../../src/diagnosis/health/database.ts'
import { raftHealth } from '../../src/diagnosis/health/raft.ts'
import type { StatusSources } from '../../src/diagnosis/status-sources.ts'
import { createCallCounts } from '../../src/diagnosis/traffic/call-counts.ts'
import type { DatabaseHealth } from '../../src/log-engine/database-health.ts'
import { logAdvice } from '../../src/log-engine/log-advice.ts'
import { majorityOf } from '../../src/raft/quorum.ts'
import type { FollowerProgress, RaftStatus } from '../../src/raft/raft.ts'
import { raftAdvice } from '../../src/replication/raft-advice.ts'

export const nowMs = Date.parse('2026-01-31T12:00:00Z')
export const node = (name: string, partial: Partial<ClusterNode> = {}): ClusterNode => ({
  peerId: `peer-${name}`,
  storageId: `disk-${name}`,
  name,
  role: 'full',
  state: 'active',
  addresses: [],
  ...partial,
})
export const id = (name: string): string => `peer-${name}/disk-${name}`
export const ids = (names: string): string[] => [...names].map(id)

export const stateOf = (nodes: readonly ClusterNode[], wanted: readonly string[]): ClusterState => ({
  ...emptyClusterState,
  settings: { clusterId: 'c', topic: 't', scope: 's', partitions: wanted.length, replicas: 3 },
  nodes: new Map(nodes.map(known => [known.peerId, known])),
  wanted: new Map(wanted.map((names, place) => [place + 1, { voters: ids(names), learners: [] }])),
})

export const status = (self: string, names: string, partial: Partial<RaftStatus> = {}): RaftStatus => ({
  id: id(self),
  role: 'follower',
  term: 5,
  leader: null,
  canServe: false,
  commitIndex: 100,
  lastIndex: 100,
  durableIndex: 100,
  configuration: { voters: ids(names), learners: [] },
  configurationIndex: 1,
  transferTarget: null,
  progress: [],
  ...partial,
})
export const leads = (self: string, names: string, partial: Partial<RaftStatus> = {}): RaftStatus =>
  status(self, names, { role: 'leader', leader: id(self), canServe: true, ...partial })
export const follower = (
  name: string,
  match: number,
  partial: Partial<FollowerProgress> = {},
): FollowerProgress => ({
  id: id(name),
  voter: true,
  match,
  state: 'replicate',
  active: true,
  caughtUp: true,
  ...partial,
})

/** The world as node a sees it: partitions 0 to 2, a leads them all unless said otherwise. */
export function sources(
  given: Partial<Omit<StatusSources, 'missingOf'>> & {
    /** Makes it a cluster whose log is in this database. */
    readonly database?: DatabaseHealth
    readonly isServerUnconfirmed?: boolean
    readonly gone?: string
    /** Of those that are gone from here: others reach them. */
    readonly isThere?: (peerId: string) => boolean
    readonly leaders?: Readonly<Record<number, string | null>>
    readonly statuses?: Readonly<Record<number, RaftStatus>>
  } = {},
): StatusSources {
  const { gone = '', leaders = {}, statuses = {}, isThere = () => false, ...rest } = given
  const { database, isServerUnconfirmed = false } = given
  const advice = database ? logAdvice(() => database) : raftAdvice
  const contacts = {
    of: (peerId: string) => ({
      isConnected: ![...gone].some(name => peerId === `peer-${name}`),
      sinceMs: nowMs - 35_000,
    }),
  }
  const leaderOf = (partition: number) => {
    const name = leaders[partition] === undefined ? 'a' : leaders[partition]
    return { leader: name === null ? null : `peer-${name}`, term: 5 }
  }
  return {
    self: 'peer-a',
    nowMs,
    state: stateOf([node('a'), node('b'), node('c')], ['abc', 'abc']),
    table: { leaderOf, learn() {}, forget() {}, changed() {}, onChange() {}, revision: () => 0 },
    statusOf: partition => statuses[partition] ?? leads('a', 'abc'),
    contacts,
    shutdownReasonOf: () => null,
    announcedLevel: () => undefined,
    clockOffsetOf: () => 0,
    roundTripOf: () => null,
    commandMs: () => null,
    leftOut: [],
    missingOf: () =>
      missingReplicas({
        voters: ['peer-a', 'peer-b', 'peer-c'],
        quorum: 2,
        advice,
        nameOf: peerId => peerId.slice(5),
        contacts,
        isThere,
        nowMs,
      }),
    disk: { path: '/data', freeBytes: 1024 ** 4, totalBytes: 2 * 1024 ** 4, daysLeft: 400 },
    quorumOf: majorityOf,
    advice,
    engineHealth: database
      ? databaseHealth({ database: () => database, isServerUnconfirmed: () => isServerUnconfirmed })
      : raftHealth,
    keyStoreProblem: null,
    diskProblems: [],
    slowDisk: null,
    shortages: [],
    slowCpuPeers: [],
    failure: undefined,
    lostLinks: [],
    slowLinks: [],
    scrubs: [],
    noContact: null,
    refusal: null,
    foreignNodes: [],
    undialable: { here: [], there: [] },
    unannounced: [],
    secretRefusedBy: [],
    dialErrorOf: () => undefined,
    relayedLinks: [],
    heads: new Map(),
    queries: [],
    consumers: [],
    silent: [],
    running: [],
    hasKeys: false,
    missingLocations: { archive: null, keys: null },
    unappliedErasures: null,
    oldKeys: [],
    certificateExpiresMs: null,
    filterNameIssues: [],
    nonJsonSchemas: [],
    duplicateClaims: [],
    stalledMoves: [],
    unordered: null,
    stuckTimers: [],
    reactions: [],
    quarantined: { count: 0, first: [] },
    groupingProblems: [],
    overload: null,
    longCalls: [],
    idleInstances: new Map(),
    missedSnapshots: [],
    commands: { ...createCallCounts().commands(), pending: 0 },
    leaderships: 0,
    historyProblems: [],
    pluginProblems: [],
    store: { type: 'local', location: 'memory', bytes: 1, problem: null },
    ...rest,
  }
}

/** What a member says of its archive; a copies. Null: it has none. */
export const archiving = (name: string, partial: Partial<ArchiveState> | null = {}): MemberWorkload => ({
  peerId: `peer-${name}`,
  name,
  runs: [],
  archive: partial && {
    location: 'file:///mnt/archive',
    isWriter: name === 'a',
    copying: null,
    problem: null,
    increments: 200,
    keys: null,
    restorePoint: new Date(nowMs - 5000).toISOString(),
    completeUntil: new Date(nowMs - 5000).toISOString(),
    ...partial,
  },
})

export const query = (partial: object) => ({
  lagSeconds: 0,
  ratePerSecond: 0,
  progress: null,
  building: null,
  name: 'balance',
  version: 1,
  state: 'running' as const,
  lag: 0,
  parked: 0,
  held: 0,
  positions: {},
  file: null,
  lastError: null,
  ...partial,
})
export const lastError = { message: 'no such table', stack: null, time: '' }
export const consumer = (partial: object) => ({
  name: 'invoices',
  from: 'now',
  filter: {},
  maxAttempts: 10,
  created: '',
  state: 'running' as const,
  lag: 0,
  leased: 0,
  parked: 0,
  lagSeconds: 0,
  silentSeconds: 0,
  unknown: [],
  lastError: null,
  ...partial,
})
export const reaction = (partial: object) => ({
  name: 'letters',
  kind: 'handler' as const,
  file: null,
  state: 'running' as const,
  partitions: 1,
  lag: 0,
  lagSeconds: 0,
  timers: 0,
  refused: 0,
  passedOver: 0,
  lost: [],
  lastError: null,
  ...partial,
})
