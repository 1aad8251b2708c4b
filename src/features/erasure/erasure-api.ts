// Implements `forget`, `forgetStatus`, `findSubject` and the search for lost keys.

import type { AggregateBindings } from '../../aggregates/aggregate-code.ts'
import type { AggregateHost } from '../../aggregates/aggregate-host.ts'
import type { KeysReport, LostKeys, SubjectReport } from '../../api/history/erasure-reports.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { timeoutMsMax } from '../../api/operations/operation.ts'
import type { ReadOptions } from '../../api/readers/queries-api.ts'
import { callTimeoutMs } from '../../api/timeouts.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { checkName } from '../../core/aggregate/names.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, writesStopped } from '../../core/errors.ts'
import type { ReaderView } from '../../readers/reader-view.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import { withLinkedSignal } from '../../time/linked-signal.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import type { Erasure } from './erasure.ts'
import { createRemainingCopies, findEndedAggregates, listLocalRemainingCopies } from './remaining-copies.ts'

const forgetTimeoutMs = 10_000
const statusTimeoutMs = 2000

type Deadline = { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined }

export interface ErasureApiNeeds {
  readonly members: MemberCalls
  readonly clock: Clock
  readonly state: () => ClusterState
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  readonly erasure: Erasure
  readonly aggregates: Pick<AggregateBindings, 'get'>
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly host: Pick<AggregateHost, 'load'>
  readonly partitionOf: (aggregate: AggregateKey) => number
  readonly store: Pick<LocalStore, 'eventKinds'>
  readonly readers: ReaderView
  /** Finds failure reasons about these aggregates that an earlier release stored unencrypted. */
  readonly findPlainReasons: Parameters<typeof listLocalRemainingCopies>[0]['plainReasons']
  /** Completes a report with the state of the key copy. */
  readonly addKeyCopy: (report: Omit<SubjectReport, 'keyCopy'>, deadline: Deadline) => Promise<SubjectReport>
  /** The subject whose key keeps claims unique. It must never be forgotten. */
  readonly claimsSubject: string
  readonly closed: AbortSignal
}

export function createErasureApi(
  needs: ErasureApiNeeds,
): Pick<NodeApi, 'forget' | 'forgetStatus' | 'findSubject' | 'lostKeys' | 'forgetLostKeys'> {
  const { clock, erasure, claimsSubject } = needs
  const notReached = createRemainingCopies({
    ...needs,
    async here(reference) {
      const lines = await listLocalRemainingCopies({
        aggregates: erasure.aggregatesOf(reference),
        ended: keys => findEndedAggregates(needs, needs.store, keys),
        carries: type => needs.aggregates.get(type)?.definition.carry !== undefined,
        readers: needs.readers,
        plainReasons: needs.findPlainReasons,
      })
      return lines.length === 0 ? [] : [...erasure.remainingCopies(), ...lines]
    },
  })

  function refuseReserved(subject: string): void {
    if (subject === claimsSubject)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `subject is ${subject}, which is reserved for unique values; allowed: a subject of your application`,
      )
  }

  /** A key is destroyed before its notices are written, so their refusal would come too late. */
  function refuseIfStopped(): void {
    if (needs.state().writes.stop?.isComplete === true) throw writesStopped()
  }

  /** Adds the key copy and the remaining copies of the data to the members' report on a subject. */
  async function reportOn(
    asked: Promise<KeysReport>,
    { timeoutMs, signal }: Deadline,
  ): Promise<SubjectReport> {
    const deadline = clock.now() + timeoutMs
    const keys = await asked
    const report = { ...keys, notReached: await notReached(keys.reference) }
    return await needs.addKeyCopy(report, { timeoutMs: deadline - clock.now(), signal })
  }

  async function findLostKeys({
    timeoutMs = timeoutMsMax,
    signal,
    forget,
  }: ReadOptions & { readonly forget: boolean }): Promise<LostKeys> {
    if (forget) refuseIfStopped()
    const find = (ending: AbortSignal): Promise<LostKeys> => erasure.lostKeys.find({ forget, signal: ending })
    return await withLinkedSignal([needs.closed, signal], outer =>
      withHardDeadline(clock, checkPositive('timeoutMs', timeoutMs), find, {
        late: () =>
          new GlynError('TIMEOUT', `the history could not be scanned for keys within ${timeoutMs} ms`),
        outer,
      }),
    )
  }

  return {
    async forget(subject, { timeoutMs = forgetTimeoutMs, ...options } = {}) {
      refuseReserved(subject)
      refuseIfStopped()
      const bounded = { ...options, timeoutMs: checkPositive('timeoutMs', timeoutMs) }
      return await reportOn(erasure.forget(subject, bounded), bounded)
    },
    async forgetStatus(subject, { timeoutMs = statusTimeoutMs, signal } = {}) {
      const options = {
        timeoutMs: checkPositive('timeoutMs', timeoutMs),
        ...(signal === undefined ? {} : { signal }),
      }
      return await reportOn(erasure.status(subject, options), options)
    },
    async findSubject(subject, { timeoutMs = callTimeoutMs, signal } = {}) {
      checkName('subject', subject)
      refuseReserved(subject)
      const late = () =>
        new GlynError(
          'TIMEOUT',
          `the keys of the other members could not be collected within ${timeoutMs} ms`,
        )
      return await withLinkedSignal([needs.closed, signal], outer =>
        withHardDeadline(
          clock,
          checkPositive('timeoutMs', timeoutMs),
          ending => erasure.findSubject(subject, ending),
          { late, outer },
        ),
      )
    },
    lostKeys: options => findLostKeys({ ...options, forget: false }),
    forgetLostKeys: options => findLostKeys({ ...options, forget: true }),
  }
}
