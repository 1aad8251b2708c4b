// Forgets a subject on every member, and says who has confirmed. Who is away hears of it when it comes back.
import type { Clock } from '../core/clock.ts'
import { GlynError } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import { checkName } from '../core/names.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { referenceOf } from '../store/event-cipher.ts'
import type { KeyStore } from '../store/key-store.ts'
import { pause } from '../time/waiting.ts'
import type { KeyExchange } from './key-exchange.ts'
import type { ToldLog, Tombstones } from './tombstones.ts'

const forgetMethod = 'subject.forget'
const statusMethod = 'subject.status'
/** Who has not confirmed is asked again after this long. */
const askAgainMs = 250

/** What one member says. */
export interface MemberMemory {
  readonly peerId: string
  readonly name: string
  /**
   * `forgotten`: its keys are destroyed, and none comes back. `remembers`: they are not. `unknown`: it did not answer; it
   * forgets as soon as another member tells it that the subject is forgotten.
   */
  readonly state: 'forgotten' | 'remembers' | 'unknown'
  /** Keys of the subject, destroyed or not: one for each aggregate. Null when it did not answer. */
  readonly keys: number | null
  /**
   * Aggregates whose log does not say yet that they are forgotten: those that it leads, or those that nobody leads just now. Null when it did not
   * answer when it was asked last.
   */
  readonly untold: number | null
  /** Why it did not answer when it was asked last. */
  readonly error: string | null
}

/** Something with data of a subject, maybe, that `forget` cannot delete. */
export interface NotReached {
  /** What it is, and what to do about it. */
  readonly text: string
  /** Names of the members that it is on. */
  readonly nodes: readonly string[]
}

/** What became of a subject, member by member. */
export interface SubjectReport extends KeysReport {
  /**
   * Where its data may still be: read models, parked entries, processes, handlers, and files that glyn-node does not know. Empty for
   * a subject that nothing was encrypted for.
   */
  readonly notReached: readonly NotReached[]
  /** The state of the key copy. Left out without `--keys-to`, and while no member has forgotten the subject. */
  readonly keyCopy?: KeyCopyReport | undefined
}

/** Whether the keys of a forgotten subject have left the key copy (`--keys-to`). */
export interface KeyCopyReport {
  /** The URL of the key copy, without credentials. */
  readonly location: string
  /** False while the removal is pending. */
  readonly isRemoved: boolean
  /** Why the removal is pending. */
  readonly problem: string | null
  /** The ids of other clusters that have keys in the same location. Their copies are not changed. */
  readonly otherClusters: readonly string[]
}

/** What became of the keys. */
export interface KeysReport {
  /** As it was given. */
  readonly subject: string
  /** Stands for the subject in the files of keys. */
  readonly reference: string
  /** Every member has destroyed its keys, the log of every aggregate says so, and the keys have left the key copy. */
  readonly complete: boolean
  readonly members: readonly MemberMemory[]
}

/** How a subject is forgotten. */
export interface ForgetOptions {
  /** How long to wait for members that do not confirm. Default 10 000. */
  readonly timeoutMs?: number
  /** Also a subject that no member that answered has a key of: it may have been misspelt. */
  readonly force?: boolean
  readonly signal?: AbortSignal
}

