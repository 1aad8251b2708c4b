// Erases a subject on every member and reports which members have confirmed. A member that is down learns of the
// erasure when it returns.
import type { ForgetOptions, KeysReport, MemberMemory } from '../../api/history/erasure-reports.ts'
import type { CallOptions, MemberMethod } from '../../cluster/member-calls.ts'
import { checkName } from '../../core/aggregate/names.ts'
import { isSystemType, keySubjectPrefix } from '../../core/aggregate/system-types.ts'
import type { Clock } from '../../core/clock.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { referenceOf } from '../../store/event-cipher.ts'
import type { KeyStore, SubjectKey } from '../../store/key-store.ts'
import { pause } from '../../time/waiting.ts'
import type { Deadline } from './early-keys.ts'
import type { KeyExchange } from './key-exchange.ts'
import { type Member, type MemberMethodNeeds, serveToMembers } from './member-methods.ts'
import type { TombstoneProgress, Tombstones } from './tombstones.ts'

/** The delay before unconfirmed members are asked again. */
const retryDelayMs = 250
const markTimeoutMs = 400

export interface ForgetKeysOptions extends Omit<ForgetOptions, 'until' | 'acceptUnencrypted'> {
  readonly timeoutMs: number
  /** Whether a subject without keys has data in plain text, and so is not misspelt. */
  hasPlainData?(reference: string, deadline: Deadline): Promise<boolean>
  /** Receives the live keys that this node knows. If it throws, nothing is destroyed. */
  beforeDestroying?(keys: readonly SubjectKey[], deadline: Deadline): Promise<void>
}

