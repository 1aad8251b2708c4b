// Two nodes join a node with a long history. This measures the latency of commands before, during and after that, under a
// moderate load, and the peak memory of the nodes with the usual history and with ten times as much.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeApi } from '../src/api/node-api.ts'
import { fillNode } from './fill-store.ts'
import { type Measurement, summarize } from './measure.ts'
import {
  accepted,
  type ChildNode,
  clientOf,
  eventually,
  openAccounts,
  partitionOfAccount,
  partitions,
  processOf,
  startChildNode,
  startLibraryNode,
} from './nodes.ts'
import {
  atLeast,
  atMost,
  formatCount,
  inMegabytes,
  inMs,
  inSeconds,
  plain,
  type Row,
  row,
} from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { accountId, type BenchSettings, type CleanUp } from './settings.ts'

interface Waits extends Measurement {
  /** The longest time in which a partition accepted no deposit. */
  readonly longestMs: number
}

const placedTimeoutMs = 600_000
/** More frequent polls would cost more CPU time than the placement itself. */
const pollIntervalMs = 500
/** The mean pause between two deposits to one account. With one account in each partition, that makes up to 320 per second. */
const thinkMs = 100

await runPart(async (settings, cleanUp) => {
  async function inScope<Result>(
    name: string,
    events: number,
    measure: (settings: BenchSettings, cleanUp: CleanUp) => Promise<Result>,
  ): Promise<Result> {
    const scope = createScope(cleanUp)
    const folder = join(settings.folder, name)
    await fillNode(folder, { events, accounts: settings.accounts })
    const result = await measure({ ...settings, folder }, scope.cleanUp)
    await scope.end()
    return result
  }

  const { restoreEvents: events } = settings
  const latencyRows = await inScope('latency', events, measureLatency)
  const usual = await inScope('usual', events, measureMemory)
  const long = await inScope('long', 10 * events, measureMemory)
  const memoryRow = (count: number, { seconds, sourceBytes, joinerBytes }: typeof usual): Row =>
    row('joining', `no commands, ${formatCount(count)} events`, {
      duration: inSeconds(seconds),
      'peak memory of the source': inMegabytes(sourceBytes),
      'of a new node': inMegabytes(joinerBytes),
    })
  const growth = Math.max(long.sourceBytes / usual.sourceBytes, long.joinerBytes / usual.joinerBytes)
  return [
    ...latencyRows,
    memoryRow(events, usual),
    memoryRow(10 * events, long),
    row('ratios', 'peak memory during a join, ten times the history ÷ the usual one', {
      value: atMost(1.5, plain(growth)),
    }),
  ]
})

/** Throws if a command fails. */
async function measureLatency(settings: BenchSettings, cleanUp: CleanUp): Promise<readonly Row[]> {
  const { folder, accounts, compileMs, durationMs } = settings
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
  const before = await depositWhile(client, watched, () => sleep(2 * durationMs))
  const joining = await depositWhile(client, watched, async () => {
    await startJoiners(folder, first, cleanUp)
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
    rowOf('before, on one node', before),
    rowOf('while they join', joining),
    rowOf('afterwards', afterwards),
    row('ratios', 'p99 of commands afterwards ÷ while two nodes join', {
      value: atLeast(0.33, plain(afterwards.p99Ms / joining.p99Ms)),
    }),
  ]
}

async function measureMemory({ folder }: BenchSettings, cleanUp: CleanUp) {
  const first = await startChildNode(folder, 'library-node', cleanUp)
  const client = clientOf(first, cleanUp)
  const startedAt = performance.now()
  const joiners = await startJoiners(folder, first, cleanUp)
  const peak = { sourceBytes: 0, joinerBytes: 0 }
  const memoryOf = async ({ control }: ChildNode): Promise<number> => (await processOf(control)).memoryBytes
  const poll = async (): Promise<string | null> => {
    const moving = await whatMoves(client)
    peak.sourceBytes = Math.max(peak.sourceBytes, await memoryOf(first))
    peak.joinerBytes = Math.max(peak.joinerBytes, ...(await Promise.all(joiners.map(memoryOf))))
    return moving
  }
  await eventually('the placement of all replicas and leaders', poll, placedTimeoutMs)
  return { ...peak, seconds: (performance.now() - startedAt) / 1000 }
}

function startJoiners(folder: string, first: ChildNode, cleanUp: CleanUp): Promise<readonly ChildNode[]> {
  const options = { bootstrap: first.addresses }
  return Promise.all(['node-2', 'node-3'].map(name => startChildNode(folder, name, cleanUp, options)))
}

async function whatMoves(node: Pick<NodeApi, 'placement'>): Promise<string | null> {
  await sleep(pollIntervalMs)
  const { asWanted, nodes, partitions: all } = await node.placement()
  const voters = all.map(one => one.voters.length)
  if (asWanted && Math.min(...voters) === 3) return null
  return `voters ${voters.join(' ')}; leads ${nodes.map(one => `${one.leads} of ${one.wantedLeads}`).join(', ')}`
}

/** Each account gets one deposit after the other, with random pauses. */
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
      await sleep(thinkMs * 2 * Math.random())
    }
  }
  await Promise.all([action(), ...ids.map(deposit)].map(one => one.finally(stop)))
  const longestMs = latencies.reduce((a, b) => Math.max(a, b), 0)
  return { ...summarize(ids.length, latencies, performance.now() - startedAt), longestMs }
}
