// A client that sends commands without a pause while nodes come and go, and remembers what failed and how long it waited.
import { setTimeout } from 'node:timers/promises'
import type { Outcome } from '../../src/core/aggregate/outcome.ts'
import { eventually } from './real-node.ts'

/** Each has one command under way. */
const callers = 8
/** Between two commands of a caller. Together they send some eighty a second, which leaves the cores to the nodes. */
const restMs = 100
const accountsPerCaller = 8

export interface SteadyCommand {
  readonly type: 'bank_account'
  readonly id: string
  readonly command: 'OpenAccount' | 'DepositMoney'
  readonly data: object
  readonly commandId: string
}

export interface SteadyClient {
  /** When so many more are accepted than now. */
  afterMore(count: number): Promise<void>
  /** What there was since the last call. `stallMs`: the longest time in which no command was accepted. */
  take(): { readonly accepted: number; readonly failures: readonly string[]; readonly stallMs: number }
  stop(): Promise<void>
}

export function createSteadyClient(send: (command: SteadyCommand) => Promise<Outcome>): SteadyClient {
  let isStopped = false
  let accepted = 0
  let taken = 0
  let stallMs = 0
  let lastAt = performance.now()
  let failures: string[] = []
  const fail = (command: SteadyCommand, why: string): void => {
    failures.push(`${command.commandId}: ${why}`)
  }
  const loops = Array.from({ length: callers }, async (_, caller) => {
    for (let n = 0; !isStopped; n += 1) {
      const isNew = n < accountsPerCaller
      const command: SteadyCommand = {
        type: 'bank_account',
        id: `steady-${caller}-${n % accountsPerCaller}`,
        command: isNew ? 'OpenAccount' : 'DepositMoney',
        data: isNew ? {} : { amount: 1 },
        commandId: `steady-${caller}-${n}`,
      }
      try {
        const outcome = await send(command)
        if (outcome.type === 'accepted') accepted += 1
        else fail(command, outcome.message)
      } catch (error) {
        fail(command, String(error))
      }
      stallMs = Math.max(stallMs, performance.now() - lastAt)
      lastAt = performance.now()
      await setTimeout(restMs)
    }
  })
  return {
    afterMore(count) {
      const goal = accepted + count
      return eventually(async () => accepted >= goal || failures.length > 0, `${count} more commands`)
    },
    take() {
      const since = { accepted: accepted - taken, failures, stallMs }
      taken = accepted
      failures = []
      stallMs = 0
      return since
    },
    async stop() {
      isStopped = true
      await Promise.all(loops)
    },
  }
}
