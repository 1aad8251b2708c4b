// Measures the latency of commands while two nodes join a node with a long history, and afterwards on the same nodes.
// An account in each partition receives one deposit after the other.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeApi } from '../src/api/node-api.ts'
import { fillNode } from './fill-store.ts'
import { type Measurement, summarize } from './measure.ts'
import {
  accepted,
  eventually,
  openAccounts,
  partitionOfAccount,
  partitions,
  startChildNode,
  startLibraryNode,
} from './nodes.ts'
import { atLeast, atMost, inMs, inSeconds, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId } from './settings.ts'

interface Waits extends Measurement {
  /** The longest time in which a partition accepted no deposit. */
  readonly longestMs: number
}

const placedTimeoutMs = 600_000
/** More frequent polls would cost more CPU time than the placement itself. */
const pollIntervalMs = 500

await runPart(async ({ folder, accounts, compileMs, durationMs, restoreEvents: events }, cleanUp) => {
  await fillNode(folder, { events, accounts })

  /** One new account in each partition. */
  const watched = Array.from({ length: partitions }, (_, index) => {
    for (let number = accounts; ; number += 1)
      if (partitionOfAccount(accountId(number)) === index + 1) return accountId(number)
  })

  const first = await startChildNode(folder, 'library-node', cleanUp)
  const bootstrap = first.addresses
  // This node holds no replicas. It only forwards the commands.
  const client = await startLibraryNode(join(folder, 'client'), cleanUp, { role: 'query', bootstrap })
  await openAccounts(client, partitions, number => watched[number] ?? '')
  await depositWhile(client, watched, () => sleep(compileMs))
  const joining = await depositWhile(client, watched, async () => {
    await Promise.all(['node-2', 'node-3'].map(name => startChildNode(folder, name, cleanUp, { bootstrap })))
    await eventually('the placement of all replicas and leaders', () => whatMoves(client), placedTimeoutMs)
  })
  await sleep(compileMs)
  const afterwards = await depositWhile(client, watched, () => sleep(5 * durationMs))

  const rowOf = (label: string, { seconds, perSecond, p50Ms, p99Ms, longestMs }: Waits) =>
    row('joining', label, {
      duration: inSeconds(seconds),
      'commands per second': plain(perSecond),
      p50: inMs(p50Ms),
      p99: inMs(p99Ms),
      longest: atMost(1000, inMs(longestMs)),
    })
  return [
    rowOf('while they join', joining),
    rowOf('afterwards', afterwards),
    row('ratios', 'p99 of commands afterwards ÷ while two nodes join', {
      value: atLeast(0.33, plain(afterwards.p99Ms / joining.p99Ms)),
    }),
  ]
})

async function whatMoves(node: NodeApi): Promise<string | null> {
  await sleep(pollIntervalMs)
  const { asWanted, nodes, partitions: all } = await node.placement()
  const voters = all.map(one => one.voters.length)
  if (asWanted && Math.min(...voters) === 3) return null
  return `voters ${voters.join(' ')}; leads ${nodes.map(one => `${one.leads} of ${one.wantedLeads}`).join(', ')}`
}

/** Each account gets one deposit after the other. */
async function depositWhile(
  node: NodeApi,
  ids: readonly string[],
  action: () => Promise<void>,
): Promise<Waits> {
  const startedAt = performance.now()
  const latencies: number[] = []
  let isDone = false
  const stop = (): void => {
    isDone = true
  }
  const deposit = async (id: string): Promise<void> => {
    while (!isDone) {
      const sentAt = performance.now()
      await accepted(node, id, 'DepositMoney', { amount: 1 })
      latencies.push(performance.now() - sentAt)
    }
  }
  await Promise.all([action(), ...ids.map(deposit)].map(one => one.finally(stop)))
  const longestMs = latencies.reduce((a, b) => Math.max(a, b), 0)
  return { ...summarize(ids.length, latencies, performance.now() - startedAt), longestMs }
}
