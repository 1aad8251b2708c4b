// The clients of a run, which repeat the workload until the faults have ended.

import type { Ledger } from '../checks/ledger.ts'
import type { SimulationRun } from '../simulation-run.ts'
import type { Fleet } from '../world/fleet.ts'
import { type ClientHandle, createClient } from './client.ts'

/**
 * The number of extra clients that run one round of the workload while a partition is stalled. The regular clients are
 * soon blocked on that partition.
 */
const visitors = 4

export interface Workload {
  start(): void
  /** Starts the extra clients of a stalled partition. */
  visit(): void
  /** The number of clients that have not finished. */
  working(): number
  /** Returns a client for a later phase. Each phase passes its own `number`, counted from 0. */
  lateClient(number: number): ClientHandle
}

export function createWorkload(
  run: SimulationRun,
  ledger: Ledger,
  { ready }: Pick<Fleet, 'ready'>,
): Workload {
  const { init, time, trace, network, stage, violated } = run
  const { plan, dice, restored } = init
  // The clients of a restored cluster get new numbers, so that their command ids are new.
  const firstClient = restored === undefined ? 0 : plan.clients
  const clientOf = (number: number): ClientHandle =>
    createClient({
      number,
      dice: dice.apart(`client ${number}`),
      time,
      trace,
      ledger,
      nodes: ready,
      requestDelayMs: network.requestDelayMs,
      violated,
    })
  const clients = Array.from({ length: plan.clients }, (_, index) => clientOf(firstClient + index))
  let working = clients.length
  let visits = 0

  async function work(client: ClientHandle, roundsMax = Number.POSITIVE_INFINITY): Promise<void> {
    const reportingErrors = async (action: () => Promise<void>): Promise<void> => {
      try {
        await action()
      } catch (error) {
        client.reportError(error)
      }
    }
    for (let round = 0; round < roundsMax && !stage.isEnding; round += 1) {
      await reportingErrors(() => init.workload(client))
      await client.pause(client.dice.between(1, 60))
    }
    await reportingErrors(() => client.settle())
    working -= 1
  }

  return {
    start() {
      for (const client of clients) void work(client)
    },
    visit() {
      working += visitors
      // The gap leaves space for the late clients.
      const first = 2 * plan.clients + 100 * visits++
      for (let index = 0; index < visitors; index += 1) void work(clientOf(first + index), 1)
    },
    working: () => working,
    lateClient: number => clientOf(2 * plan.clients + visitors + number),
  }
}
