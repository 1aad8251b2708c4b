// Asks the other members whether their copy of a query still answers with erased data. See `returning-check.ts` of the query host.
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { Membership } from '../../readers/query/host/query-version.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'

const timeoutMs = 2000
const levelForAsking = 14

export function createErasedElsewhere(
  needs: { readonly members: MemberCalls; readonly state: () => ClusterState },
  servesErased: QueryHost['servesErased'],
): Membership['isServedElsewhere'] {
  const method = needs.members.method(
    'queries.serves-erased',
    'open-in-outage',
    ({ query, keys }: { readonly query: string; readonly keys: readonly string[] }) =>
      servesErased(query, keys, timeoutMs),
  )
  return async (query, keys) => {
    // Members of 0.13.0 cannot be asked, and the upgrade must not take a query out of service on one node after another.
    if (needs.state().level < levelForAsking) return true
    const others = members(needs.state()).filter(({ peerId }) => peerId !== needs.members.self)
    const answers = others.map(({ peerId }) => method.on(peerId, { query, keys }, { timeoutMs }))
    // A member that does not answer proves nothing, and the caller asks again.
    return (await Promise.allSettled(answers)).some(one => one.status === 'fulfilled' && one.value)
  }
}
