// One question that every member of a cluster answers for itself: whoever is asked asks all others, and names those that say nothing.

import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import { answerOf, type Rpc } from '../mesh/rpc.ts'
import { type ClusterState, checkMember } from './cluster-state.ts'

export interface MembersInit {
  readonly self: string
  readonly rpc: Rpc
  readonly log: Log
  readonly state: () => ClusterState
  /** Whether it can be reached. */
  readonly isThere: (peerId: string) => boolean
}

export interface MembersAnswer<Answer> {
  /** Null: it did not answer in time. */
  readonly answers: readonly { readonly name: string; readonly answer: Answer | null }[]
  /** Names of those. */
  readonly silent: readonly string[]
}

/** Answers others from now on, and returns how to ask all members, this one included. `body` is JSON. */
export function askMembers<Answer, Body = undefined>(
  init: MembersInit,
  method: string,
  here: (body: Body) => Answer | Promise<Answer>,
): (timeoutMs: number, body: Body) => Promise<MembersAnswer<Answer>> {
  const { self, rpc } = init
  rpc.serve(method, async (from, bytes) => {
    checkMember(init.state(), from)
    return encodeJson(await here((bytes.length === 0 ? undefined : decodeJson(bytes)) as Body))
  })
  return async (timeoutMs, body) => {
    const members = [...init.state().nodes.values()].filter(({ state }) => state !== 'removed')
    const question = { method, body, timeoutMs, silence: `${method}: a member did not answer` }
    const answers = await Promise.all(
      members.map(async ({ peerId, name }) => {
        if (peerId === self) return { name, answer: await here(body) }
        return { name, answer: init.isThere(peerId) ? await answerOf<Answer>(init, peerId, question) : null }
      }),
    )
    return { answers, silent: answers.filter(({ answer }) => answer === null).map(({ name }) => name) }
  }
}