export interface Forgetting {
  /** Throws ENTITY_NOT_FOUND for a subject without keys, unless it is forced. */
  forget(subject: string, options: ForgetOptions & { readonly timeoutMs: number }): Promise<KeysReport>
  status(
    subject: string,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<KeysReport>
}

interface Answer extends Pick<MemberMemory, 'state' | 'keys' | 'untold'> {
  /** Members before 0.4.0 do not say. */
  readonly logs?: readonly ToldLog[]
}

type Heard = MemberMemory & Answer

/**
 * During an election, or while a leadership is handed over, each member has done all that is its own, and a log still lacks its tombstones. They
 * are there when one member knows of as many as any has keys.
 */
function countUnled(heard: readonly Heard[]): readonly MemberMemory[] {
  const isIdle = heard.every(({ untold, logs }) => untold === 0 && logs !== undefined)
  const written = new Map<number, number>()
  for (const { partition, told } of heard.flatMap(({ logs = [] }) => logs))
    written.set(partition, Math.max(told, written.get(partition) ?? 0))
  const lacking = (sum: number, { partition, keys }: ToldLog): number =>
    sum + Math.max(0, keys - (written.get(partition) ?? 0))
  return heard.map(({ logs = [], ...member }) =>
    isIdle ? { ...member, untold: logs.reduce(lacking, 0) } : member,
  )
}

/**
 * Keys that are destroyed do not come back: who confirmed that, and does not answer when it is asked again, has forgotten.
 * Whether the logs say so has to be asked.
 */
function keepConfirmation(confirmed: Map<string, MemberMemory>, answer: MemberMemory): MemberMemory {
  const { peerId, state, error } = answer
  if (state === 'forgotten') confirmed.set(peerId, answer)
  const earlier = confirmed.get(peerId)
  return state === 'unknown' && earlier !== undefined ? { ...earlier, untold: null, error } : answer
}

const isUnheardOf = (known: readonly MemberMemory[]): boolean =>
  known.every(({ state, keys }) => state !== 'forgotten' && (keys ?? 0) === 0)

const answerCount = (known: readonly MemberMemory[]): number =>
  known.filter(({ state }) => state !== 'unknown').length

/** A key is on a majority before its first event is stored: fewer who have none do not know that there is none. */
const isMajority = (known: readonly MemberMemory[]): boolean => 2 * answerCount(known) > known.length

export function createForgetting(init: {
  readonly self: string
  readonly scope: string
  readonly store: KeyStore
  readonly exchange: KeyExchange
  readonly tombstones: Tombstones
  readonly rpc: Rpc
  readonly clock: Clock
  readonly members: () => readonly { readonly peerId: string; readonly name: string }[]
}): Forgetting {
  const { self, scope, store, exchange, tombstones, rpc, clock, members } = init

  const here = (reference: string): Answer => ({
    state: store.isForgotten(reference) ? 'forgotten' : 'remembers',
    keys: store.keysOf(reference).length,
    ...tombstones.progress(reference),
  })

  async function forgetHere(reference: string): Promise<Answer> {
    await exchange.join({ keys: [], forgotten: [reference] })
    return here(reference)
  }

  async function ask(
    method: string,
    reference: string,
    member: { readonly peerId: string; readonly name: string },
    options: { readonly timeoutMs: number; readonly signal: AbortSignal | undefined },
  ): Promise<Heard> {
    const { timeoutMs, signal } = options
    try {
      if (member.peerId === self) {
        const own = method === forgetMethod ? await forgetHere(reference) : here(reference)
        return { ...member, ...own, error: null }
      }
      const body = await rpc.request(member.peerId, method, encodeJson({ reference }), {
        timeoutMs,
        ...(signal === undefined ? {} : { signal }),
      })
      return { ...member, ...decodeJson<Answer>(body), error: null }
    } catch (error) {
      signal?.throwIfAborted()
      const why = error instanceof Error ? error.message : String(error)
      return { ...member, state: 'unknown', keys: null, untold: null, error: why }
    }
  }

  const report = (subject: string, reference: string, found: readonly MemberMemory[]): KeysReport => ({
    subject,
    reference,
    complete: found.every(({ state, untold }) => state === 'forgotten' && untold === 0),
    members: [...found].sort((a, b) => (a.name < b.name ? -1 : 1)),
  })

  async function askAll(
    method: string,
    reference: string,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<readonly MemberMemory[]> {
    const { timeoutMs, signal } = options
    return countUnled(
      await Promise.all(members().map(member => ask(method, reference, member, { timeoutMs, signal }))),
    )
  }

  for (const [method, answer] of [
    [forgetMethod, forgetHere],
    [statusMethod, here],
  ] as const) {
    rpc.serve(method, async (from, body) => {
      if (!members().some(({ peerId }) => peerId === from)) {
        throw new GlynError('UNAUTHORIZED', `${method}: ${from} is no member of this cluster`)
      }
      const { reference } = decodeJson<{ readonly reference: unknown }>(body)
      if (typeof reference !== 'string' || !/^[A-Za-z0-9_-]{43}$/.test(reference)) {
        throw new GlynError('INVALID_ARGUMENT', `${method}: the reference cannot be read`)
      }
      return encodeJson(await answer(reference))
    })
  }

  return {
    async status(subject, options) {
      checkName('subject', subject)
      const reference = referenceOf(scope, subject)
      return report(subject, reference, await askAll(statusMethod, reference, options))
    },
    async forget(subject, { timeoutMs, force = false, signal }) {
      checkName('subject', subject)
      const reference = referenceOf(scope, subject)
      const deadline = clock.now() + timeoutMs
      const leftMs = (): number => Math.max(1, deadline - clock.now())
      if (!force) {
        const survey = (waitMs: number): Promise<readonly MemberMemory[]> =>
          askAll(statusMethod, reference, { timeoutMs: Math.min(waitMs, leftMs()), signal })
        let known = await survey(2000)
        // The others may only be busy, or this node was.
        if (isUnheardOf(known) && !isMajority(known)) known = await survey(5000)
        if (isUnheardOf(known)) {
          const count = answerCount(known)
          if (!isMajority(known)) {
            throw new GlynError(
              'UNAVAILABLE',
              `only ${count} of ${known.length} members said whether anything is encrypted for the subject ${JSON.stringify(subject)}; start the others, or force it`,
            )
          }
          throw new GlynError(
            'ENTITY_NOT_FOUND',
            `nothing is encrypted for the subject ${JSON.stringify(subject)} on the ${count} of ${known.length} members that answered; look at how it is written, or force it`,
          )
        }
      }
      // Durable here first: from now on it spreads by itself, whatever becomes of this call.
      await forgetHere(reference)
      const confirmed = new Map<string, MemberMemory>()
      for (;;) {
        const timeout = Math.min(5000, leftMs())
        const answers = await askAll(forgetMethod, reference, { timeoutMs: timeout, signal })
        const found = answers.map(answer => keepConfirmation(confirmed, answer))
        const said = report(subject, reference, found)
        if (said.complete || clock.now() + askAgainMs >= deadline) return said
        await pause(clock, askAgainMs, signal)
        signal?.throwIfAborted()
      }
    },
  }
}
