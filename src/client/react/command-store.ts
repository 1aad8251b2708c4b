// The state of the commands that one `useCommand` sends. This file does not know React.
import { checkRetry } from '../../api/input/check-arguments.ts'
import type { ExecuteOptions } from '../../api/node-api.ts'
import { callTimeoutMs } from '../../api/timeouts.ts'
import { type Command, toJsonCommand } from '../../core/aggregate/command.ts'
import type { Outcome, Rejected } from '../../core/aggregate/outcome.ts'
import { GlynError } from '../../core/errors.ts'
import { sortKeys } from '../../core/json/sort-keys.ts'
import { backoffMs, pause, realTimers, withHardDeadline } from '../../time/waiting.ts'
import type { FetchClient } from '../fetch/create-client.ts'
import { linkOf } from '../fetch/hook-link.ts'
import type { UserCredential } from '../fetch/user-session.ts'
import { createCommandId, createUuid } from '../fetch/web-platform.ts'
import { answerStoreOf } from './answer-store.ts'
import { aggregateKey, commandQueueOf, type Delivery, type SendResult } from './command-queue.ts'
import { toGlynError, toShownError } from './shown-error.ts'

/** The state of {@link useCommand}. `rejection` and `error` belong to the command that was sent last. */
export interface CommandState<Rejection = Rejected> {
  /** True from `send` until the answers on the page include the command. That last wait takes at most ten seconds. */
  readonly isPending: boolean
  /** The outcome, if the aggregate has rejected the command. */
  readonly rejection: Rejection | undefined
  /** Why the command has no outcome. The message is for end users, and `error.cause` is for developers. */
  readonly error: GlynError | undefined
}

/** Makes {@link useCommand} choose the id of a new aggregate. */
export interface NewAggregate {
  /** The id is this prefix, such as `'acme/'` or `''`, followed by a UUID. */
  readonly idPrefix: string
}

type State = CommandState & { readonly isOutcomeUnknown: boolean }

export interface CommandStore {
  state(): State
  subscribe(listener: () => void): () => void
  send(command: Command, options?: ExecuteOptions): Promise<Outcome | undefined>
  retry(): Promise<Outcome | undefined>
  reset(): void
}

/** What the hook remembers. A change of user and `reset` replace it, so that older calls no longer affect the state. */
interface Memory {
  readonly userChanges: number
  readonly pending: Set<Call>
  last?: Call
  /** The command that may or may not have taken effect. It stays while its retry is pending. */
  unknown?: Delivery | undefined
  /** The error of a different command that was dropped behind `unknown`. A retry does not send it, so the error stays. */
  dropped?: GlynError | undefined
  state: State
}

/** One call of `send` or `retry`. */
interface Call {
  readonly memory: Memory
  /** It is replaced at the call's turn, if the call counts as a retry. */
  delivery: Delivery
  /** An earlier, identical command, which this call retries unless another command comes in between. */
  readonly repeats?: Pick<Call, 'delivery'> | undefined
}

/** The automatic retries of a command with an unknown outcome. They take about five minutes, plus their timeouts. */
export const retriesMax = 30
const backoff = { backoffMsMin: 1000, backoffMsMax: 10_000 }
const retryingText = 'Your change could not be confirmed yet. It will be sent again automatically.'
const givenUpText = 'Your change could not be confirmed. Please check it, and try again if it is missing.'

export const idle: State = {
  isPending: false,
  isOutcomeUnknown: false,
  rejection: undefined,
  error: undefined,
}

const isIdentical = (one: Command, other: Command): boolean =>
  JSON.stringify(one, sortKeys) === JSON.stringify(other, sortKeys)

const toRetry = (earlier: Delivery, options: ExecuteOptions): Delivery => ({
  ...earlier,
  options: { ...options, commandId: earlier.options.commandId, retry: true },
})

const wasNotSent = (error: GlynError | undefined): boolean => Object(error?.details).isSent === false

