// Extends the search for personal data in plain text to the members that run other code. During a rollout, only they may
// know that a field is personal, or that an aggregate has a `subject`.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { KeysReport } from '../../api/history/erasure-reports.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import { type MemberMethodNeeds, serveToMembers } from './member-methods.ts'
import type { FindPlainData, PlainData } from './plain-data.ts'

/** Release 0.13.0 does not search. */
const levelForPlainSearch = 14
/** A member's shortest search must fit into this, and this into the grace period of clients. */
const askMsMin = 600

export interface PlainElsewhereNeeds extends MemberMethodNeeds {
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly state: () => Pick<ClusterState, 'level'>
}

interface Question {
  readonly reference: string
  /** Identifies the caller's code. A member with the same code would only repeat the caller's search. */
  readonly code: string
  readonly timeoutMs: number
  readonly accepts: boolean
}

const nothing: PlainData = { pending: [], accepted: [] }

/** Returns a search that covers this node, and the members of the report that have forgotten the subject. */
export function searchWithMembers(needs: PlainElsewhereNeeds, findHere: FindPlainData) {
  const ownCode = (): string =>
    [...needs.aggregates.values()]
      .filter(({ definition }) => definition.subject !== undefined)
      .map(({ recordHash, codeHash }) => recordHash ?? codeHash)
      .sort()
      .join()

  const method = serveToMembers(
    needs,
    'subject.plain-data',
    'open-in-outage',
    ({ reference, code, timeoutMs, accepts }: Question) =>
      code === ownCode() ? nothing : findHere(reference, { timeoutMs, accepts }),
  )

  return async ({ reference, members }: KeysReport, options: Parameters<FindPlainData>[1]) => {
    const { signal, accepts = false } = options
    const timeoutMs = Math.max(askMsMin, Math.ceil(options.timeoutMs))
    const question = { reference, code: ownCode(), timeoutMs: Math.ceil(timeoutMs * 0.75), accepts }
    const elsewhere = members
      .filter(({ state }) => state === 'forgotten')
      .map(async ({ peerId, name }): Promise<PlainData> => {
        const reply = await method.tryOn(peerId, question, { timeoutMs, signal })
        if (reply.failure === null) return reply.answer
        if (reply.failure === 'unsupported' && needs.state().level < levelForPlainSearch) return nothing
        const text = `${name} could not be asked for personal data in plain text: ${reply.error.message}. Try again later`
        return { pending: [{ aggregate: null, text }], accepted: [] }
      })
    const all = await Promise.all([findHere(reference, options), ...elsewhere])
    return {
      pending: [...new Map(all.flatMap(one => one.pending).map(one => [one.text, one])).values()],
      accepted: [...new Set(all.flatMap(one => one.accepted))],
    }
  }
}
