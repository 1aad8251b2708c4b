// Erases the derived subjects of a forgotten person, as soon as no work needs their data. See `derived-subjects.ts`.
import type { MemberMethod } from '../../cluster/member-calls.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, isGlynError } from '../../core/errors.ts'
import type { WhyKept } from '../../store/derived-subjects.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import { pause, withHardDeadline } from '../../time/waiting.ts'
import {
  isDerivedKey,
  isLink,
  type LocalDerivedSubjects,
  levelForDerivedSubjects,
} from './derived-subjects.ts'
import type { Deadline } from './early-keys.ts'
import type { KeyExchange } from './key-exchange.ts'
import { pageMax } from './key-pages.ts'
import { type MemberMethodNeeds, serveToMembers } from './member-methods.ts'

const pollIntervalMs = 250
/** The members get this long even if the keys have used up the caller's time. It fits into the grace period of clients. */
const askMsMin = 400
const askMsMax = 5000
/** A member loads the holders of these subjects at once, and serves nothing else meanwhile. */
const subjectsPerCall = 100
/** A report names at most this many pieces of unfinished work. */
const reasonsMax = 20

export interface DerivedErasure {
  /** Erases what these destroyed links name, and returns the links that are done. Throws if a connected member fails to answer. */
  eraseLinked(links: readonly SubjectKey[]): Promise<readonly SubjectKey[]>
  /** Erases what derives from a forgotten person. Returns why some of it remains: at once, or with `waits` at the deadline. */
  eraseDerived(reference: string, options: Deadline & { readonly waits: boolean }): Promise<readonly string[]>
}

export interface DerivedErasureInit extends MemberMethodNeeds {
  readonly self: string
  readonly store: KeyStore
  readonly exchange: Pick<KeyExchange, 'join'>
  readonly derived: Pick<LocalDerivedSubjects, 'retire'>
  readonly clock: Clock
  readonly isConnected: (peerId: string) => boolean
  readonly whyKept: WhyKept
  readonly level: () => number
}

/** A derived subject that must stay for now. */
type Kept = { readonly subject: string; readonly why: string }

export function createDerivedErasure(init: DerivedErasureInit): DerivedErasure {
  const { self, store, clock } = init

  /** A record is stored before it is closed, so its holder is asked second. */
  async function retireHere(subject: string): Promise<readonly Kept[]> {
    const keys = store.keysOf(subject).filter(one => one.key !== null && isDerivedKey(one))
    const holder = keys[0]?.aggregate
    if (holder === undefined) return []
    const isClosed = init.derived.retire(subject, holder)
    const ids = keys.map(({ id }) => id)
    const running = `a call of ${aggregateName(holder)} that has loaded the data is still running`
    const why = (await init.whyKept(holder, ids)) ?? (isClosed ? undefined : running)
    return why === undefined ? [] : [{ subject, why }]
  }

  const listLinked = serveToMembers(init, 'derived.linked', 'open-in-outage', (reference: string) =>
    store.keysOf(reference).flatMap(one => (isLink(one) && one.key === null ? [one.aggregate.id] : [])),
  )
  const retire = serveToMembers(init, 'derived.retire', 'open-in-outage', async (subjects: string[]) =>
    (await Promise.all(subjects.map(retireHere))).flat(),
  )
  const destroy = serveToMembers(init, 'derived.destroy', 'open-in-outage', async (subjects: string[]) => {
    const forgotten = subjects.filter(subject => !store.isForgotten(subject))
    if (forgotten.length > 0) await init.exchange.join({ keys: [], forgotten })
  })

  /** A member that is down runs no call, and learns of the erasures when it returns. */
  const askAll = <Input, Output>(method: MemberMethod<Input, Output>, input: Input, deadline: Deadline) =>
    Promise.all(
      init
        .listMembers()
        .filter(({ peerId }) => peerId === self || init.isConnected(peerId))
        .map(({ peerId }) => method.on(peerId, input, deadline)),
    )

  /** Returns why each remaining subject is kept. */
  async function erase(
    subjects: readonly string[],
    deadline: Deadline,
  ): Promise<ReadonlyMap<string, string>> {
    const kept = new Map<string, string>()
    const { erased = [], open = [] } = Object.groupBy(new Set(subjects), subject =>
      store.isForgotten(subject) ? 'erased' : 'open',
    )
    // An earlier attempt may not have reached every member.
    for (let at = 0; at < erased.length; at += pageMax) {
      deadline.signal?.throwIfAborted()
      await askAll(destroy, erased.slice(at, at + pageMax), deadline)
    }
    for (let at = 0; at < open.length; at += subjectsPerCall) {
      deadline.signal?.throwIfAborted()
      const page = open.slice(at, at + subjectsPerCall)
      for (const { subject, why } of (await askAll(retire, page, deadline)).flat()) kept.set(subject, why)
      const unneeded = page.filter(subject => !kept.has(subject))
      if (unneeded.length > 0) await askAll(destroy, unneeded, deadline)
    }
    return kept
  }

  /** The deadline covers all calls, also those to this node. The tombstone writer finishes what is abandoned here. */
  async function eraseOnce(
    reference: string,
    { timeoutMs, signal: outer }: Deadline,
  ): Promise<readonly string[]> {
    const work = async (signal: AbortSignal) => {
      // A call gets less time than all of them, so that a stuck member is named.
      const deadline = { timeoutMs: Math.min(askMsMax, Math.ceil(timeoutMs * 0.75)), signal }
      return await erase((await askAll(listLinked, reference, deadline)).flat(), deadline)
    }
    const late = () => new GlynError('TIMEOUT', 'the time has run out. Check again with --status')
    const reasons = [...new Set((await withHardDeadline(clock, timeoutMs, work, { late, outer })).values())]
    const more = reasons.length > reasonsMax ? [`and ${reasons.length - reasonsMax} more`] : []
    return [...reasons.slice(0, reasonsMax), ...more]
  }

  return {
    async eraseLinked(links) {
      const subjects = links.map(({ aggregate }) => aggregate.id)
      const kept = await erase(subjects, { timeoutMs: askMsMax })
      return links.filter(({ aggregate }) => !kept.has(aggregate.id))
    },
    async eraseDerived(reference, { timeoutMs, signal, waits }) {
      if (init.level() < levelForDerivedSubjects) return []
      const deadline = clock.now() + timeoutMs
      for (let reasons: readonly string[] = []; ;) {
        const askMs = Math.max(askMsMin, Math.ceil(deadline - clock.now()))
        try {
          reasons = await eraseOnce(reference, { timeoutMs: askMs, signal })
        } catch (error) {
          signal?.throwIfAborted()
          if (!isGlynError(error)) throw error
          // The last poll gets little time, and the result of an earlier one says more than its timeout.
          if (reasons.length === 0 || error.code !== 'TIMEOUT')
            reasons = [`the results of activities and workflows could not be checked: ${error.message}`]
        }
        if (reasons.length === 0 || !waits || clock.now() + pollIntervalMs + askMsMin >= deadline)
          return reasons
        await pause(clock, pollIntervalMs, signal)
        signal?.throwIfAborted()
      }
    },
  }
}
