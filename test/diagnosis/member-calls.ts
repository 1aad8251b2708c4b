// Creates member calls on top of a fake RPC channel.
import type { ClusterState } from '../../src/cluster/cluster-state.ts'
import { createMemberCalls, type MemberCalls } from '../../src/cluster/member-calls.ts'
import { silentLog } from '../../src/core/log.ts'
import type { Rpc } from '../../src/mesh/rpc.ts'

const noLeaders = (): never => {
  throw new Error('this test has no partition leaders')
}

export const memberCallsOn = (
  self: string,
  state: ClusterState,
  rpc: Pick<Rpc, 'request' | 'serve'>,
): MemberCalls =>
  createMemberCalls({
    self,
    rpc,
    router: { route: noLeaders },
    leaderWait: { run: noLeaders },
    state: () => state,
    log: silentLog,
  })
