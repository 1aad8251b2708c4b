// An empty node among others that wait to form a cluster with it: it tells them what it has promised, hears what they have, and keeps
// its own promises on disk. `forming.ts` decides.
import { GlynError, isGlynError } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { ClusterDescription, ClusterNode, ClusterSettings, WantedCluster } from './cluster-state.ts'
import type { Finder } from './finder.ts'
import { type FormingView, nextFormingStep, type PromiseRecord, type WaitingNode } from './forming.ts'
import { describeMethod } from './known-peers.ts'

const waitingMethod = 'cluster.waiting'
const meetMsMax = 1000

/** How many form the cluster, and where this node keeps what it promises. */
export interface FormingOptions {
  readonly expect: number
  readonly record: PromiseRecord
  /** Resolves when it is durable. */
  write(record: PromiseRecord): Promise<void>
}

/** What a waiting node tells others of itself. */
interface WaitingReport extends WaitingNode, WantedCluster {
  readonly node: ClusterNode
}

export interface Gathering {
  /** Asks all who are connected who they are, and goes a step further. */
  look(finder: Pick<Finder, 'peers' | 'hasTriedAll'>): Promise<{
    /** This node is the one to form the cluster, now. */
    readonly isFounder: boolean
    /** Members of a cluster that this node may join. */
    readonly members: readonly string[]
  }>
  /** Who is here and who is missing, for people. */
  inWords(): string
}

export interface Gatherings {
  /** For as long as this node belongs to no cluster. */
  begin(forming: FormingOptions, wanted: WantedCluster, onNews: () => void): Gathering
}

export function createGatherings(init: {
  readonly mesh: Mesh
  readonly rpc: Rpc
  readonly self: () => ClusterNode
  readonly settings: () => ClusterSettings | undefined
}): Gatherings {
  const { mesh, rpc } = init
  let hear: ((report: WaitingReport) => WaitingReport) | undefined

  rpc.serve(waitingMethod, (from, body) => {
    if (init.settings() !== undefined || hear === undefined)
      throw new GlynError('UNAVAILABLE', 'this node does not wait to form a cluster')
    return encodeJson(hear({ ...decodeJson<WaitingReport>(body), peerId: from }))
  })

  /** `silent`: it may belong to a cluster, and is too busy to say so, or went away before it did. */
  async function describe(peerId: string): Promise<ClusterDescription | 'none' | 'unknown' | 'silent'> {
    try {
      const answer = await rpc.request(peerId, describeMethod, new Uint8Array(), { timeoutMs: meetMsMax })
      return decodeJson<ClusterDescription>(answer)
    } catch (error) {
      if (!isGlynError(error)) throw error
      if (error.code === 'UNAVAILABLE') return 'none'
      return error.retryable ? 'silent' : 'unknown'
    }
  }

  async function askWaiting(peerId: string, report: WaitingReport): Promise<WaitingReport | undefined> {
    try {
      const answer = await rpc.request(peerId, waitingMethod, encodeJson(report), { timeoutMs: meetMsMax })
      return { ...decodeJson<WaitingReport>(answer), peerId }
    } catch (error) {
      // It only joins, or belongs to a cluster by now, which the next look tells.
      if (!isGlynError(error)) throw error
      return undefined
    }
  }

  return {
    begin(forming, wanted, onNews) {
      const { expect } = forming
      const reports = new Map<string, WaitingReport>()
      let { record } = forming

      const others = (): FormingView['others'] =>
        [...reports.values()].map(report => ({ ...report, isConnected: mesh.isConnected(report.peerId) }))
      const present = (): readonly WaitingReport[] =>
        [...reports.values()].filter(report => report.expect === expect && mesh.isConnected(report.peerId))
      const ownReport = (): WaitingReport => ({
        ...{ peerId: mesh.peerId, node: init.self(), expect, present: present().length + 1, record },
        ...{ topic: wanted.topic, scope: wanted.scope, store: wanted.store },
      })
      const take = (report: WaitingReport): void => {
        if (report.topic !== wanted.topic || report.store !== wanted.store) return
        const known = reports.get(report.peerId)
        if (known !== undefined && known.record.version > report.record.version) return
        reports.set(report.peerId, report)
        if (known?.record.version !== report.record.version || known.present !== report.present) onNews()
      }
      hear = report => {
        take(report)
        return ownReport()
      }

      async function advance(hasMetCluster: boolean): Promise<boolean> {
        for (;;) {
          const self = { peerId: mesh.peerId, expect, record }
          const step = nextFormingStep({ self, others: others(), hasMetCluster })
          if (step.type !== 'write') return step.type === 'form'
          await forming.write(step.record)
          record = step.record
          onNews()
        }
      }

      /** Who let another node form the cluster joins none that this one does not belong to. */
      const mayJoin = (peerId: string, { nodes }: ClusterDescription): boolean => {
        const to = record.promise?.to
        return to === undefined || to === peerId || nodes.some(node => node.peerId === to)
      }

      return {
        async look(finder) {
          const named = finder.peers()
          const members: { readonly peerId: string; readonly cluster: ClusterDescription }[] = []
          const silent: string[] = []
          const meet = async (peerId: string): Promise<void> => {
            const found = await describe(peerId)
            if (found === 'silent') silent.push(peerId)
            if (found === 'unknown' || found === 'silent') return
            if (found === 'none') {
              const report = await askWaiting(peerId, ownReport())
              if (report !== undefined) take(report)
              return
            }
            // One that nobody named, such as mdns finds, may belong to something else.
            const fits = found.settings.topic === wanted.topic && found.settings.store === wanted.store
            if (fits || named.includes(peerId)) members.push({ peerId, cluster: found })
          }
          await Promise.all(mesh.connectedPeers().map(meet))
          // Those that were named to one of them only meet all others.
          mesh.setMembers(
            [...reports.values()].map(({ peerId, node }) => ({ peerId, addresses: node.addresses })),
          )
          const isFounder = silent.length === 0 && finder.hasTriedAll() && (await advance(members.length > 0))
          const open = members.filter(({ peerId, cluster }) => mayJoin(peerId, cluster))
          return { isFounder, members: open.map(({ peerId }) => peerId) }
        },
        inWords() {
          const to = record.promise?.to
          if (to !== undefined && to !== mesh.peerId && !mesh.isConnected(to)) {
            const name = reports.get(to)?.node.name ?? 'a node'
            return (
              `waiting for ${name} (${to}), which was about to form the cluster: start it. If its disk is lost, empty the ` +
              'data directories of all nodes that wait here, and start them again; they hold nothing yet'
            )
          }
          const here = present().map(({ node }) => node.name)
          const unlike = [...reports.values()].filter(report => report.expect !== expect)
          const told = unlike.map(({ node, expect: other }) => `; ${node.name} expects ${other}`)
          return `waiting for nodes to form a cluster: ${here.length + 1} of ${expect} are here: ${[init.self().name, ...here].join(', ')}${told.join('')}`
        },
      }
    },
  }
}
