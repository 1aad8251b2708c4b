// What the controller's log says: the settings of the cluster, its nodes, and the wanted replicas of every partition.
// A pure fold over the committed entries of group 0; every node holds the same state at the same index.
import { GlynError } from '../core/errors.ts'
import { firstLevel, levelOf } from '../core/level.ts'
import type { Placement } from '../core/placement.ts'
import type { ReplicaId } from '../core/replica-id.ts'
import { type AccessToken, isExpired } from '../core/rights.ts'

export interface ClusterSettings {
  readonly clusterId: string
  readonly topic: string
  readonly scope: string
  readonly partitions: number
  /** Wanted replicas of each partition. */
  readonly replicas: number
  /**
   * After a member has been missed for so long, its replicas go to others, where there are enough: see `replace-members.ts`. 0: never.
   * Left out: `replaceAfterMsDefault`.
   */
  readonly replaceAfterMs?: number
  /**
   * Types of aggregates that are declared as grouped: true where each is in the partition of its group, see `groupOf`; false where they had
   * events before, which are not. Never changes.
   */
  readonly groupedTypes?: Readonly<Record<string, boolean>>
  /** Events rest in a store that all nodes reach, and Raft only elects. Left out: on the disks of the nodes. */
  readonly store?: 'shared'
  /** The list of cuts that makes one order of all events: see `core/event-order.ts`. Left out until somebody asks for the order. */
  readonly cuts?: string
  /** Present if `restore` made this cluster. `takenAt` is the time of the restore point. Releases up to 0.4.0 do not record it. */
  readonly restoredFrom?: {
    readonly clusterId: string
    readonly takenAt: string
    readonly restoredAt: string
  }
}

export interface ClusterNode {
  readonly peerId: string
  readonly storageId: string
  readonly name: string
  readonly role: 'full' | 'query'
  readonly state: 'active' | 'draining' | 'removed'
  /** Multiaddrs with `/p2p/<peer id>`. */
  readonly addresses: readonly string[]
  /** The highest level that its release understands. Left out by the first release, which knows of none: see `levelOf`. */
  readonly level?: number
  /** What fails at once with it: see `NodeTraits`. */
  readonly zone?: string
  /**
   * Left out: it keeps all events, or its release does not say (see `full-copy.ts`). `offloaded`: it leaves old events to the archive, or
   * did so before, and relies on another voter for a full copy. `archive-alone`: it offloads, and the archive is enough.
   */
  readonly oldEvents?: 'offloaded' | 'archive-alone'
  /** Said by the controller's leader, as what follows: others take its replicas until it is back. */
  readonly isMissing?: boolean
  /** The peer id of a member whose name it has, and whose place it takes when that one is missing. */
  readonly replaces?: string
}

/** Undefined for a type that nobody has declared as grouped. */
export const isGroupedType = ({ groupedTypes }: ClusterSettings, type: string): boolean | undefined =>
  groupedTypes !== undefined && Object.hasOwn(groupedTypes, type) ? groupedTypes[type] : undefined

/** What a member tells of its cluster. */
export interface ClusterDescription {
  readonly settings: ClusterSettings
  readonly nodes: readonly ClusterNode[]
}

/** What a node without a cluster thinks that its cluster is. */
export type WantedCluster = Pick<ClusterSettings, 'topic' | 'scope'> & {
  readonly store?: 'shared' | undefined
}

export const replaceAfterMsDefault = 600_000

/** The commands of the controller's log, as JSON. Unknown types are passed over: a newer node may write them. */
export type ControllerCommand =
  | { readonly type: 'form'; readonly settings: ClusterSettings }
  | { readonly type: 'put-node'; readonly node: ClusterNode }
  /** `isLeaving`: only if it still wants to go; it may have been told to stay in the meantime. */
  | { readonly type: 'remove-node'; readonly peerId: string; readonly isLeaving?: boolean }
  /** The node leaves: nothing new is placed on it, and what it has moves away. False calls that off. */
  | { readonly type: 'drain-node'; readonly peerId: string; readonly isDraining: boolean }
  | { readonly type: 'place'; readonly wanted: Readonly<Record<string, Placement>> }
  /** Replaces those that are given. */
  | {
      readonly type: 'change-settings'
      readonly settings: Partial<Pick<ClusterSettings, 'replicas' | 'replaceAfterMs'>>
    }
  /** Whether the aggregates of a type are grouped, which they can only be before its first event. The first one counts. */
  | { readonly type: 'group-type'; readonly aggregateType: string; readonly isGrouped: boolean }
  /** From now on this list of cuts counts, if the one before was `replaces`, or there was none. */
  | { readonly type: 'begin-cuts'; readonly list: string; readonly replaces?: string }
  /** What the controller's leader has found out about a member. `replaces: null`: it is one more, after all. */
  | {
      readonly type: 'mark-node'
      readonly peerId: string
      readonly isMissing?: boolean
      readonly replaces?: null
    }
  /** Of two that are created under one name, the first one counts, until it has expired. */
  | { readonly type: 'create-token'; readonly token: AccessToken }
  /** It may do this, too. */
  | { readonly type: 'extend-token'; readonly name: string; readonly may: readonly string[] }
  | { readonly type: 'revoke-token'; readonly name: string }
  /** A backup was written whole and is durable. Whoever does not know this passes it over, and loses nothing but the time of it. */
  | { readonly type: 'note-backup'; readonly backup: BackupNote }
  /** From here on, what this level allows may be written. Without effect while a member understands less. */
  | { readonly type: 'raise-level'; readonly level: number }

