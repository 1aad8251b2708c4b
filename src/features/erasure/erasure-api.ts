// Implements `forget`, `forgetStatus`, `findSubject` and the search for lost keys.

import type { CommandPath } from '../../aggregates/command-path.ts'
import { createLeaderReads } from '../../aggregates/leader-reads.ts'
import type {
  KeysReport,
  LostKeys,
  PendingReadModel,
  SubjectReport,
  UnencryptedData,
} from '../../api/history/erasure-reports.ts'
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { timeoutMsMax } from '../../api/operations/operation.ts'
import type { ReadOptions } from '../../api/readers/queries-api.ts'
import { callTimeoutMs } from '../../api/timeouts.ts'
import type { ClusterSettings } from '../../cluster/cluster-state.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { checkName } from '../../core/aggregate/names.ts'
import { keySubjectPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError, writesStopped } from '../../core/errors.ts'
import { identifyHistory } from '../../core/history/history-identity.ts'
import type { QueryHost } from '../../readers/query/query-host.ts'
import type { Reactions } from '../../readers/reaction-host/reactions.ts'
import type { ReaderView } from '../../readers/reader-view.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { SubjectKey } from '../../store/key-store.ts'
import type { LocalStore } from '../../store/store.ts'
import { withLinkedSignal } from '../../time/linked-signal.ts'
import { withHardDeadline } from '../../time/waiting.ts'
import { isLink } from './derived-subjects.ts'
import { type Deadline, type EarlyKeysNeeds, isEarly, requireForgotten } from './early-keys.ts'
import type { Erasure } from './erasure.ts'
import { createPendingReadModels } from './pending-read-models.ts'
import { createPlainDataFinder, type PlainDataNeeds, plainTypeMark } from './plain-data.ts'
import { searchWithMembers } from './plain-elsewhere.ts'
import { createRemainingCopies, findEndedAggregates, listLocalRemainingCopies } from './remaining-copies.ts'

const forgetTimeoutMs = 10_000
const statusTimeoutMs = 2000

