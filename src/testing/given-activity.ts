// Tests an activity by calling it as a node does: page by page, with retries, giving up and rejected commands.

import { isDeepStrictEqual } from 'node:util'
import type { Rejection } from '../core/aggregate/aggregate.ts'
import { checkName } from '../core/aggregate/names.ts'
import { fullMessage, GlynError } from '../core/errors.ts'
import type { EventEnvelope } from '../core/events/event.ts'
import { passesFilter } from '../core/events/event-filter.ts'
import { systemClock } from '../platform/system-clock.ts'
import { type CallResult, invalidResult, type StoredSend } from '../readers/activity/activity-result.ts'
import { type AnyActivity, type GiveUpReason, isActivity } from '../readers/activity/define-activity.ts'
import { checkSize } from '../readers/activity/step-store.ts'
import { type NormalHandler, normalizeHandler } from '../readers/handler/define-handler.ts'
import { type HandlerCall, runHandler } from '../readers/handler/run-handler.ts'
import type { Send } from '../readers/process/actions.ts'
import { adviceOf } from '../readers/reactions/lane/call-errors.ts'
import { compare, shownSend } from './compare.ts'
import { type QueryEvent, toEnvelopes } from './given-events.ts'
import { type GivenDefinitions, givenReads } from './given-reads.ts'

/** An activity under test. Its commands are collected and not executed, so `load` and `query` do not see their effects. */
export interface GivenActivity {
  /**
   * Delivers events made with `eventsOf`. Calls `handle` for each one that passes the filter, and again for each further
   * page. A `PermanentError`, or the failure of the last of its `attempts`, leads to `onGiveUp`, if there is one. Any other
   * error rejects the promise, and leaves that event and the later ones unfinished.
   */
  when(events: readonly QueryEvent[]): Promise<void>
  /** Continues with the unfinished events. The failed call is repeated with the same key and cursor, and the next `attempt`. */
  whenRetried(): Promise<void>
  /** Repeats the calls for all delivered events with the same keys, as after a crash just before the results were recorded. */
  whenRedelivered(): Promise<void>
  /**
   * Gives up on the unfinished events, and on these new ones without calling `handle`. The code `expired` stands for the
   * end of `giveUpAfter`, and `dropped` for an operator.
   */
  whenGivenUp(code: 'expired' | 'dropped', events?: readonly QueryEvent[]): Promise<void>
  /** Calls `rejected` for a command that `handle` or `onGiveUp` has returned. */
  whenRejected(command: Send, rejection: Rejection): Promise<void>
  /** Asserts the commands of the last `when…`, from all its pages and in order. Takes one command or a list (`[]` for none). */
  thenSent(expected: Send | readonly Send[]): void
  /** Asserts how many commands each result or page of the last `when…` had. */
  thenPages(commandsPerPage: readonly number[]): void
  /** Asserts the subjects that the last `when…` has passed to `forget`, in order. Nothing is erased. */
  thenForgot(subjects: readonly string[]): void
}

/** The progress of an event that has no final result yet. */
interface Unfinished {
  readonly event: EventEnvelope
  page: number
  attempt: number
  cursor?: string | undefined
  lastMessage?: string
}

/** A fan-out that depends on the effects of its own commands would never end here. */
const pagesMax = 10_000

/**
 * Starts a test of an activity. `events` are the history: the activity is not called for them, but `load` and `query`
 * see them, as well as the events of each `when…`. Throws INVALID_ARGUMENT if `activity` is not an activity.
 */