function errorOf(result: SendResult, { type, id, command }: Delivery): GlynError | undefined {
  if (result.type === 'decided') return undefined
  const call = `${command.type} to ${type}/${id}`
  if (result.type === 'unknown') return toShownError(call, result.error, retryingText)
  if (!wasNotSent(result.error)) return toShownError(call, result.error)
  return toShownError(call, result.error, 'Your latest change was not sent. Please try again.')
}

/** Binds the credential to the user who is signed in now. Returns the reason if there is none. */
async function identify(sender: UserCredential | undefined): Promise<GlynError | undefined> {
  const late = (): GlynError => new GlynError('TIMEOUT', 'the function `jwt` did not return')
  try {
    if (sender) await withHardDeadline(realTimers, callTimeoutMs, sender.get, { late })
    return undefined
  } catch (cause) {
    // After a temporary failure the command belongs to the last known user, and `execute` asks for the JWT again.
    const error = toGlynError(cause)
    return error.retryable ? undefined : error
  }
}

export function createCommandStore(
  client: FetchClient,
  type: string,
  target: string | NewAggregate,
): CommandStore {
  const listeners = new Set<() => void>()
  const queue = commandQueueOf(client)
  const { session } = linkOf(client)
  const isCreating = typeof target === 'object' && target !== null
  const nextId = (): string => (isCreating ? target.idPrefix + createUuid() : target)
  // No other hook knows the id of a new aggregate before its first outcome.
  const queueKey = isCreating ? Symbol() : aggregateKey(type, target)
  /** Commands with an unknown outcome that a command for another new aggregate has followed. They are still retried. */
  const overtaken = new WeakSet<Delivery>()
  let stored: Memory | undefined

  const userChanges = (): number => session?.changes ?? 0
  /** A hidden component has no subscription, so every access checks the user. */
  const current = (): Memory | undefined => (stored?.userChanges === userChanges() ? stored : undefined)

  function notify(): void {
    for (const listener of listeners) listener()
  }

  function update(memory: Memory, change: Partial<CommandState>): void {
    const flags = { isPending: memory.pending.size > 0, isOutcomeUnknown: memory.unknown !== undefined }
    memory.state = { ...memory.state, ...change, ...flags }
    notify()
  }

  function begin(call: Call): Call {
    call.memory.last = call
    call.memory.pending.add(call)
    update(call.memory, { rejection: undefined, error: call.memory.dropped })
    return call
  }

  function beginSend(command: Command, options: ExecuteOptions, sender: UserCredential | undefined): Call {
    stored = current() ?? { userChanges: userChanges(), pending: new Set(), state: idle }
    const { unknown, last, pending } = stored
    // A double click on a form that creates an aggregate is one command, even on a good network.
    const creating = isCreating && last !== undefined && pending.has(last) ? last : undefined
    const earlier = unknown ? { delivery: unknown } : creating
    const isRepeated =
      earlier && options.commandId === undefined && isIdentical(earlier.delivery.command, command)
    const isSame = earlier && (isRepeated || options.commandId === earlier.delivery.options.commandId)
    const id = isSame ? earlier.delivery.id : nextId()
    if (unknown && unknown.id !== id) overtaken.add(unknown)
    stored.dropped = undefined
    if (!isRepeated) stored.unknown = undefined
    const commandId = options.commandId ?? createCommandId()
    const delivery = { type, id, command, options: { ...options, commandId }, sender }
    return begin({ memory: stored, delivery, repeats: isRepeated ? earlier : undefined })
  }

  function prepare(call: Call): Delivery {
    if (call.repeats && queue.isLatest(call.repeats.delivery))
      call.delivery = toRetry(call.repeats.delivery, call.delivery.options)
    return call.delivery
  }

  async function finish(call: Call, result: SendResult): Promise<Outcome | undefined> {
    const { memory, delivery } = call
    if (result.type === 'unknown') memory.unknown = delivery
    const resolved = result.type === 'decided' || result.type === 'failed' ? memory.unknown : undefined
    const outcome = result.type === 'decided' ? result.outcome : undefined
    const error = errorOf(result, delivery)
    if (
      call === memory.last &&
      wasNotSent(error) &&
      memory.unknown &&
      !isIdentical(memory.unknown.command, delivery.command)
    )
      memory.dropped = error
    if (outcome?.type === 'accepted') await answerStoreOf(client).untilIncluded(outcome.token)
    // Until now the page has not shown the outcome, so another click was still a retry.
    if (memory.unknown === resolved) memory.unknown = undefined
    memory.pending.delete(call)
    const rejection = outcome?.type === 'rejected' ? outcome : undefined
    update(memory, call === memory.last ? { rejection, error: memory.dropped ?? error } : {})
    return outcome
  }

  /** Like `finish`, but it also retries an unknown outcome, so that the caller's code continues as if nothing was lost. */
  async function conclude(call: Call, result: SendResult): Promise<Outcome | undefined> {
    const outcome = await finish(call, result)
    return result.type === 'unknown' ? await retryAutomatically(call) : outcome
  }

  async function retryAutomatically({ memory, delivery }: Call): Promise<Outcome | undefined> {
    const again = toRetry(delivery, delivery.options)
    const isShown = (): boolean => memory.unknown === delivery && memory.pending.size === 0
    // After a newer command to the aggregate, a retry could overwrite that one.
    const isWanted = (): boolean =>
      (memory.unknown === delivery || overtaken.has(delivery)) &&
      memory === current() &&
      listeners.size > 0 &&
      !delivery.options.signal?.aborted &&
      queue.isLatest(delivery)
    const { sender } = delivery
    const prepare = (): Delivery | undefined => (isWanted() ? again : undefined)
    for (let retries = 1; retries <= retriesMax && isWanted(); retries += 1) {
      await pause(realTimers, backoffMs(retries, backoff))
      const result = await new Promise<SendResult>(settle =>
        queue.add(aggregateKey(type, delivery.id), { sender, isAutomatic: true, prepare, settle }),
      )
      if (result.type === 'unknown' || result.type === 'unsent') continue
      if (isShown()) return await finish(begin({ memory, delivery: again }), result)
      return result.type === 'decided' && overtaken.has(delivery) ? result.outcome : undefined
    }
    const { error } = memory.state
    if (isShown() && error !== undefined && !wasNotSent(error))
      update(memory, {
        error: new GlynError(error.code, givenUpText, { cause: error.cause, details: error.details }),
      })
    return undefined
  }

  return {
    state: () => current()?.state ?? idle,
    subscribe(listener) {
      listeners.add(listener)
      const stopListening = client.onUserChange(listener)
      return () => {
        listeners.delete(listener)
        stopListening()
      }
    },
    send(supplied, options = {}) {
      const sender = session?.credential()
      let command: Command
      try {
        checkRetry(options)
        // The page may change its object while the command waits.
        command = toJsonCommand(supplied)
      } catch (cause) {
        const invalid = beginSend({ type: supplied?.type, data: undefined }, {}, sender)
        return finish(invalid, { type: 'unsent', error: toGlynError(cause) })
      }
      let call = beginSend(command, options, sender)
      const ready = identify(sender).then(error => {
        // The JWT has revealed a new user, so nothing that the previous user left may apply to this call.
        const isOfNewUser = call.memory.userChanges !== userChanges() && sender?.isCurrent()
        if (isOfNewUser && call.memory.pending.has(call)) call = beginSend(command, options, sender)
        return error
      })
      return new Promise(resolve => {
        const settle = (result: SendResult): void => resolve(conclude(call, result))
        queue.add(queueKey, { sender, signal: options.signal, ready, prepare: () => prepare(call), settle })
      })
    },
    async retry() {
      const memory = current()
      if (memory?.unknown === undefined) return undefined
      const { unknown } = memory
      const { signal: _, ...options } = unknown.options
      const delivery = toRetry(unknown, options)
      const call = begin({ memory, delivery })
      return await new Promise(resolve => {
        const settle = (result: SendResult): void => resolve(conclude(call, result))
        queue.add(queueKey, { sender: delivery.sender, prepare: () => delivery, settle })
      })
    },
    reset() {
      stored = undefined
      notify()
    },
  }
}
