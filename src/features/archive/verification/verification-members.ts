// Shares the verification of the archive between members: the writer sends its progress to all of them, so that the next writer continues
// there, and they send it the damage that they find. Members of 0.4.0 do not know these calls, and are left out.

import { checkMember, members } from '../../../cluster/cluster-state.ts'
import { readVerification, rememberVerification } from '../../../cluster/node-settings.ts'
import { decodeJson, encodeJson } from '../../../core/json.ts'
import type { Log } from '../../../core/log.ts'
import { answerOf } from '../../../mesh/rpc.ts'
import type { NodeParts } from '../../../node/node-parts.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { VerificationMembers } from './check-archive.ts'
import { trackedDamageMax } from './known-damage.ts'
import type { VerificationProgress } from './verification-progress.ts'

const loadMethod = 'archive.load-verification'
const saveMethod = 'archive.save-verification'
const damageMethod = 'archive.damage'
const timeoutMs = 5000

export function connectVerificationMembers(init: {
  readonly parts: Pick<NodeParts, 'rpc' | 'state' | 'controller'>
  readonly store: LocalStore
  readonly log: Log
  /** Called on the writer for each damaged object that another member reports. */
  readonly onSuspect: (suspect: IncrementRef) => void
}): VerificationMembers {
  const { parts, store, log } = init
  const { rpc } = parts
  const stored = (): VerificationProgress | null => readVerification<VerificationProgress>(store)
  const ask = <Answer>(peerId: string, method: string, body?: unknown): Promise<Answer | null> =>
    answerOf<Answer>({ rpc, log }, peerId, {
      method,
      body,
      timeoutMs,
      silence: `archive: a member did not answer ${method}`,
    })
  const followers = (): readonly string[] =>
    members(parts.state()).flatMap(({ peerId }) => (peerId === parts.controller.leader() ? [] : [peerId]))

  rpc.serve(loadMethod, from => {
    checkMember(parts.state(), from)
    return encodeJson(stored())
  })
  rpc.serve(saveMethod, async (from, body) => {
    checkMember(parts.state(), from)
    await rememberVerification(store, decodeJson<VerificationProgress>(body))
    return encodeJson(true)
  })
  rpc.serve(damageMethod, (from, body) => {
    checkMember(parts.state(), from)
    if (!parts.controller.isLeader()) return encodeJson(false)
    for (const suspect of decodeJson<readonly IncrementRef[]>(body).slice(0, trackedDamageMax))
      init.onSuspect(suspect)
    return encodeJson(true)
  })

  return {
    async load() {
      const answers = await Promise.all(
        followers().map(peerId => ask<VerificationProgress>(peerId, loadMethod)),
      )
      return [stored(), ...answers].filter(progress => progress !== null)
    },
    async save(progress) {
      for (const peerId of followers()) void ask(peerId, saveMethod, progress)
      await rememberVerification(store, progress)
    },
    async report(suspects) {
      const writer = parts.controller.leader()
      return writer !== null && (await ask<boolean>(writer, damageMethod, suspects)) === true
    },
  }
}
