// Gathers the samples that each member keeps in memory, for `activity`, `speed` and `flow`.
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import { answersOf, type MemberCalls } from '../../cluster/member-calls.ts'

const timeoutMs = 1500

export interface SampleNeeds {
  readonly members: MemberCalls
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  readonly state: () => ClusterState
}

export interface ClusterSamples<Sample> {
  readonly samples: readonly Sample[]
  /** The names of the members whose samples are missing. */
  readonly silent: readonly string[]
}

/** Serves this node's samples under `method`, and returns a function that gathers the samples of all members. */
export function shareSamples<Sample>(
  needs: SampleNeeds,
  method: string,
  ownSamples: () => readonly Sample[],
): () => Promise<ClusterSamples<Sample>> {
  const call = needs.members.method<undefined, readonly Sample[]>(method, 'open-in-outage', ownSamples)
  return async () => {
    const all = members(needs.state())
    const peerIds = all.map(({ peerId }) => peerId).filter(needs.memberContacts.isThere)
    const replies = await call.onAll(undefined, { timeoutMs, peerIds })
    const answered = new Set(replies.filter(({ failure }) => failure === null).map(({ peerId }) => peerId))
    return {
      samples: answersOf(replies).flat(),
      silent: all.filter(({ peerId }) => !answered.has(peerId)).map(({ name }) => name),
    }
  }
}