/** From this level on, all events can have one order: earlier releases do not know who hides its cuts from readers. */
export const levelForCuts = 4

/**
 * From which level of the cluster on a command may be written: below it, a member would pass it over and hold another state than the
 * others. Raising the level is itself harmless: whoever does not know it understands nothing that follows either, and is shut out.
 */
export const commandLevels: Readonly<Record<ControllerCommand['type'], number>> = {
  form: 1,
  'put-node': 1,
  'remove-node': 1,
  'drain-node': 1,
  place: 1,
  'note-backup': 1,
  'raise-level': 1,
  'change-settings': 3,
  'group-type': 3,
  'mark-node': 3,
  'create-token': 3,
  'extend-token': 3,
  'revoke-token': 3,
  'begin-cuts': levelForCuts,
}

/** From this level on, zones count, and members are replaced. Before, a leader of an older release would place otherwise. */
export const levelForReplacing = 3

/** From this level on, every member understands what claims of aggregates send and write. */
export const levelForClaims = 3

/** Earlier releases would give `glyn.Removed` to the code of the aggregate, and go on reading what is gone. */
export const levelForRemovals = 4

/** Earlier releases would give a process a rejection without its details. */
export const levelForSealedRejections = 4

/** What the cluster remembers of a backup. */
export interface BackupNote {
  /** ISO 8601: when it was begun. */
  readonly takenAt: string
  /** It is one of a series: whoever made it wanted a name with the date. */
  readonly isRepeated: boolean
}

/** So many are remembered: the time between them says when the next one is due. */
const backupsMax = 2

export interface ClusterState {
  readonly settings: ClusterSettings | undefined
  /** By peer id; removed ones stay, so that they are refused for ever. */
  readonly nodes: ReadonlyMap<string, ClusterNode>
  /** By partition; the members are replica ids. */
  readonly wanted: ReadonlyMap<number, Placement>
  /** Of callers of the HTTP API, by name. */
  readonly tokens: ReadonlyMap<string, AccessToken>
  /** The last ones, newest first. */
  readonly backups: readonly BackupNote[]
  /** What every member understands, and so may be written. Only rises. */
  readonly level: number
}

export const emptyClusterState: ClusterState = {
  settings: undefined,
  nodes: new Map(),
  wanted: new Map(),
  tokens: new Map(),
  backups: [],
  level: firstLevel,
}

