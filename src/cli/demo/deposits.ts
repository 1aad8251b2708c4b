// Generates a steady load of deposits of 1, and records acknowledgements and latencies.
import { randomUUIDv7 } from 'node:crypto'
import type { BatchRequest } from '../../api/commands/command-request.ts'
import type { ControlClient } from '../../client/control-client.ts'
import type { Accepted } from '../../core/aggregate/outcome.ts'
import { GlynError } from '../../core/errors.ts'
import type { Position } from '../../core/history/position.ts'
import { type BatchTarget, createBatchSender, createControlTarget } from '../batch/batch-target.ts'
import { pause } from './within.ts'

/**
 * Deposits per second and account, so that no partition is idle for long. The rate is higher once `accountsMax` is
 * reached.
 */
const depositsPerAccount = 5
const accountsMax = 1000
/** A deposit is retried on all nodes for this long before it counts as unanswered. */
const depositMsMax = 30_000

export interface Deposits {
  /** Returns the number of acknowledged deposits. */
  acknowledged(): number
  /** Returns the number of deposits that were abandoned with an unknown outcome. */
  unanswered(): number
  /** Returns each partition's highest latency since {@link Deposits.measureWaits}. */
  longestWaits(): ReadonlyMap<number, number>
  /** Returns, per partition, the `performance.now()` time at which the latest acknowledged deposit was sent. */
  lastSent(): ReadonlyMap<number, number>
  measureWaits(): void
  /** Stops sending. Resolves when every deposit is answered or abandoned. */
  finish(): Promise<void>
}

export const accountsFor = (perSecond: number): number =>
  Math.min(accountsMax, Math.ceil(perSecond / depositsPerAccount))

/**
 * Opens the accounts and starts depositing. Commands go to the nodes round-robin, and fail over if a node does not
 * respond.
 */
export async function startDeposits(
  clients: readonly ControlClient[],
  options: { readonly perSecond: number; readonly signal: AbortSignal },
): Promise<Deposits> {
  const { perSecond, signal } = options
  const { send } = createBatchSender(clients.map(client => untilAborted(createControlTarget(client), signal)))
  const finishing = new AbortController()
  const over = AbortSignal.any([signal, finishing.signal])
  const lastSent = new Map<number, number>()
  let longestWaits = new Map<number, number>()
  let acknowledged = 0
  let unanswered = 0

  const execute = async (account: number, command: string, data: object): Promise<Accepted> => {
    const request: BatchRequest = {
      type: 'bank_account',
      id: `acc-${account}`,
      command,
      data,
      commandId: randomUUIDv7(),
    }
    const outcome = await send(request, depositMsMax)
    if (outcome.type === 'accepted') return outcome
    throw new Error(`${command} was rejected: ${outcome.message}`)
  }
  const deposit = async (account: number): Promise<void> => {
    const sentAt = performance.now()
    try {
      const { position } = await execute(account, 'DepositMoney', { amount: 1 })
      acknowledged += 1
      note(position, sentAt)
    } catch (error) {
      if (!(error instanceof GlynError)) throw error
      unanswered += 1
    }
  }
  const note = ({ partition }: Position, sentAt: number): void => {
    longestWaits.set(partition, Math.max(performance.now() - sentAt, longestWaits.get(partition) ?? 0))
    lastSent.set(partition, Math.max(sentAt, lastSent.get(partition) ?? 0))
  }
  const accounts = accountsFor(perSecond)
  const everyMs = (accounts / perSecond) * 1000
  const work = async (account: number): Promise<void> => {
    // Spread the accounts over the interval. Deposits missed while a partition was stalled are skipped.
    let next = performance.now() + (everyMs * account) / accounts
    while (!over.aborted) {
      await pause(Math.max(0, next - performance.now()), over).catch(() => undefined)
      if (over.aborted) return
      await deposit(account)
      next = Math.max(next + everyMs, performance.now())
    }
  }

  const all = Array.from({ length: accounts }, (_, account) => account)
  await Promise.all(
    all.map(async account => note((await execute(account, 'OpenAccount', {})).position, performance.now())),
  )
  const worked = Promise.all(all.map(work))
  worked.catch(() => {})
  return {
    acknowledged: () => acknowledged,
    unanswered: () => unanswered,
    longestWaits: () => longestWaits,
    lastSent: () => lastSent,
    measureWaits() {
      longestWaits = new Map()
    },
    async finish() {
      finishing.abort()
      await worked
    },
  }
}

/** Wraps a target so that retries stop once the signal is aborted. */
function untilAborted(target: BatchTarget, signal: AbortSignal): BatchTarget {
  return {
    ...target,
    send: request => (signal.aborted ? Promise.reject(signal.reason) : target.send(request)),
  }
}
