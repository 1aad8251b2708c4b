// The demo's phases before the final comparison. Each phase announces itself, runs, and reports its measurements.
import { join } from 'node:path'
import { killProcess } from '../../machine/shell-syntax.ts'
import { copyTemplate, templateFiles } from '../init/config-template.ts'
import { formatCount } from '../readers/queries-table.ts'
import type { DemoNode } from './demo-node.ts'
import { accountsFor, type Deposits, startDeposits } from './deposits.ts'
import { pollNodes, sumOfBalances } from './poll-nodes.ts'
import type { Stage } from './stage.ts'
import { until } from './within.ts'

const formMsMax = 60_000
const failoverMsMax = 30_000
const catchUpMsMax = 60_000
const answerMsMax = 1000

export async function formCluster({ nodes, folder, signal, report, result, seconds }: Stage): Promise<void> {
  const [first, ...others] = nodes
  if (first === undefined) throw new Error('a demo without nodes')
  await report({
    event: 'phase',
    phase: 'start',
    text: 'Three nodes start on this machine, in a temporary folder. The first forms a cluster, and the others join it. Accounts are spread over partitions. Every node has a replica of each partition, and leads some of them.',
    commands: [
      'glyn-node init',
      'glyn-node start --data-dir node-1',
      ...others.map(({ name }) => `glyn-node start --data-dir ${name} --bootstrap <what node-1 printed>`),
    ],
  })
  await copyTemplate(join(folder, 'config'), await templateFiles())
  const address = await first.start([], signal)
  await Promise.all(others.map(node => node.start(['--bootstrap', address], signal)))
  let count = 0
  const isFormed = async (): Promise<boolean> => {
    const { partitions, cluster } = await first.client.status()
    count = cluster.partitions
    return partitions.every(({ leader, voters }) => leader !== null && voters.length === nodes.length)
  }
  await until(isFormed, { what: 'a replica of every partition on every node', ms: formMsMax, signal })
  const took = inTenths(seconds())
  await result('start', `${count} partitions, each on all three nodes, after ${took} s.`, {
    partitions: count,
    seconds: took,
  })
}

export async function beginDeposits({ nodes, perSecond, signal, report }: Stage): Promise<Deposits> {
  await report({
    event: 'phase',
    phase: 'deposit',
    text: `Deposits of 1 go to ${accountsFor(perSecond)} accounts, through all three nodes. Each is acknowledged when two nodes have it on disk. Every node keeps its own read model of the balances.`,
    commands: [
      'glyn-node send-command bank_account acc-1 OpenAccount --data-dir node-1',
      'glyn-node send-command bank_account acc-1 DepositMoney amount:=1 --data-dir node-1',
      'glyn-node query balance total --data-dir node-2',
    ],
  })
  const clients = nodes.map(({ client }) => client)
  return await startDeposits(clients, { perSecond, signal })
}

export async function watchDeposits({ result, linger }: Stage, deposits: Deposits): Promise<void> {
  const startedAt = performance.now()
  await linger('deposit')
  const acknowledged = deposits.acknowledged()
  const pace = Math.round(acknowledged / ((performance.now() - startedAt) / 1000))
  const waited = inMilliseconds(longest(deposits.longestWaits()))
  await result(
    'deposit',
    `${formatCount(acknowledged)} deposits acknowledged, ${formatCount(pace)} per second; the slowest took ${waited} ms.`,
    { acknowledged, perSecond: pace, slowestMs: waited },
  )
}

export interface Killed {
  readonly node: DemoNode
  /** The number of deposits acknowledged before the kill. */
  readonly acknowledged: number
}

/** Kills the node that leads the most partitions. */
export async function killLeader(stage: Stage, deposits: Deposits): Promise<Killed> {
  const { nodes, signal, report, result, linger } = stage
  const { leaders } = await pollNodes(nodes)
  const ledBy = (node: DemoNode): number[] =>
    [...leaders].filter(([, leader]) => leader === node.peerId()).map(([partition]) => partition)
  const [node] = [...nodes].sort((a, b) => ledBy(b).length - ledBy(a).length)
  if (node === undefined) throw new Error('a demo without nodes')
  const led = ledBy(node)
  await report({
    event: 'phase',
    phase: 'kill',
    text: `${node.name} leads the most partitions (${led.length}), and is killed without warning. The others elect new leaders. Deposits that got no answer are retried with the same command id, and count once.`,
    commands: [killProcess(node.pid()), 'glyn-node status --data-dir <another node>'],
  })
  const acknowledged = deposits.acknowledged()
  // Failover is only observable in partitions that have an account.
  const watched = led.filter(partition => deposits.lastSent().has(partition))
  deposits.measureWaits()
  const killedAt = performance.now()
  await node.kill()
  const hasResumed = (): boolean =>
    watched.every(partition => (deposits.lastSent().get(partition) ?? 0) > killedAt)
  const what = `new deposits in each of the ${watched.length} partitions that ${node.name} led`
  await until(hasResumed, { what, ms: failoverMsMax, signal })
  const waits = [...deposits.longestWaits()]
  const elsewhere = waits.filter(([partition]) => !led.includes(partition))
  const stoodStillMs = inMilliseconds(longest(waits.filter(([partition]) => led.includes(partition))))
  const elsewhereMs = inMilliseconds(longest(elsewhere))
  const beside =
    elsewhere.length === 0 ? '' : ` In the other partitions, the longest wait was ${inSeconds(elsewhereMs)}.`
  await result('kill', `Writes to its partitions stalled for ${inSeconds(stoodStillMs)}.${beside}`, {
    node: node.name,
    led: led.length,
    stoodStillMs,
    elsewhereMs,
  })
  await linger('kill')
  return { node, acknowledged }
}

export async function startAgain(stage: Stage, deposits: Deposits, killed: Killed): Promise<void> {
  const { signal, report, result, linger } = stage
  const { node } = killed
  await report({
    event: 'phase',
    phase: 'restart',
    text: `${node.name} restarts with its data directory, and catches up from the other nodes.`,
    commands: [`glyn-node start --data-dir ${node.name}`],
  })
  const startedAt = performance.now()
  await node.start([], signal)
  const readyAt = performance.now()
  const wanted = deposits.acknowledged()
  const hasAll = async (): Promise<boolean> =>
    (await sumOfBalances(node.client, { timeoutMs: answerMsMax })) >= wanted
  await until(hasAll, { what: `${node.name} to catch up`, ms: catchUpMsMax, signal })
  const missed = wanted - killed.acknowledged
  const [readyMs, caughtUpMs] = [readyAt - startedAt, performance.now() - readyAt].map(inMilliseconds)
  await result(
    'restart',
    `Ready after ${inSeconds(readyMs ?? 0)}; ${inSeconds(caughtUpMs ?? 0)} later it had the ${formatCount(missed)} deposits that it missed.`,
    { node: node.name, missed, readyMs: readyMs ?? 0, caughtUpMs: caughtUpMs ?? 0 },
  )
  await linger('restart')
}

const longest = (waits: Iterable<readonly [partition: number, ms: number]>): number =>
  Math.max(0, ...[...waits].map(([, ms]) => ms))

const inMilliseconds = (ms: number): number => Math.round(ms)
const inTenths = (seconds: number): number => Math.round(seconds * 10) / 10
const inSeconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`
