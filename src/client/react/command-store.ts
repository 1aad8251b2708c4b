// The state of the commands that one `useCommand` sends. This file does not know React.
import type { ExecuteOptions } from '../../api/node-api.ts'
import type { Command } from '../../core/command.ts'
import type { GlynError } from '../../core/errors.ts'
import type { Outcome, Rejected } from '../../core/outcome.ts'
import type { FetchClient } from '../fetch/create-client.ts'
import { answerStoreOf, toGlynError } from './answer-store.ts'

/** The state of {@link useCommand}. `rejection` and `error` belong to the command that was sent last. */
export interface CommandState<Rejection = Rejected> {
  /** True from `send` until the answers on the page include the command. That last wait takes at most ten seconds. */
  readonly isPending: boolean
  /** The outcome, if the aggregate has rejected the command. */
  readonly rejection: Rejection | undefined
  /** Why the command has no outcome. If `error.retryable` is true, the command may still have taken effect. */
  readonly error: GlynError | undefined
}

export interface CommandStore {
  state(): CommandState
  subscribe(listener: () => void): () => void
  send(command: Command, options?: ExecuteOptions): Promise<Outcome | undefined>
}

export const idle: CommandState<never> = { isPending: false, rejection: undefined, error: undefined }

export function createCommandStore(client: FetchClient, type: string, id: string): CommandStore {
  const listeners = new Set<() => void>()
  /** A change of user empties this set, so that the previous user's commands no longer affect the state. */
  const pending = new Set<symbol>()
  let last: symbol | undefined
  let state: CommandState = idle

  function update(next: CommandState): void {
    state = next
    for (const listener of listeners) listener()
  }

  function forgetUser(): void {
    pending.clear()
    update(idle)
  }

  async function execute(command: Command, options: ExecuteOptions | undefined) {
    try {
      const outcome = await client.execute(type, id, command, options)
      if (outcome.type === 'accepted') await answerStoreOf(client).untilIncluded(outcome.token)
      return { outcome }
    } catch (error) {
      return { error: toGlynError(error) }
    }
  }

  return {
    state: () => state,
    subscribe(listener) {
      listeners.add(listener)
      const stopListening = client.onUserChange(forgetUser)
      return () => {
        listeners.delete(listener)
        stopListening()
      }
    },
    async send(command, options) {
      const own = Symbol()
      last = own
      pending.add(own)
      update({ ...idle, isPending: true })
      const { outcome, error } = await execute(command, options)
      const rejection = outcome?.type === 'rejected' ? outcome : undefined
      if (pending.delete(own))
        update({ ...(own === last ? { rejection, error } : state), isPending: pending.size > 0 })
      return outcome
    },
  }
}
