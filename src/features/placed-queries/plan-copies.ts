// Decides which members hold the copies of each query. The functions are pure. A copy costs a rebuild, so it stays where it
// is unless its node is lost or leaves, or a move improves the spread over zones or nodes.
import {
  type ClusterNode,
  type ClusterState,
  members,
  type QueryPlacement,
  replaceAfterMsDefault,
} from '../../cluster/cluster-state.ts'
import { hash32 } from '../../core/partitions/hash.ts'
import { isComplete } from '../../readers/query/copy-state.ts'
import type { LocalCopy } from '../../readers/query/query-copies.ts'

/** How long the last copy of a query may be absent before it is rebuilt elsewhere. A restart takes less time. */
export const lastCopyAbsentMsMax = 30_000

export interface ReportedCopy extends LocalCopy {
  /** Set by a query node that no member has dialled. Questions would reach it only over its own outbound links. */
  readonly isHidden?: true
}

/** What the controller's leader has learned from the members. Queries are named by their original names. */
export interface CopySurvey {
  /** The queries of each member that answered, by peer id. */
  readonly reports: ReadonlyMap<string, readonly ReportedCopy[]>
  /** How long a member of the query's placement has not reported the query. */
  absentMs(query: string, peerId: string): number
}

/** Returns the placements that must change. Null removes a placement, after which the query runs wherever it is defined. */
export function planCopies(
  state: ClusterState,
  survey: CopySurvey,
): ReadonlyMap<string, QueryPlacement | null> {
  const planner = new Planner(state, survey)
  const asking = [...survey.reports.values()].flat().filter(({ copies }) => copies !== undefined)
  const queries = new Set([...state.queryPlacements.keys(), ...asking.map(({ formerly }) => formerly)])
  const changes = new Map<string, QueryPlacement | null>()
  for (const query of [...queries].sort()) {
    const next = planner.plan(query)
    if (JSON.stringify(next) !== JSON.stringify(state.queryPlacements.get(query) ?? null))
      changes.set(query, next)
  }
  return changes
}

class Planner {
  readonly #state: ClusterState
  readonly #survey: CopySurvey
  /** The holders of each query, including the changes that are already planned. */
  readonly #holders: Map<string, readonly string[]>

  constructor(state: ClusterState, survey: CopySurvey) {
    this.#state = state
    this.#survey = survey
    this.#holders = new Map([...state.queryPlacements].map(([query, { holders }]) => [query, holders]))
  }