export function applyControllerCommand(state: ClusterState, command: ControllerCommand): ClusterState {
  switch (command.type) {
    case 'form':
      return state.settings === undefined ? { ...state, settings: command.settings } : state
    case 'put-node': {
      const known = state.nodes.get(command.node.peerId)
      if (known?.state === 'removed') return state
      // It was let in while the level rose.
      if (known === undefined && levelOf(command.node) < state.level) return state
      if (known === undefined) return withNode(state, command.node)
      // Where a node is says nothing about whether it leaves, or is missed.
      const { isMissing: _, replaces: __, ...node } = command.node
      return withNode(state, { ...node, ...marksOf(known), state: known.state })
    }
    case 'drain-node': {
      const node = state.nodes.get(command.peerId)
      if (node === undefined || node.state === 'removed') return state
      return withNode(state, { ...node, state: command.isDraining ? 'draining' : 'active' })
    }
    case 'remove-node': {
      const node = state.nodes.get(command.peerId)
      if (node === undefined || (command.isLeaving === true && !isLeaving(state, node))) return state
      return withNode(state, { ...node, state: 'removed' })
    }
    case 'place': {
      const wanted = new Map(state.wanted)
      for (const [partition, placement] of Object.entries(command.wanted))
        wanted.set(Number(partition), placement)
      return { ...state, wanted }
    }
    case 'change-settings': {
      if (state.settings === undefined) return state
      const { replicas = state.settings.replicas, replaceAfterMs = state.settings.replaceAfterMs } =
        command.settings
      const settings = { ...state.settings, replicas }
      return { ...state, settings: replaceAfterMs === undefined ? settings : { ...settings, replaceAfterMs } }
    }
    case 'group-type': {
      if (state.settings === undefined) return state
      const groupedTypes = { [command.aggregateType]: command.isGrouped, ...state.settings.groupedTypes }
      return { ...state, settings: { ...state.settings, groupedTypes } }
    }
    case 'begin-cuts': {
      if (state.settings === undefined || state.settings.cuts !== command.replaces) return state
      return { ...state, settings: { ...state.settings, cuts: command.list } }
    }
    case 'mark-node': {
      const node = state.nodes.get(command.peerId)
      if (node === undefined || node.state === 'removed') return state
      const { isMissing = node.isMissing ?? false } = command
      const { isMissing: _, replaces, ...rest } = node
      return withNode(state, {
        ...rest,
        ...(isMissing ? { isMissing } : {}),
        ...(replaces === undefined || command.replaces === null ? {} : { replaces }),
      })
    }
    case 'note-backup': {
      const { backup } = command
      const others = state.backups.filter(({ takenAt }) => takenAt !== backup.takenAt)
      const all = [...others, backup].sort((one, other) => (one.takenAt < other.takenAt ? 1 : -1))
      return { ...state, backups: all.slice(0, backupsMax) }
    }
    case 'create-token': {
      const known = state.tokens.get(command.token.name)
      if (known !== undefined && !isExpired(known, command.token.created)) return state
      return { ...state, tokens: new Map(state.tokens).set(command.token.name, command.token) }
    }
    case 'extend-token': {
      const known = state.tokens.get(command.name)
      if (known === undefined) return state
      const may = [...new Set([...known.may, ...command.may])]
      return { ...state, tokens: new Map(state.tokens).set(known.name, { ...known, may }) }
    }
    case 'revoke-token': {
      const tokens = new Map(state.tokens)
      return tokens.delete(command.name) ? { ...state, tokens } : state
    }
    case 'raise-level': {
      const isUnderstood = members(state).every(node => levelOf(node) >= command.level)
      return isUnderstood && command.level > state.level ? { ...state, level: command.level } : state
    }
    default:
      return state
  }
}

const withNode = (state: ClusterState, node: ClusterNode): ClusterState => ({
  ...state,
  nodes: new Map(state.nodes).set(node.peerId, node),
})

const marksOf = ({ isMissing, replaces }: ClusterNode): Pick<ClusterNode, 'isMissing' | 'replaces'> => ({
  ...(isMissing === undefined ? {} : { isMissing }),
  ...(replaces === undefined ? {} : { replaces }),
})

/** All that were not removed. */
export const members = ({ nodes }: ClusterState): readonly ClusterNode[] =>
  [...nodes.values()].filter(({ state }) => state !== 'removed')

/**
 * For what only members may ask. Throws MEMBER_REMOVED for one that was removed, and UNAVAILABLE for one that this node has not
 * heard of: it may have joined a moment ago.
 */
export function checkMember({ nodes }: ClusterState, peerId: string): void {
  const node = nodes.get(peerId)
  if (node === undefined)
    throw new GlynError('UNAVAILABLE', `${peerId} is no member of this cluster that this node has heard of`)
  if (node.state === 'removed')
    throw new GlynError('MEMBER_REMOVED', `${peerId} was removed from this cluster`)
}

export const replicaIdOfNode = (node: ClusterNode): ReplicaId => `${node.peerId}/${node.storageId}`

/** It is missing, and another node has come to take its place. */
export const isReplaced = (state: ClusterState, { peerId, isMissing }: ClusterNode): boolean =>
  isMissing === true && members(state).some(({ replaces }) => replaces === peerId)

/** It wants to go, or is replaced: it is removed once it holds nothing. */
export const isLeaving = (state: ClusterState, node: ClusterNode): boolean =>
  node.state === 'draining' || isReplaced(state, node)

/** It waits until the member whose place it takes is missing for certain, or comes back. */
function isWaiting(state: ClusterState, { replaces }: ClusterNode): boolean {
  const other = replaces === undefined ? undefined : state.nodes.get(replaces)
  return other?.state === 'active' && other.isMissing !== true
}

/** Nodes that hold replicas, or will. */
export const placeableNodes = (state: ClusterState): readonly ClusterNode[] =>
  [...state.nodes.values()].filter(
    node =>
      node.state === 'active' && node.role === 'full' && !isReplaced(state, node) && !isWaiting(state, node),
  )
