// Who belongs to the cluster: forming, joining, coming back, saying hello, refusing strangers.
import type { Clock } from '../core/clock.ts'
import { GlynError, hasCode } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import { levelOf } from '../core/level.ts'
import type { Log } from '../core/log.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { ClusterDescription, ClusterNode, ClusterSettings } from './cluster-state.ts'
import { type ControllerLog, isPassing } from './controller-log.ts'
import { createFinder, type Finder } from './finder.ts'
import { createGatherings } from './gathering.ts'
import { createJoin, type Join, type JoinRequest, joinAttemptMs, joinMethod } from './joining.ts'
import { createKnownPeers, describeMethod } from './known-peers.ts'
import { createOtherClusters, otherCluster, type Replaced, type SecondCluster } from './other-clusters.ts'
import { createOutdatedPeers } from './outdated-peers.ts'
import { createPeerClocks } from './peer-clocks.ts'
import { createRemovedPeers, removedError } from './removed-peers.ts'
import { memberReplacedBy } from './replace-members.ts'
import { createUndialablePeers, type UndialablePeers } from './undialable-peers.ts'

const helloMethod = 'cluster.hello'
const goodbyeMethod = 'cluster.goodbye'
const putSelfAgainMs = 500
const helloTimeoutMs = 5000
/** A stop does not wait longer than this for others to know of it. */
const goodbyeTimeoutMs = 500
/** Of why a node stops. */
const reasonBytesMax = 500
const putSelfTimeoutMs = 10_000

export interface MembershipInit {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly controller: ControllerLog
  /** This node as it wants to be known; asked anew each time, because addresses come with listening. */
  readonly self: () => ClusterNode
  /** The settings this node remembers or was told; undefined before it belongs to a cluster. */
  readonly settings: () => ClusterSettings | undefined
  /** Called once, when the log or a member says that this node does not belong to the cluster any more. */
  readonly onRemoved: (error: GlynError) => void
  /** Whether this node was told of no other one when it formed its cluster. */
  readonly hasFormedAlone: () => boolean
  readonly secondCluster: SecondCluster
  /** The cluster has written what this release cannot read: this node must stop. */
  readonly onOutdated: (error: GlynError) => void
}

export interface Membership {
  readonly join: Join
  /**
   * Looks for members at these addresses: once, and for as long as nobody here leads the controller, or knows who does. For a member
   * that comes back and may find nobody at the old addresses. A peer of another cluster is named in the log, with both cluster ids.
   */
  greet(addresses: readonly string[]): void
  /** Keeps the dialer, the gate and our own record in step with the cluster state. */
  start(): void
  /** Records this node in the controller's log. Throws UNAVAILABLE. */
  putSelf(): Promise<void>
  /** The level that a member understood when it connected last; undefined when this node has not heard it. */
  heardLevel(peerId: string): number | undefined
  /** Which level the release understands that a member runs now; null when it does not say within the time. */
  askLevel(peerId: string, options: { readonly timeoutMs: number }): Promise<number | null>
  /** Nodes as the joiner was told, before its own copy of the log has come. */
  learn(nodes: readonly ClusterNode[]): void
  /** False for removed nodes and for strangers: what they say of a group is not listened to (rule R17). */
  maySpeak(peerId: string): boolean
  /** Peer ids of all others that this node takes for members. */
  others(): readonly string[]
  /** Tells every connected member that this node is about to stop. Resolves when they know, or after half a second. */
  sayGoodbye(reason?: string): Promise<void>
  /** This member said goodbye, and its connection still stands. */
  isStopping(peerId: string): boolean
  /** Why this member stopped, as it said itself; null when it said nothing, or has come back. */
  lastWordsOf(peerId: string): string | null
  /** Why this node takes no commands: it began a second cluster by mistake. Null: it takes them. */
  refusal(): GlynError | null
  /** This cluster was no mistake: it takes commands again. Resolves when that is written down. */
  keepCluster(): Promise<void>
  /** How far the clock of a member is ahead of that of this node, in milliseconds; null when that is not known. */
  clockOffsetOf(peerId: string): number | null
  /** Who cannot be dialled, though it is connected. */
  readonly undialable: Pick<UndialablePeers, 'here' | 'there'>
  stop(): void
}

