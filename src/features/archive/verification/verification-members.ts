// Shares the verification of the archive between members: the writer sends its progress to all of them, so that the next writer continues
// there, and they send it the damage that they find.

import { type ClusterState, members as membersOf } from '../../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../../cluster/controller/controller-log.ts'
import { answersOf, type MemberCalls } from '../../../cluster/member-calls.ts'
import { readVerification, rememberVerification } from '../../../cluster/node-settings.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { IncrementRef } from '../format/increment.ts'
import { trackedDamageMax } from './known-damage.ts'
import type { VerificationProgress } from './verification-progress.ts'

const timeoutMs = 5000

/** Access to the progress that is stored on this member and on the others. */
export interface VerificationMembers {
  /** The progress that this member and the reachable others have stored. */
  load(): Promise<readonly VerificationProgress[]>
  /** Stores the progress on this member, and sends it to the others. */
  save(progress: VerificationProgress): Promise<void>
  /** Sends suspect increments to the writer. Returns false if the writer did not accept them. */
  report(refs: readonly IncrementRef[]): Promise<boolean>
}

export interface VerificationMembersNeeds {
  readonly members: MemberCalls
  readonly controller: Pick<ControllerLog, 'isLeader' | 'leader'>
  readonly state: () => ClusterState
  readonly store: LocalStore
}

/** `onSuspect` is called on the writer for each damaged object that another member reports. */
export function connectVerificationMembers(
  { members, controller, state, store }: VerificationMembersNeeds,
  onSuspect: (suspect: IncrementRef) => void,
): VerificationMembers {
  const stored = (): VerificationProgress | null => readVerification<VerificationProgress>(store)
  const followers = (): readonly string[] =>
    membersOf(state())
      .map(({ peerId }) => peerId)
      .filter(peerId => peerId !== members.self && peerId !== controller.leader())

  const load = members.method('archive.load-verification', 'closed-in-outage', (_: undefined) => stored())
  const save = members.method(
    'archive.save-verification',
    'closed-in-outage',
    async (progress: VerificationProgress) => {
      await rememberVerification(store, progress)
      return true
    },
  )
  const report = members.method('archive.damage', 'closed-in-outage', (suspects: readonly IncrementRef[]) => {
    if (!controller.isLeader()) return false
    for (const suspect of suspects.slice(0, trackedDamageMax)) onSuspect(suspect)
    return true
  })

  return {
    async load() {
      const answers = answersOf(await load.onAll(undefined, { timeoutMs, peerIds: followers() }))
      return [stored(), ...answers].filter(progress => progress !== null)
    },
    async save(progress) {
      void save.onAll(progress, { timeoutMs, peerIds: followers() })
      await rememberVerification(store, progress)
    },
    async report(suspects) {
      const writer = controller.leader()
      // A leader that is stopping no longer repairs, and keeps its suspects for the next writer.
      if (writer === null || writer === members.self) return false
      const reply = await report.tryOn(writer, suspects, { timeoutMs })
      return reply.failure === null && reply.answer
    },
  }
}
