// Implements `subscribers` by asking every member which queries it runs. A member that does not answer in time is
// listed as unknown.
import type { NodeSubscribers } from '../../api/node-api.ts'
import { type ClusterNode, type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { ReaderView } from '../../readers/reader-view.ts'

export const subscribersTimeoutMs = 2000
/** The maximum number of members that are asked at once. */
const askedAtOnceMax = 64

export interface Subscribers {
  list(options: { readonly timeoutMs: number }): Promise<readonly NodeSubscribers[]>
}

export interface SubscribersNeeds {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  readonly readers: Pick<ReaderView, 'queries'>
}

export function createSubscribers(needs: SubscribersNeeds): Subscribers {
  const { state, memberContacts, readers } = needs

  const listQueries = needs.members.method<undefined, NodeSubscribers['queries']>(
    'node.queries',
    'open-in-outage',
    () =>
      readers.queries().map(({ status: { name, version, state: queryState, lag, lastError, messages } }) => ({
        name,
        version,
        state: queryState,
        lag,
        lastError,
        ...(messages === undefined ? {} : { messages }),
      })),
  )

  async function ask({ peerId, name }: ClusterNode, timeoutMs: number): Promise<NodeSubscribers> {
    const unknown = (error: string): NodeSubscribers => ({
      peerId,
      name,
      state: 'unknown',
      queries: [],
      error,
    })
    if (!memberContacts.isThere(peerId)) return unknown('it cannot be reached')
    const reply = await listQueries.tryOn(peerId, undefined, { timeoutMs })
    if (reply.failure === null) return { peerId, name, state: 'known', queries: reply.answer, error: null }
    const { code, message } = reply.error
    return unknown(code === 'TIMEOUT' ? `it did not answer within ${timeoutMs} ms` : message)
  }

  return {
    async list({ timeoutMs }) {
      const all = members(state()).toSorted(byName)
      const found: NodeSubscribers[] = []
      for (let at = 0; at < all.length; at += askedAtOnceMax)
        found.push(...(await Promise.all(all.slice(at, at + askedAtOnceMax).map(one => ask(one, timeoutMs)))))
      return found
    },
  }
}

const byName = (a: ClusterNode, b: ClusterNode): number =>
  (a.name === b.name ? a.peerId < b.peerId : a.name < b.name) ? -1 : 1
