// Sends the commands of one client's hooks, one at a time for each aggregate. This file does not know React.

import { mayHaveActed } from '../../api/http/status-of-error.ts'
import type { ExecuteOptions } from '../../api/node-api.ts'
import type { Command } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { GlynError } from '../../core/errors.ts'
import type { FetchClient } from '../fetch/create-client.ts'
import { linkOf, senderOption } from '../fetch/hook-link.ts'
import type { UserCredential } from '../fetch/user-session.ts'
import { perClient } from './per-client.ts'
import { toGlynError } from './shown-error.ts'

/** The arguments of one call of `execute`. */
export interface Delivery {
  readonly type: string
  readonly id: string
  readonly command: Command
  readonly options: ExecuteOptions & { readonly commandId: string }
  /** Undefined for a client without users. */
  readonly sender: UserCredential | undefined
}

export type SendResult =
  | { readonly type: 'decided'; readonly outcome: Outcome }
  | { readonly type: 'unknown' | 'failed' | 'unsent'; readonly error: GlynError }

export interface QueuedCommand {
  readonly sender: UserCredential | undefined
  readonly signal?: AbortSignal | undefined
  /** Resolves when the sender is identified, or with the reason why the command cannot be sent. */
  readonly ready?: Promise<GlynError | undefined>
  /** True for an automatic retry. The page knows that its outcome is unknown, so the commands behind it are still sent. */
  readonly isAutomatic?: boolean
  /** Called when it is the command's turn. Returns undefined if it is no longer wanted. */
  prepare(): Delivery | undefined
  /** Called once, before the next command's turn. */
  settle(result: SendResult): void
}

export interface CommandQueue {
  /** Commands with the same key are sent in order. */
  add(key: unknown, command: QueuedCommand): void
  /** False if the client has since sent another command to that aggregate, with or without a hook. */
  isLatest(delivery: Delivery): boolean
}

/** The limit on the commands for one aggregate that have no outcome yet. */
export const queuedMax = 1000
/** The number of aggregates whose latest command is remembered. */
const rememberedMax = 10_000

export const aggregateKey = (type: string, id: string): string => `${type}\n${id}`

const unsent = (code: 'UNAVAILABLE' | 'OVERLOADED', reason: string): SendResult => ({
  type: 'unsent',
  error: new GlynError(code, `the command was not sent, because ${reason}`, { details: { isSent: false } }),
})

const mayBeSameUser = ({ sender: one }: QueuedCommand, { sender: other }: QueuedCommand): boolean =>
  one?.user() === undefined || other?.user() === undefined || one.user() === other.user()

export const commandQueueOf = perClient((client: FetchClient): CommandQueue => {
  /** The commands that wait behind the one whose turn it is. A key is present while `drain` runs for it. */
  const lanes = new Map<unknown, Set<QueuedCommand>>()
  const latestIds = new Map<string, string | undefined>()

  linkOf(client).onExecute = (type, id, commandId) => {
    const key = aggregateKey(type, id)
    latestIds.delete(key)
    latestIds.set(key, commandId)
    if (latestIds.size > rememberedMax) latestIds.delete(latestIds.keys().next().value as string)
  }

  async function execute(delivery: Delivery): Promise<SendResult> {
    const { type, id, command, options, sender } = delivery
    try {
      const asSender = { ...options, ...(sender && { [senderOption]: sender }) }
      return { type: 'decided', outcome: await client.execute(type, id, command, asSender) }
    } catch (cause) {
      const error = toGlynError(cause)
      return { type: mayHaveActed(error.code, options.retry === true) ? 'unknown' : 'failed', error }
    }
  }

  async function takeTurn(first: QueuedCommand, lane: Set<QueuedCommand>): Promise<void> {
    const error = await first.ready
    if (error !== undefined) return first.settle({ type: 'unsent', error })
    if (first.signal?.aborted) return first.settle(unsent('UNAVAILABLE', 'its signal was aborted'))
    const delivery = first.prepare()
    if (delivery === undefined) return first.settle(unsent('UNAVAILABLE', 'it is no longer wanted'))
    // A page may abort a command in order to send a newer one, which then does not count as behind it.
    let behindAtAbort: QueuedCommand[] | undefined
    const onAbort = (): void => {
      behindAtAbort = [...lane]
    }
    first.signal?.addEventListener('abort', onAbort)
    const result = await execute(delivery)
    first.signal?.removeEventListener('abort', onAbort)
    // A command with an unknown outcome may still arrive, and would then overwrite the newer ones.
    const dropped = result.type === 'unknown' && !first.isAutomatic ? (behindAtAbort ?? [...lane]) : []
    first.settle(result)
    for (const command of dropped.filter(other => mayBeSameUser(first, other))) {
      lane.delete(command)
      command.settle(unsent('UNAVAILABLE', 'the outcome of an earlier command is unknown'))
    }
  }

  async function drain(key: unknown, lane: Set<QueuedCommand>): Promise<void> {
    lanes.set(key, lane)
    // The loop also visits the commands that are added while it runs.
    for (const first of lane) {
      lane.delete(first)
      await takeTurn(first, lane)
    }
    lanes.delete(key)
  }

  return {
    add(key, command) {
      const lane = lanes.get(key)
      if (lane === undefined) void drain(key, new Set([command]))
      else if (lane.size + 1 < queuedMax) lane.add(command)
      else command.settle(unsent('OVERLOADED', `${queuedMax} commands are waiting for this aggregate`))
    },
    isLatest({ type, id, options }) {
      const key = aggregateKey(type, id)
      return !latestIds.has(key) || latestIds.get(key) === options.commandId
    },
  }
})