export function createMembership(init: MembershipInit): Membership {
  const { mesh, rpc, clock, log, controller } = init
  const known = createKnownPeers({ mesh, rpc, clock, log, controller, onChange: () => syncMembers() })
  const removed = createRemovedPeers({
    mesh,
    rpc,
    clock,
    log,
    controller,
    clusterId: () => init.settings()?.clusterId,
    onTold: () => syncGate(),
    onToldSo: from => {
      if (known.maySpeak(from)) becomeRemoved()
    },
  })
  const outdated = createOutdatedPeers({ mesh, clock, log, controller, onChange: () => syncGate() })
  /** Members that said goodbye on the connection that stands now. */
  const stopping = new Set<string>()
  /** Why members stopped that are not back yet. No more of them than members. */
  const lastWords = new Map<string, string>()
  const otherClusters = createOtherClusters({
    mesh,
    clock,
    log,
    settings: init.settings,
    state: () => controller.state(),
    hasFormedAlone: init.hasFormedAlone,
    secondCluster: init.secondCluster,
    onReplaced: hello,
  })
  const undialable = createUndialablePeers({ mesh, rpc, clock, log, isMember: peerId => isMember(peerId) })
  const clocks = createPeerClocks({
    clock,
    peers: () => mesh.connectedPeers().filter(isMember),
    ask: async peerId => (await askMember(peerId, { timeoutMs: helloTimeoutMs }))?.timeMs,
  })
  const gatherings = createGatherings({ mesh, rpc, self: init.self, settings: init.settings })
  const finders: Finder[] = []
  let isStopped = false
  let isPuttingSelf = false
  let isRemoved = false

  function becomeRemoved(): void {
    if (isRemoved || isStopped) return
    isRemoved = true
    init.onRemoved(removedError(mesh.peerId, init.settings()?.clusterId ?? ''))
  }

  const isMember = (peerId: string): boolean => {
    const node = controller.state().nodes.get(peerId)
    return node !== undefined && node.state !== 'removed'
  }

  /** By one that this node is in contact with, or by itself: then a majority is here. */
  const isLed = (): boolean => {
    const leader = controller.leader()
    return leader !== null && (leader === mesh.peerId || mesh.isConnected(leader))
  }

  const mayConnect = (peerId: string): boolean => removed.mayConnect(peerId) && outdated.mayConnect(peerId)
  const syncGate = (): void => mesh.setGate(mayConnect)

  function syncMembers(): void {
    mesh.setMembers(known.addresses())
    syncGate()
    removed.tellConnected()
  }

  /** Our record in the log says where we are now; after a restart that may have changed. */
  function maybePutSelf(): void {
    const listed = controller.state().nodes.get(mesh.peerId)
    const self = init.self()
    if (isStopped || isPuttingSelf || listed === undefined || listed.state === 'removed') return
    const isSame =
      listed.name === self.name &&
      listed.role === self.role &&
      listed.storageId === self.storageId &&
      listed.zone === self.zone &&
      listed.oldEvents === self.oldEvents &&
      levelOf(listed) === levelOf(self) &&
      listed.addresses.join() === self.addresses.join()
    if (isSame) return
    isPuttingSelf = true
    controller
      .submit({ type: 'put-node', node: { ...self, state: listed.state } }, { timeoutMs: putSelfTimeoutMs })
      .catch((error: unknown) => {
        log.warn(
          { error: String(error) },
          'cluster: our new addresses could not be recorded yet; trying again',
        )
      })
      .finally(() => {
        isPuttingSelf = false
        clock.after(putSelfAgainMs, maybePutSelf)
      })
  }

  async function sayHello(
    peerId: string,
    { clusterId }: ClusterSettings,
    { timeoutMs, replaced }: { readonly timeoutMs: number; readonly replaced?: Replaced | undefined },
  ): Promise<Hello> {
    const body = encodeJson({ clusterId, node: init.self(), replaced } satisfies Hello)
    return decodeJson<Hello>(await rpc.request(peerId, helloMethod, body, { timeoutMs }))
  }

  /** Null when a member of this cluster does not answer within the time. */
  async function askMember(peerId: string, options: { readonly timeoutMs: number }): Promise<Hello | null> {
    const settings = init.settings()
    if (settings === undefined || isStopped) return null
    try {
      const answer = await sayHello(peerId, settings, options)
      return answer.clusterId === settings.clusterId ? answer : null
    } catch (error) {
      log.debug({ peer: peerId, error: String(error) }, 'cluster: a member did not answer')
      return null
    }
  }

  /** Resolves with false when it has not arrived, or came too early. */
  async function hello(peerId: string, replaced?: Replaced): Promise<boolean> {
    const settings = init.settings()
    if (settings === undefined || isStopped) return false
    try {
      const { clusterId, node } = await sayHello(peerId, settings, { timeoutMs: helloTimeoutMs, replaced })
      if (clusterId !== settings.clusterId)
        throw otherCluster({ clusterId: settings.clusterId, peerId: mesh.peerId }, { clusterId, peerId })
      known.hear(node)
      outdated.hear({ ...node, peerId })
    } catch (error) {
      if (hasCode(error, 'MEMBER_REMOVED') && known.maySpeak(peerId)) becomeRemoved()
      else if (hasCode(error, 'STORE_FORMAT') && known.maySpeak(peerId)) init.onOutdated(error)
      else if (isPassing(error)) {
        log.debug({ peer: peerId, error: String(error) }, 'cluster: a hello went unanswered')
        return false
      } else log.error({ peer: peerId, error: String(error) }, 'cluster: a peer refused us')
    }
    return true
  }

  async function admit(request: JoinRequest): Promise<ClusterDescription> {
    const settings = init.settings()
    if (settings === undefined)
      throw new GlynError(
        'UNAVAILABLE',
        `${init.self().name} belongs to no cluster yet; where there is none, start all nodes with --expect, or the first one without --bootstrap`,
      )
    for (const field of ['topic', 'scope'] as const) {
      if (request[field] === settings[field]) continue
      throw new GlynError(
        'CLUSTER_MISMATCH',
        `cluster ${settings.clusterId} has the ${field} ${settings[field]}, the joining node asks for ${request[field]}; ` +
          `start it with --${field} ${settings[field]}, or let it form a cluster of its own`,
      )
    }
    if (request.store !== settings.store) throw otherStore(settings)
    const { node } = request
    const listed = controller.state().nodes.get(node.peerId)
    if (listed?.state === 'removed') throw removedError(node.peerId, settings.clusterId)
    if (listed !== undefined && listed.storageId !== node.storageId) {
      throw new GlynError(
        'IDENTITY_MISMATCH',
        `node ${node.peerId} is known with storage ${listed.storageId} and comes with ${node.storageId}: it lost its ` +
          'database but kept its key; delete its identity.key so that it joins as a new node',
      )
    }
    outdated.check(node)
    if (!controller.isLeader()) {
      const leader = controller.leader()
      const addresses = leader === null ? [] : (controller.state().nodes.get(leader)?.addresses ?? [])
      throw new GlynError('NOT_LEADER', controller.leaderInWords(), {
        details: { leader, addresses },
      })
    }
    const replaces = memberReplacedBy(controller.state(), node)
    const admitted = { ...node, state: 'active', ...(replaces === undefined ? {} : { replaces }) } as const
    await controller.submit({ type: 'put-node', node: admitted }, { timeoutMs: joinAttemptMs })
    // The level may have risen meanwhile: then the log has passed it over.
    outdated.check(node)
    return { settings: current(settings), nodes: [...controller.state().nodes.values()] }
  }

  /** What this node remembers, with what has changed since. */
  const current = (settings: ClusterSettings): ClusterSettings => ({
    ...settings,
    ...controller.state().settings,
  })

  rpc.serve(joinMethod, async (from, body) => {
    const request = decodeJson<JoinRequest>(body)
    if (request.node.peerId !== from) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        `peerId is ${request.node.peerId}; allowed: ${from}, who asks to join`,
      )
    }
    return encodeJson(await admit(request))
  })

  rpc.serve(helloMethod, (from, body) => {
    const { clusterId, node, replaced } = decodeJson<Hello>(body)
    const settings = init.settings()
    if (settings === undefined) throw new GlynError('UNAVAILABLE', 'this node is joining a cluster itself')
    if (clusterId !== settings.clusterId)
      throw otherClusters.heard({ clusterId, node: { ...node, peerId: from }, replaced })
    if (controller.state().nodes.get(from)?.state === 'removed') throw removedError(from, settings.clusterId)
    known.hear({ ...node, peerId: from })
    outdated.hear({ ...node, peerId: from })
    outdated.check({ ...node, peerId: from })
    return encodeJson({
      clusterId: settings.clusterId,
      node: init.self(),
      timeMs: clock.wallTime(),
    } satisfies Hello)
  })

  rpc.serve(goodbyeMethod, (from, body) => {
    if (!isMember(from)) return new Uint8Array()
    stopping.add(from)
    const words = new TextDecoder().decode(body.subarray(0, reasonBytesMax))
    lastWords.set(from, words === '' ? 'it was stopped' : words)
    return new Uint8Array()
  })

  rpc.serve(describeMethod, () => {
    const settings = init.settings()
    if (settings === undefined) throw new GlynError('UNAVAILABLE', 'this node is joining a cluster itself')
    return encodeJson({
      settings: current(settings),
      nodes: [...controller.state().nodes.values()],
    } satisfies ClusterDescription)
  })

  return {
    join: createJoin({ mesh, rpc, clock, self: init.self, gatherings }),
    greet(addresses) {
      const finder = createFinder({
        mesh,
        clock,
        addresses,
        isNeeded: () => !isStopped && !isLed(),
        // Whoever answers may be of another cluster: then both sides say so.
        onFound(peerId) {
          known.trust(peerId)
          void hello(peerId)
        },
      })
      finders.push(finder)
    },
    start() {
      const sync = (): void => {
        syncMembers()
        maybePutSelf()
        if (controller.state().nodes.get(mesh.peerId)?.state === 'removed') becomeRemoved()
      }
      controller.onChange(sync)
      mesh.onPeerChange((peerId, connected) => {
        stopping.delete(peerId)
        if (connected) lastWords.delete(peerId)
        if (!connected) return
        removed.tellConnected()
        if (controller.state().nodes.has(peerId)) void hello(peerId)
      })
      sync()
      otherClusters.start()
      undialable.start()
      clocks.start()
    },
    putSelf: () =>
      controller.submit({ type: 'put-node', node: init.self() }, { timeoutMs: putSelfTimeoutMs }),
    heardLevel: peerId => outdated.heard(peerId),
    async askLevel(peerId, options) {
      const answer = await askMember(peerId, options)
      return answer === null ? null : levelOf(answer.node)
    },
    clockOffsetOf: peerId => (peerId === mesh.peerId ? 0 : clocks.offsetOf(peerId)),
    learn: nodes => known.learn(nodes),
    maySpeak: peerId => known.maySpeak(peerId) && !outdated.has(peerId),
    others: () => known.addresses().map(({ peerId }) => peerId),
    async sayGoodbye(reason = '') {
      const words = new TextEncoder().encode(reason).subarray(0, reasonBytesMax)
      const members = mesh.connectedPeers().filter(isMember)
      const options = { timeoutMs: goodbyeTimeoutMs }
      const told = await Promise.allSettled(
        members.map(peerId => rpc.request(peerId, goodbyeMethod, words, options)),
      )
      for (const [place, result] of told.entries()) {
        if (result.status === 'fulfilled') continue
        log.debug(
          { peer: members[place], error: String(result.reason) },
          'cluster: a member did not hear that this node stops',
        )
      }
    },
    isStopping: peerId => stopping.has(peerId),
    lastWordsOf: peerId => lastWords.get(peerId) ?? null,
    refusal: () => otherClusters.refusal(),
    keepCluster: () => otherClusters.keep(),
    undialable,
    stop() {
      isStopped = true
      otherClusters.stop()
      undialable.stop()
      clocks.stop()
      for (const finder of finders) finder.stop()
    },
  }
}

const otherStore = ({ clusterId, store }: ClusterSettings): GlynError =>
  new GlynError(
    'CLUSTER_MISMATCH',
    store === 'shared'
      ? `the events of cluster ${clusterId} rest in a shared store; start the joining node with the --store of its members`
      : `the events of cluster ${clusterId} rest on the disks of its nodes; start the joining node without a shared --store`,
  )

interface Hello {
  readonly clusterId: string
  readonly node: ClusterNode
  /** Said to a stranger that answered where this member should be. */
  readonly replaced?: Replaced | undefined
  /** In answers: the time of day there. Members of older releases do not say it. */
  readonly timeMs?: number
}