export interface ErasureApiNeeds
  extends EarlyKeysNeeds,
    CommandPath,
    Omit<PlainDataNeeds, 'reads' | 'scope' | 'history'> {
  readonly aggregates: PlainDataNeeds['aggregates']
  readonly settings: ClusterSettings
  readonly members: MemberCalls
  readonly queries: { readonly host: Pick<QueryHost, 'findErasedData'> }
  readonly state: () => ClusterState
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  readonly erasure: Erasure
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly store: Pick<LocalStore, 'eventKinds' | 'settings' | 'write'>
  readonly readers: ReaderView
  readonly reactions: Pick<Reactions, 'sendBeforeErasure'>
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
    async here(reference, timeoutMs) {
      const keys = needs.keys.keysOf(reference).filter(key => !isLink(key))
      const lines = await listLocalRemainingCopies({
        clock,
        timeoutMs,
        aggregates: keys.map(({ aggregate }) => aggregate),
        early: keys.filter(isEarly).map(({ aggregate }) => aggregate),
        ended: aggregates => findEndedAggregates(needs, needs.store, aggregates),
        carries: type => needs.aggregates.get(type)?.definition.carry !== undefined,
        readers: needs.readers,
        plainReasons: needs.findPlainReasons,
      })
      return lines.length === 0 ? [] : [...erasure.remainingCopies(), ...lines]
    },
  })

  const pendingReadModels = createPendingReadModels({
    members: needs.members,
    listMembers: () => members(needs.state()),
    clock,
    aggregates: needs.aggregates,
    loadEvents: needs.loadEvents,
    keys: needs.keys,
    findErasedData: needs.queries.host.findErasedData,
    closed: needs.closed,
  })

  const { router, host, remote, partitionOf, settings } = needs
  const findPlainData = createPlainDataFinder({
    ...needs,
    scope: settings.scope,
    reads: createLeaderReads({ router, host: () => host, remote, partitionOf }),
    history: () => identifyHistory(needs.state().settings ?? settings),
  })

  const findPlainDataOfAll = searchWithMembers(
    { ...needs, listMembers: () => members(needs.state()) },
    findPlainData,
  )

  /** Once those events are deleted, only the marks show which read models `forget` must wait for. */
  async function markPlainTypes(reference: string, found: readonly UnencryptedData[]): Promise<void> {
    const marks = new Set(
      found.flatMap(({ aggregate }) => (aggregate ? plainTypeMark(reference, aggregate.type) : [])),
    )
    await Promise.all([...marks].filter(mark => !needs.keys.isForgotten(mark)).map(erasure.mark))
  }

  async function hasPlainData(reference: string, deadline: Deadline): Promise<boolean> {
    const { pending, accepted } = await findPlainData(reference, deadline)
    const [first] = pending
    if (first === undefined) return accepted.length > 0
    if (pending.some(({ aggregate }) => aggregate !== null)) return true
    throw new GlynError(
      'UNAVAILABLE',
      `nothing is encrypted for the subject, and ${first.text}, or use --force`,
    )
  }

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

  /** Adds the key copy, the read models and the remaining copies of the data to the members' report on a subject. */
  async function reportOn(
    asked: Promise<KeysReport>,
    { timeoutMs, signal }: Deadline,
    until: 'clean' | 'due' | 'checked',
    accepts = false,
  ): Promise<SubjectReport> {
    const deadline = clock.now() + timeoutMs
    const keys = await asked
    // A recorded key makes its rebuild due. Only for an early key does that depend on the check.
    const hasEarlyKeys = needs.keys.keysOf(keys.reference).some(isEarly)
    const isEnough = (pending: readonly PendingReadModel[]): boolean =>
      until === 'due'
        ? !hasEarlyKeys || pending.every(({ state }) => state !== 'unknown')
        : pending.length === 0
    const withCopies = async (): Promise<SubjectReport> => {
      // The key copy is checked afterwards, so that it covers the derived subjects.
      const waiting = { timeoutMs: deadline - clock.now(), signal, waits: until === 'clean' }
      const isForgotten = keys.members.some(({ state }) => state === 'forgotten')
      const [unfinishedWork, copies] = await Promise.all([
        isForgotten ? erasure.eraseDerived(keys.reference, waiting) : [],
        notReached(keys.reference, waiting.timeoutMs),
      ])
      const report = {
        ...keys,
        // The caller may be that work itself.
        complete: keys.complete && (until === 'due' || unfinishedWork.length === 0),
        ...(unfinishedWork.length > 0 && { unfinishedWork }),
        readModels: [],
        notReached: copies,
      }
      return await needs.addKeyCopy(report, { timeoutMs: deadline - clock.now(), signal })
    }
    const isDone = until === 'checked' ? () => true : isEnough
    // An import repeats the erasure of another cluster, and has encrypted those events itself.
    const isImport = until === 'due' && keys.subject.startsWith(keySubjectPrefix)
    const [report, readModels, { pending, accepted }] = await Promise.all([
      withCopies(),
      pendingReadModels(keys, { timeoutMs: deadline - clock.now(), signal, isDone }),
      isImport
        ? { pending: [], accepted: [] }
        : findPlainDataOfAll(keys, { timeoutMs: deadline - clock.now(), signal, accepts }),
    ])
    if (until !== 'checked') await markPlainTypes(keys.reference, pending)
    const nodes = keys.members.map(({ name }) => name)
    return {
      ...report,
      complete: report.complete && isEnough(readModels) && pending.length === 0,
      readModels,
      ...(pending.length > 0 && { unencrypted: pending }),
      notReached: [...accepted.map(text => ({ text, nodes })), ...report.notReached],
    }
  }

  async function beforeDestroying(keys: readonly SubjectKey[], deadline: Deadline): Promise<void> {
    await requireForgotten(needs, keys, deadline)
    const { timeoutMs, signal: outer } = deadline
    const text = `nothing was erased, because the recorded commands of activities were not sent within ${timeoutMs} ms. Run forget again`
    await withHardDeadline(clock, timeoutMs, signal => needs.reactions.sendBeforeErasure(keys, signal), {
      late: () => new GlynError('TIMEOUT', text),
      outer,
    })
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
    async forget(
      subject,
      { timeoutMs = forgetTimeoutMs, until = 'clean', acceptUnencrypted, ...options } = {},
    ) {
      checkName('subject', subject)
      refuseReserved(subject)
      if (until !== 'clean' && until !== 'due')
        throw new GlynError('INVALID_ARGUMENT', `until is ${JSON.stringify(until)}; allowed: clean, due`)
      refuseIfStopped()
      const deadline = clock.now() + checkPositive('timeoutMs', timeoutMs)
      const bounded = { ...options, timeoutMs: Math.max(1, Math.ceil(deadline - clock.now())) }
      const asked = erasure.forget(subject, { ...bounded, hasPlainData, beforeDestroying })
      return await reportOn(asked, bounded, until, acceptUnencrypted === true)
    },
    async forgetStatus(subject, { timeoutMs = statusTimeoutMs, signal } = {}) {
      const options = {
        timeoutMs: checkPositive('timeoutMs', timeoutMs),
        ...(signal === undefined ? {} : { signal }),
      }
      return await reportOn(erasure.status(subject, options), options, 'checked')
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
