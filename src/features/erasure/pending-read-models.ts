// Asks every member which of its read models still hold the data of a forgotten subject.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { KeysReport, PendingReadModel } from '../../api/history/erasure-reports.ts'
import { messageOf } from '../../core/errors.ts'
import type { EarlyEvent } from '../../readers/query/host/find-erased-data.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import { pause } from '../../time/waiting.ts'
import { type Deadline, type EarlyKeysNeeds, isEarly, readEarlyEvents } from './early-keys.ts'
import { type MemberMethodNeeds, serveToMembers } from './member-methods.ts'
import { plainTypeMark } from './plain-data.ts'

const pollIntervalMs = 250
/** The members get this long even if the keys have used up the caller's time. It fits into the grace period of clients. */
const askMsMin = 400
const askMsMax = 5000
/** A scan outlasts the call that has started it, so that a later call finds its result. */
const scanMsMax = 600_000

export interface PendingReadModelsNeeds extends MemberMethodNeeds, EarlyKeysNeeds {
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  readonly keys: Pick<KeyStore, 'keysOf' | 'isForgotten'>
  readonly findErasedData: QueryHost['findErasedData']
  readonly closed: AbortSignal
}

/** Polls until `isDone` accepts the pending read models, or until the deadline. Covers the members that have forgotten the subject. */
export type PendingReadModels = (
  report: KeysReport,
  options: Deadline & { isDone(pending: readonly PendingReadModel[]): boolean },
) => Promise<readonly PendingReadModel[]>

export function createPendingReadModels(needs: PendingReadModelsNeeds): PendingReadModels {
  const { clock } = needs
  /** The scan for the subject that was asked about last. A forgotten subject gets no further events. */
  let scan: { readonly ids: string; readonly events: Promise<readonly EarlyEvent[]> } | undefined

  function scanOnce(keys: readonly SubjectKey[]): Promise<readonly EarlyEvent[]> {
    const ids = keys.map(({ id }) => id).join()
    if (scan?.ids === ids) return scan.events
    const events = readEarlyEvents(needs, keys, { timeoutMs: scanMsMax, signal: needs.closed })
    scan = { ids, events }
    // The caller reports the error, and the next call retries.
    events.catch(() => {
      if (scan?.events === events) scan = undefined
    })
    return events
  }

  const method = serveToMembers(
    needs,
    'subject.read-models',
    'open-in-outage',
    async ({ reference, timeoutMs }: { readonly reference: string; readonly timeoutMs: number }) => {
      const keys = needs.keys.keysOf(String(reference)).filter(({ key }) => key === null)
      const plainTypes = [...needs.aggregates.keys()].filter(type =>
        needs.keys.isForgotten(plainTypeMark(String(reference), type)),
      )
      if (keys.length + plainTypes.length === 0) return []
      const early = keys.filter(isEarly)
      const earlyEvents = early.length === 0 ? undefined : () => scanOnce(early)
      return await needs.findErasedData({ keys, earlyEvents, plainTypes, timeoutMs })
    },
  )

  async function askAll({ reference, members }: KeysReport, { timeoutMs, signal }: Deadline) {
    const answers = members
      .filter(({ state }) => state === 'forgotten')
      .map(async ({ peerId, name: node }): Promise<readonly PendingReadModel[]> => {
        try {
          // A query gets less time than its member, so that a stuck query is named instead of the member.
          const question = { reference, timeoutMs: Math.ceil(timeoutMs * 0.75) }
          return (await method.on(peerId, question, { timeoutMs, signal })).map(one => ({ node, ...one }))
        } catch (error) {
          signal?.throwIfAborted()
          const text = `its read models could not be checked: ${messageOf(error)}`
          return [{ node, query: null, state: 'unknown', text }]
        }
      })
    return (await Promise.all(answers)).flat()
  }

  return async (report, { timeoutMs, signal, isDone }) => {
    const deadline = clock.now() + timeoutMs
    for (;;) {
      const askMs = Math.min(askMsMax, Math.max(askMsMin, Math.ceil(deadline - clock.now())))
      const pending = await askAll(report, { timeoutMs: askMs, signal })
      if (isDone(pending) || clock.now() + pollIntervalMs + askMsMin >= deadline) return pending
      await pause(clock, pollIntervalMs, signal)
      signal?.throwIfAborted()
    }
  }
}