  plan(query: string): QueryPlacement | null {
    const nodes = members(this.#state)
    const before = this.#state.queryPlacements.get(query) ?? null
    const asking = nodes
      .flatMap(node => this.#copyOn(node, query) ?? [])
      .filter(({ copies }) => copies !== undefined)
    const hasAllAnswers = nodes.every(
      ({ peerId, isMissing }) => isMissing === true || this.#survey.reports.has(peerId),
    )
    // The members disagree during a deployment. The higher number is the safer one.
    const copies = Math.max(0, ...asking.map(copy => copy.copies ?? 0))
    const holders = copies === 0 ? [] : this.#chooseHolders(query, copies)
    // A member that has not answered may still need the placement, or be able to take a copy.
    if (holders.length === 0) return hasAllAnswers ? null : before
    const peerIds = holders.map(({ peerId }) => peerId).sort()
    this.#holders.set(query, peerIds)
    const retiring = nodes.filter(node => !holders.includes(node) && this.#isRetiring(node, query, before))
    return {
      name: asking.find(({ name }) => name !== query)?.name ?? query,
      copies,
      holders: peerIds,
      retiring: retiring.map(({ peerId }) => peerId).sort(),
    }
  }

  #chooseHolders(query: string, copies: number): readonly ClusterNode[] {
    const usable = members(this.#state).filter(
      ({ state, isMissing }) => state === 'active' && isMissing !== true,
    )
    const current = usable.filter(({ peerId }) => this.#holders.get(query)?.includes(peerId))
    const candidates = usable.filter(node => {
      const copy = this.#copyOn(node, query)
      return copy !== undefined && copy.state !== 'failed' && !current.includes(node)
    })
    const absentMsMax = this.#absentMsMax(query)
    const isLost = ({ peerId }: ClusterNode): boolean => this.#survey.absentMs(query, peerId) >= absentMsMax
    const holders = current.filter(node => !isLost(node))
    const othersThan = (node: ClusterNode) => holders.filter(other => other !== node)
    while (holders.length > copies) {
      const worst = holders.toSorted((a, b) =>
        compare(this.#rank(query, b, othersThan(b)), this.#rank(query, a, othersThan(a))),
      )[0]
      holders.splice(0, holders.length, ...holders.filter(node => node !== worst))
    }
    // A lost holder stays listed while no node can replace it, so that `status` reports the missing copy.
    for (const pool of [candidates, current.filter(isLost)]) {
      while (holders.length < copies) {
        const [best] = this.#bestFirst(
          query,
          pool.filter(node => !holders.includes(node)),
          holders,
        )
        if (best === undefined) break
        holders.push(best)
      }
    }
    const isSettled = holders.every(
      node => current.includes(node) && this.#copyOn(node, query)?.state === 'ready',
    )
    return isSettled ? this.#improve(query, holders, candidates) : holders
  }

  /** Moves one copy off a hidden leaf, to a less used zone, or to a node with at least two copies fewer. All end after finitely many moves. */
  #improve(
    query: string,
    holders: readonly ClusterNode[],
    candidates: readonly ClusterNode[],
  ): readonly ClusterNode[] {
    const idle = candidates.filter(node => !this.#isBuilding(node))
    for (const holder of holders.toSorted((a, b) => this.#loadOf(b, query) - this.#loadOf(a, query))) {
      const others = holders.filter(node => node !== holder)
      const better = this.#bestFirst(query, idle, others).find(node => {
        const [isHidden, wasHidden] = [this.#isHidden(node, query), this.#isHidden(holder, query)]
        if (isHidden !== wasHidden) return wasHidden
        const zoneGain = countInZone(holder, others) - countInZone(node, others)
        return zoneGain > 0 || (zoneGain === 0 && this.#loadOf(node, query) < this.#loadOf(holder, query))
      })
      if (better !== undefined) return [...others, better]
    }
    return holders
  }

  #bestFirst(
    query: string,
    nodes: readonly ClusterNode[],
    others: readonly ClusterNode[],
  ): readonly ClusterNode[] {
    return nodes.toSorted((a, b) => compare(this.#rank(query, a, others), this.#rank(query, b, others)))
  }

  /** The criteria for a copy on this node beside the others, the most important first. Lower is better. */
  #rank(query: string, node: ClusterNode, others: readonly ClusterNode[]): readonly number[] {
    return [
      Number(this.#isHidden(node, query)),
      countInZone(node, others),
      isComplete(this.#copyOn(node, query)?.state) ? 0 : 1,
      this.#loadOf(node, query),
      node.role === 'query' ? 0 : 1,
      hash32(`${query}\u0000${node.peerId}`),
    ]
  }

  #absentMsMax(query: string): number {
    const { replaceAfterMs = replaceAfterMsDefault } = this.#state.settings ?? {}
    const usualMs = replaceAfterMs === 0 ? Number.POSITIVE_INFINITY : replaceAfterMs
    const hasCopy = members(this.#state).some(node => isComplete(this.#copyOn(node, query)?.state))
    return hasCopy ? usualMs : Math.min(usualMs, lastCopyAbsentMsMax)
  }

  #isRetiring(node: ClusterNode, query: string, before: QueryPlacement | null): boolean {
    const wasListed = [...(before?.holders ?? []), ...(before?.retiring ?? [])].includes(node.peerId)
    const copy = this.#copyOn(node, query)
    if (copy === undefined)
      return (
        wasListed &&
        node.isMissing !== true &&
        this.#survey.absentMs(query, node.peerId) < lastCopyAbsentMsMax
      )
    // A node whose definition has no `copies` runs the query regardless of the placement.
    return copy.copies !== undefined && (isComplete(copy.state) || (wasListed && copy.state !== 'none'))
  }

  /** The number of other queries that the node holds. */
  #loadOf({ peerId }: ClusterNode, except: string): number {
    return [...this.#holders].filter(([query, holders]) => query !== except && holders.includes(peerId))
      .length
  }

  /** A node gets one optional move at a time, so that a new node does not build all of its copies at once. */
  #isBuilding(node: ClusterNode): boolean {
    return [...this.#holders].some(([query, holders]) => {
      const state = this.#copyOn(node, query)?.state
      return (
        holders.includes(node.peerId) && (state === 'none' || state === 'opening' || state === 'building')
      )
    })
  }

  #isHidden(node: ClusterNode, query: string): boolean {
    return this.#copyOn(node, query)?.isHidden === true
  }

  #copyOn({ peerId }: ClusterNode, query: string): ReportedCopy | undefined {
    return this.#survey.reports.get(peerId)?.find(({ formerly }) => formerly === query)
  }
}

/** A node without a zone is its own zone. */
const countInZone = ({ zone }: ClusterNode, others: readonly ClusterNode[]): number =>
  zone === undefined ? 0 : others.filter(other => other.zone === zone).length

const compare = (one: readonly number[], other: readonly number[]): number =>
  one.map((value, index) => value - (other[index] ?? 0)).find(difference => difference !== 0) ?? 0
