// Member calls whose remote answers a test scripts. The encoding and the handling of failures are the real ones.
import { emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { createMemberCalls, type MemberCalls } from '../../src/cluster/member-calls.ts'
import { encodeJson } from '../../src/core/json/json.ts'
import { silentLog } from '../../src/core/log.ts'

/** `answerOf` returns the answer of another member, or throws the error of the request. */
export function scriptedMembers(self: string, answerOf: (peerId: string) => unknown): MemberCalls {
  const noLeaders = (): never => {
    throw new Error('scripted members have no leaders')
  }
  return createMemberCalls({
    self,
    rpc: { serve() {}, request: async peerId => encodeJson(answerOf(peerId)) },
    router: { route: noLeaders },
    leaderWait: { run: noLeaders },
    state: () => emptyClusterState,
    log: silentLog,
  })
}