export function givenActivity(
  activity: AnyActivity,
  events: readonly QueryEvent[] = [],
  definitions: GivenDefinitions = {},
): GivenActivity {
  if (!isActivity(activity))
    throw invalid('givenActivity takes the result of defineActivity. For a handler, use givenHandler')
  const normal = normalizeHandler(activity)
  const { name, formerly } = normal
  const { signal } = new AbortController()
  const known = [...events]
  const reads = givenReads('givenActivity', () => known, definitions)
  let forgotten: string[] = []
  async function forget(subject: string): Promise<void> {
    checkName('subject', subject)
    forgotten.push(subject)
  }
  const calls = { ...reads, forget }
  const handler: NormalHandler = {
    ...normal,
    handle: (event, context) => normal.handle(event, { ...context, ...calls }),
  }
  const delivered: EventEnvelope[] = []
  const rejectable: { readonly event: EventEnvelope; readonly send: StoredSend }[] = []
  let unfinished: Unfinished[] = []
  let pages: (readonly StoredSend[])[] = []

  function add(added: readonly QueryEvent[]): void {
    const before = known.length
    known.push(...added)
    const wanted = toEnvelopes(known)
      .slice(before)
      .filter(event => passesFilter(normal.filter, event))
    delivered.push(...wanted)
    unfinished.push(...wanted.map(begin))
  }

  async function call(
    { event, page, attempt, cursor }: Unfinished,
    task?: HandlerCall['task'],
  ): Promise<CallResult> {
    const idempotencyKey = `${formerly}:${event.id}${page === 1 ? '' : `:page-${page}`}`
    const one = { event, idempotencyKey, attempt, cursor, ...(task === undefined ? {} : { task }) }
    const result = (await runHandler(handler, one, { signal, clock: systemClock })) ?? { sends: [] }
    if (result.cursor !== undefined && result.cursor === cursor)
      throw invalidResult('handle returned the cursor that it received, so its pages would never end')
    checkSize({ input: { type: 'event', id: event.id, event: event.type }, ...result }, result.sends.length)
    pages.push(result.sends)
    if (task?.type !== 'rejected') for (const send of result.sends) rejectable.push({ event, send })
    return result
  }

  function giveUp(one: Unfinished, code: GiveUpReason['code'], message: string): Promise<CallResult> {
    const reason = { code, message, ...(one.cursor === undefined ? {} : { cursor: one.cursor }) }
    return call(one, { type: 'onGiveUp', reason })
  }

  async function perform(one: Unfinished): Promise<void> {
    while (one.page <= pagesMax) {
      const { cursor } = await call(one).catch((error: unknown) => {
        if (adviceOf(error)?.never === 'permanent' && activity.onGiveUp !== undefined)
          return giveUp(one, 'permanent', fullMessage(error))
        if (adviceOf(error)?.never === undefined && one.attempt === normal.activity?.attemptsMax)
          return giveUp(one, 'exhausted', fullMessage(error))
        Object.assign(one, { attempt: one.attempt + 1, lastMessage: fullMessage(error) })
        throw error
      })
      if (cursor === undefined) return
      Object.assign(one, { page: one.page + 1, attempt: 1, cursor })
    }
    throw invalid(
      `${name} has returned ${pagesMax} pages for ${one.event.id}. If it waits for the effects of its commands, use createTestCluster`,
    )
  }

  async function finishAll(finish: (one: Unfinished) => Promise<unknown>): Promise<void> {
    pages = []
    forgotten = []
    for (const one of [...unfinished]) {
      await finish(one)
      unfinished.shift()
    }
  }

  const self: GivenActivity = {
    async when(added) {
      add(added)
      await finishAll(perform)
    },
    async whenRetried() {
      if (unfinished.length === 0) throw invalid(`whenRetried: no call of ${name} has failed`)
      await finishAll(perform)
    },
    async whenRedelivered() {
      unfinished = delivered.map(begin)
      await finishAll(perform)
    },
    async whenGivenUp(code, added = []) {
      if (code !== 'expired' && code !== 'dropped')
        throw invalid(`whenGivenUp: the code is ${JSON.stringify(code)}; allowed: expired, dropped`)
      const { giveUpAfter } = activity
      if (code === 'expired' && giveUpAfter === undefined)
        throw invalid(`whenGivenUp: ${name} has no giveUpAfter, so its events never expire`)
      add(added)
      if (unfinished.length === 0)
        throw invalid(`whenGivenUp: ${name} has no unfinished event. Pass one, or let a call fail first`)
      const text =
        code === 'expired' ? `giveUpAfter (${giveUpAfter}) has passed` : 'an operator dropped the event'
      await finishAll(one => giveUp(one, code, one.lastMessage ?? text))
    },
    async whenRejected(command, { code, message, details }) {
      const found = rejectable.findLast(({ send }) => isDeepStrictEqual(shownSend(send), shownSend(command)))
      if (found === undefined)
        throw invalid(
          `whenRejected: ${name} has not sent ${JSON.stringify(shownSend(command))}; allowed: a command that handle or onGiveUp has returned`,
        )
      pages = []
      forgotten = []
      const rejection = { ...found.send, code, message, ...(details === undefined ? {} : { details }) }
      await call(begin(found.event), { type: 'rejected', rejection })
    },
    thenSent(expected) {
      const about = { what: `the list of commands that ${name} sends`, from: self.thenSent }
      compare(pages.flat().map(shownSend), [expected].flat().map(shownSend), about)
    },
    thenForgot(subjects) {
      compare(forgotten, subjects, { what: `the subjects that ${name} forgets`, from: self.thenForgot })
    },
    thenPages(commandsPerPage) {
      const counts = pages.map(sends => sends.length)
      compare(counts, commandsPerPage, { what: `the size of the pages of ${name}`, from: self.thenPages })
    },
  }
  return self
}

const begin = (event: EventEnvelope): Unfinished => ({ event, page: 1, attempt: 1 })

const invalid = (text: string): GlynError => new GlynError('INVALID_ARGUMENT', text)
