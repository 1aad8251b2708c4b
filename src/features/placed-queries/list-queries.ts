// Lists the queries of a node for operators. A query without a copy on this node is described by the copy that answers for it.
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { isGlynError } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json/json.ts'
import type { QueryCopiesStatus, QueryStatus } from '../../readers/query/query.ts'
import type { LocalCopy } from '../../readers/query/query-copies.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type { Forwarding } from './forwarding.ts'

const timeoutMs = 2000

export function createQueryList(init: {
  readonly state: () => ClusterState
  /** The name of this node. */
  readonly name: () => string
  readonly host: Pick<QueryHost, 'status' | 'copies'>
  readonly forwarding: Pick<Forwarding, 'method'>
}): () => Promise<readonly QueryStatus[]> {
  const { state, host } = init
  const askStatus = init.forwarding.method<null>('queries.status', 'open-in-outage', async name =>
    encodeJson({ status: host.copies.statusOf(name), node: init.name() }),
  )

  function describeCopies({ formerly, copies = 0 }: LocalCopy): QueryCopiesStatus {
    const { holders = [], retiring = [] } = state().queryPlacements.get(formerly) ?? {}
    return { wanted: copies, nodes: namesOf(state(), holders), retiring: namesOf(state(), retiring) }
  }

  async function describeRemote(copy: LocalCopy): Promise<QueryStatus> {
    try {
      const { status, node } = decodeJson<{ status: QueryStatus; node: string }>(
        await askStatus(copy.formerly, null, { timeoutMs }),
      )
      return { ...status, name: copy.name, copies: { ...describeCopies(copy), answeredBy: node } }
    } catch (error) {
      if (!isGlynError(error)) throw error
      return {
        ...host.copies.statusOf(copy.formerly),
        state: 'retrying',
        reason: error.message,
        copies: { ...describeCopies(copy), answeredBy: null },
      }
    }
  }

  return async () => {
    const placed = host.copies.list().filter(({ copies }) => copies !== undefined)
    const local = host.status().map(status => {
      const copy = placed.find(({ name }) => name === status.name)
      return copy === undefined ? status : { ...status, copies: describeCopies(copy) }
    })
    const remote = await Promise.all(placed.filter(copy => copy.state === 'none').map(describeRemote))
    return [...local, ...remote].sort((a, b) => (a.name < b.name ? -1 : 1))
  }
}

export const namesOf = ({ nodes }: ClusterState, peerIds: readonly string[]): readonly string[] =>
  peerIds.map(peerId => nodes.get(peerId)?.name ?? peerId).sort()
