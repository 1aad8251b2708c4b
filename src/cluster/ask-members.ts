// Sends one request to every member of the cluster, collects the answers, and names the members that did not answer.

import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import { answerOf, type Rpc } from '../mesh/rpc.ts'
import { type ClusterState, checkMember } from './cluster-state.ts'

export interface MembersInit {
  readonly self: string
  readonly rpc: Rpc
  readonly log: Log
  readonly state: () => ClusterState
  /** Whether the member is reachable. */
  readonly isThere: (peerId: string) => boolean
}

export interface MembersAnswer<Answer> {
  /** An answer is null if the member did not answer in time. */
  readonly answers: readonly { readonly name: string; readonly answer: Answer | null }[]
  /** The names of the members that did not answer. */
  readonly silent: readonly string[]
}

/** Serves the method, and returns a function that calls it on all members, including this one. `body` must be JSON. */
export function askMembers<Answer, Body = undefined>(
  init: MembersInit,
  method: string,
  answerLocally: (body: Body) => Answer | Promise<Answer>,
): (timeoutMs: number, body: Body) => Promise<MembersAnswer<Answer>> {
  const { self, rpc } = init
  rpc.serve(method, async (from, bytes) => {
    checkMember(init.state(), from)
    return encodeJson(await answerLocally((bytes.length === 0 ? undefined : decodeJson(bytes)) as Body))
  })
  return async (timeoutMs, body) => {
    const members = [...init.state().nodes.values()].filter(({ state }) => state !== 'removed')
    const question = { method, body, timeoutMs, silence: `${method}: a member did not answer` }
    const answers = await Promise.all(
      members.map(async ({ peerId, name }) => {
        if (peerId === self) return { name, answer: await answerLocally(body) }
        return { name, answer: init.isThere(peerId) ? await answerOf<Answer>(init, peerId, question) : null }
      }),
    )
    return { answers, silent: answers.filter(({ answer }) => answer === null).map(({ name }) => name) }
  }
}