export interface Forgetting {
  /** Throws ENTITY_NOT_FOUND for a subject without keys, unless `force` is set. */
  forget(subject: string, options: ForgetKeysOptions): Promise<KeysReport>
  /** Records a reference without keys as forgotten, on the members that answer. The others learn of it later. */
  mark(reference: string): Promise<void>
  status(
    subject: string,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<KeysReport>
}

interface Answer extends Pick<MemberMemory, 'state' | 'keys' | 'untold'> {
  readonly logs?: readonly TombstoneProgress[]
}

type MemberResponse = MemberMemory & Answer

type SubjectMethod = MemberMethod<{ readonly reference: unknown }, Answer>

/**
 * During an election or leadership transfer, every member may be idle while a log still lacks tombstones. A log is
 * complete once some member knows of as many tombstones as any member has keys.
 */
function countMissingTombstones(responses: readonly MemberResponse[]): readonly MemberMemory[] {
  const isIdle = responses.every(({ untold, logs }) => untold === 0 && logs !== undefined)
  const written = new Map<number, number>()
  for (const { partition, told: tombstones } of responses.flatMap(({ logs = [] }) => logs))
    written.set(partition, Math.max(tombstones, written.get(partition) ?? 0))
  const lacking = (sum: number, { partition, keys }: TombstoneProgress): number =>
    sum + Math.max(0, keys - (written.get(partition) ?? 0))
  return responses.map(({ logs = [], ...member }) =>
    isIdle ? { ...member, untold: logs.reduce(lacking, 0) } : member,
  )
}

/**
 * Destroyed keys never return, so an earlier confirmation stays valid if the member stops answering. The tombstone
 * count becomes unknown, though.
 */
function keepConfirmation(confirmed: Map<string, MemberMemory>, answer: MemberMemory): MemberMemory {
  const { peerId, state, error } = answer
  if (state === 'forgotten') confirmed.set(peerId, answer)
  const earlier = confirmed.get(peerId)
  return state === 'unknown' && earlier !== undefined ? { ...earlier, untold: null, error } : answer
}

const isUnknownSubject = (known: readonly MemberMemory[]): boolean =>
  known.every(({ state, keys }) => state !== 'forgotten' && (keys ?? 0) === 0)

const keyIdIn = (subject: string): string | undefined =>
  subject.startsWith(keySubjectPrefix) ? subject.slice(keySubjectPrefix.length) : undefined

/**
 * Returns a subject's reference. An import knows a subject only by a key, as `glyn:key/<id>`. Such a name is literal if it
 * has keys of its own, or if it names no key.
 */
export function resolveSubject(store: KeyStore, scope: string, subject: string): string {
  const literal = referenceOf(scope, subject)
  const id = keyIdIn(subject)
  const key = id === undefined || store.keysOf(literal).length > 0 ? undefined : store.find(id)
  return key === undefined || isSystemType(key.aggregate.type) ? literal : key.subject
}

const answerCount = (known: readonly MemberMemory[]): number =>
  known.filter(({ state }) => state !== 'unknown').length

/** A key reaches a majority before its first event is stored, so only a majority can prove that there is none. */
const isMajority = (known: readonly MemberMemory[]): boolean => 2 * answerCount(known) > known.length

export function createForgetting(
  init: MemberMethodNeeds & {
    readonly scope: string
    readonly store: KeyStore
    readonly exchange: KeyExchange
    readonly tombstones: Tombstones
    readonly clock: Clock
  },
): Forgetting {
  const { scope, store, exchange, tombstones, clock } = init

  const here = (reference: string): Answer => ({
    state: store.isForgotten(reference) ? 'forgotten' : 'remembers',
    keys: store.keysOf(reference).length,
    ...tombstones.progress(reference),
  })

  async function forgetHere(reference: string): Promise<Answer> {
    await exchange.join({ keys: [], forgotten: [reference] })
    return here(reference)
  }

  const serve = (name: string, answer: (reference: string) => Answer | Promise<Answer>): SubjectMethod =>
    serveToMembers(init, name, 'open-in-outage', ({ reference }: { readonly reference: unknown }) => {
      if (typeof reference !== 'string' || !/^[A-Za-z0-9_-]{43}$/.test(reference))
        throw new GlynError('INVALID_ARGUMENT', `${name}: the reference cannot be read`)
      return answer(reference)
    })
  const forgetMethod = serve('subject.forget', forgetHere)
  const statusMethod = serve('subject.status', here)

  /** Any failure, even of this node's own key store, becomes part of the report. */
  async function ask(
    method: SubjectMethod,
    reference: string,
    member: Member,
    options: CallOptions,
  ): Promise<MemberResponse> {
    try {
      return { ...member, ...(await method.on(member.peerId, { reference }, options)), error: null }
    } catch (error) {
      options.signal?.throwIfAborted()
      return { ...member, state: 'unknown', keys: null, untold: null, error: messageOf(error) }
    }
  }

  async function resolve(subject: string): Promise<string> {
    const id = keyIdIn(subject)
    if (id !== undefined && store.find(id) === undefined) await exchange.fetch(id)
    return resolveSubject(store, scope, subject)
  }

  const report = (subject: string, reference: string, found: readonly MemberMemory[]): KeysReport => ({
    subject,
    reference,
    complete: found.every(({ state, untold }) => state === 'forgotten' && untold === 0),
    members: [...found].sort((a, b) => (a.name < b.name ? -1 : 1)),
  })

  async function askAll(
    method: SubjectMethod,
    reference: string,
    options: CallOptions,
  ): Promise<readonly MemberMemory[]> {
    const responses = init.listMembers().map(member => ask(method, reference, member, options))
    return countMissingTombstones(await Promise.all(responses))
  }

  return {
    async mark(reference) {
      await forgetHere(reference)
      await askAll(forgetMethod, reference, { timeoutMs: markTimeoutMs })
    },
    async status(subject, options) {
      checkName('subject', subject)
      const reference = await resolve(subject)
      return report(subject, reference, await askAll(statusMethod, reference, options))
    },
    async forget(subject, { timeoutMs, force = false, signal, hasPlainData, beforeDestroying }) {
      checkName('subject', subject)
      const reference = await resolve(subject)
      const deadline = clock.now() + timeoutMs
      const leftMs = (): number => Math.max(1, deadline - clock.now())
      if (!force) {
        const survey = (waitMs: number): Promise<readonly MemberMemory[]> =>
          askAll(statusMethod, reference, { timeoutMs: Math.min(waitMs, leftMs()), signal })
        const hasAllKeys = await exchange.loadAll()
        const isProof = (known: readonly MemberMemory[]): boolean => hasAllKeys || isMajority(known)
        let known = await survey(2000)
        // The other members, or this node, may only have been busy.
        if (isUnknownSubject(known) && !isProof(known)) known = await survey(5000)
        if (isUnknownSubject(known)) {
          const count = answerCount(known)
          if (!isProof(known)) {
            throw new GlynError(
              'UNAVAILABLE',
              `only ${count} of ${known.length} members reported whether anything is encrypted for the subject ${JSON.stringify(subject)}. Start the others, or use --force`,
            )
          }
          if (!(await hasPlainData?.(reference, { timeoutMs: leftMs(), signal })))
            throw new GlynError(
              'ENTITY_NOT_FOUND',
              `nothing is encrypted for the subject ${JSON.stringify(subject)} on the ${count} of ${known.length} members that answered. Check the spelling, or use --force`,
            )
        }
      }
      const live = store.keysOf(reference).filter(({ key }) => key !== null)
      await beforeDestroying?.(live, { timeoutMs: leftMs(), signal })
      // Once the erasure is durable here, it spreads automatically, even if this call fails.
      await forgetHere(reference)
      const confirmed = new Map<string, MemberMemory>()
      for (;;) {
        const timeout = Math.min(5000, leftMs())
        const answers = await askAll(forgetMethod, reference, { timeoutMs: timeout, signal })
        const found = answers.map(answer => keepConfirmation(confirmed, answer))
        const result = report(subject, reference, found)
        if (result.complete || clock.now() + retryDelayMs >= deadline) return result
        await pause(clock, retryDelayMs, signal)
        signal?.throwIfAborted()
      }
    },
  }
}
