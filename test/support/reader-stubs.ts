// Stand-ins for the two services that features share, for tests that run one feature without a node.
import { emptyClusterState } from '../../src/cluster/cluster-state.ts'
import { createMemberCalls, type MemberCalls, type MemberCallsInit } from '../../src/cluster/member-calls.ts'
import { silentLog } from '../../src/core/log.ts'
import { noConsumers } from '../../src/readers/consumer/consumer.ts'
import { createReaderView, type ReaderSources, type ReaderView } from '../../src/readers/reader-view.ts'

const unexpected = (): never => {
  throw new Error('this test does not expect the call')
}

/** The real member calls over an RPC channel of the test. By default nothing is served or sent. */
export const membersOver = (self: string, init: Partial<MemberCallsInit> = {}): MemberCalls =>
  createMemberCalls({
    self,
    rpc: { serve() {}, request: unexpected },
    router: { route: unexpected },
    leaderWait: { run: unexpected },
    state: () => emptyClusterState,
    log: silentLog,
    ...init,
  })

/** The real view over engines that have no readers, except for what the test overrides. */
export const viewOver = (sources: { readonly [Name in keyof ReaderSources]?: object } = {}): ReaderView =>
  createReaderView({
    queries: {
      status: () => [],
      reads: () => [],
      failing: () => [],
      unclaimedReadModels: () => [],
      isAheadOfFile: () => false,
      ask: unexpected,
      skipBackoff: unexpected,
      ...sources.queries,
    },
    reactions: {
      reads: () => [],
      owners: () => new Map(),
      checkpointOf: () => undefined,
      consumerIn: () => undefined,
      consumers: { owners: unexpected },
      unloadedFiles: () => [],
      lastReader: () => undefined,
      pendingWork: async () => [],
      ...sources.reactions,
    },
    consumerList: { known: async () => noConsumers, load: async () => noConsumers, ...sources.consumerList },
    consumers: { list: async () => [], parked: unexpected, ...sources.consumers },
  })
