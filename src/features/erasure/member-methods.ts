// Serves the methods that members call on each other to exchange keys and erase subjects.
import type { DuringOutage, MemberCalls, MemberMethod } from '../../cluster/member-calls.ts'
import { GlynError } from '../../core/errors.ts'

export interface Member {
  readonly peerId: string
  readonly name: string
}

export interface MemberMethodNeeds {
  readonly members: Pick<MemberCalls, 'method'>
  /** Returns all members that are not removed, including this node. */
  readonly listMembers: () => readonly Member[]
}

/** Unlike other member methods, these refuse a caller that is not a member with UNAUTHORIZED. That code is protocol. */
export function serveToMembers<Input, Output>(
  { members, listMembers }: MemberMethodNeeds,
  name: string,
  duringOutage: DuringOutage,
  handle: (input: Input) => Output | Promise<Output>,
): MemberMethod<Input, Output> {
  return members.method(name, duringOutage, handle, {
    authorize(from) {
      if (!listMembers().some(({ peerId }) => peerId === from))
        throw new GlynError('UNAUTHORIZED', `${name}: ${from} is not a member of this cluster`)
    },
  })
}
