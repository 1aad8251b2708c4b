// One run: a cluster, clients, a nemesis; then peace, and the checker over everything that was said and stored.
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { NodeStatus } from '../../src/api/node-api.ts'
import type { Random } from '../../src/core/clock.ts'
import { seededRandom } from '../../src/testing/simulator/world/seeded-random.ts'
import { gather } from '../support/gather.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { pairCalls } from './calls.ts'
import { type ChaosArchive, createChaosArchive } from './chaos-archive.ts'
import type { ChaosNode } from './chaos-node.ts'
import { checkHistory } from './check-history.ts'
import { committedEvents } from './check-logs.ts'
import { checkParcels, isRemoved } from './check-parcels.ts'
import { type Clients, createClients } from './clients.ts'
import { type Cluster, createCluster } from './cluster.ts'
import { collectDisk, collectLive, type LiveDump } from './collect-dump.ts'
import type { ClusterDump, ParcelsOfNode } from './dump.ts'
import { createHistory, type History, type HistoryLine } from './history.ts'
import { createNemesis, type FaultReport, type Nemesis } from './nemesis.ts'
import { createNetwork } from './network.ts'
import { createParcels, parcelType } from './parcels.ts'
import { type RestoreReport, restorePoints } from './restore-points.ts'
import { shell } from './shell.ts'
import { namePrefixOf, sweep, sweepOldRuns, unmountBelow } from './sweep.ts'
import type { Violation } from './violation.ts'

const repository = fileURLToPath(new URL('../..', import.meta.url))
/** No name that a sweep takes for a dead run's. */
const failedFolder = join(tmpdir(), 'glyn-chaos-failed-')

export interface ChaosOptions {
  readonly seed: number
  readonly nodes: number
  readonly clients: number
  readonly accounts: number
  readonly partitions: number
  readonly diskMb: number
  /** Clients of parcels, beside those of accounts. */
  readonly packers: number
  /** With an archive, tiny blocks, and all nodes but one leaving old events there. Of its restore points so many are restored at most. */
  readonly archive: { readonly pointsMax: number } | null
  readonly thinkMsMax: number
  readonly faultMs: { readonly min: number; readonly max: number }
  readonly calmMs: number
  /** After the faults: how long until everything must be well again. */
  readonly settleMsMax: number
  readonly print: (line: string) => void
  readonly signal: AbortSignal
}

export const defaultOptions: Omit<ChaosOptions, 'seed' | 'print' | 'signal'> = {
  nodes: 3,
  clients: 9,
  accounts: 12,
  partitions: 8,
  diskMb: 512,
  packers: 2,
  archive: null,
  thinkMsMax: 100,
  faultMs: { min: 3000, max: 20_000 },
  calmMs: 3000,
  settleMsMax: 300_000,
}

/** What a plan of faults may use. */
export interface ChaosWorld {
  readonly nemesis: Nemesis
  readonly cluster: Cluster
  readonly history: History
  readonly clients: Clients
  readonly random: () => number
}

export interface ArchiveReport extends Omit<RestoreReport, 'violations'> {
  readonly mended: ChaosArchive['mended']
  /** Entries that rested there only in the end, of all members. */
  readonly left: number
}

export interface ChaosResult {
  readonly violations: readonly Violation[]
  readonly lines: readonly HistoryLine[]
  readonly faults: readonly FaultReport[]
  /** From the end of the last fault until all members agreed that all is well; null if they did not. */
  readonly settledMs: number | null
  /** Null where the run did not get so far. */
  readonly parcels: { readonly calls: number; readonly all: number; readonly removed: number } | null
  readonly archive: ArchiveReport | null
  /** Where everything lies that explains a failure. Null after a run without one. */
  readonly folder: string | null
}

/** Runs the plan under load. Throws only when the run itself cannot be done; what the cluster does wrong is a violation. */
export async function runChaos(
  options: ChaosOptions,
  plan: (world: ChaosWorld) => AsyncIterable<FaultReport>,
): Promise<ChaosResult> {
  for (const name of await sweepOldRuns()) options.print(`removed ${name}, left by a run that was ended`)
  const prefix = `${namePrefixOf(process.pid)}${++runs}-`
  const folder = mkdtempSync(join(tmpdir(), prefix))
  try {
    const result = await runIn(folder, { prefix, options, plan })
    if (result.violations.length === 0) return result
    const kept = mkdtempSync(`${failedFolder}${options.seed}-`)
    await unmountBelow(folder)
    renameSync(folder, kept)
    const violations = result.violations.map(violation => ({
      ...violation,
      text: violation.text.replaceAll(folder, kept),
    }))
    return { ...result, violations, folder: kept }
  } finally {
    await sweep(prefix)
  }
}

let runs = 0
const breath = { everyMs: 4000, forMs: 500 }

async function runIn(
  folder: string,
  run: {
    readonly prefix: string
    readonly options: ChaosOptions
    readonly plan: (world: ChaosWorld) => AsyncIterable<FaultReport>
  },
): Promise<ChaosResult> {
  const { prefix, options, plan } = run
  const { print, signal } = options
  const random = seededRandom(options.seed)
  const network = await createNetwork(prefix)
  const history = createHistory(join(folder, 'history.jsonl'))
  const files = await prepareFiles(folder)
  const archive = options.archive === null ? null : await createChaosArchive(folder)
  const cluster = createCluster({ ...options, ...files, folder, network, archive, signal })
  const violations: Violation[] = []
  const faults: FaultReport[] = []
  const stopped = new AbortController()
  const accounts = Array.from({ length: options.accounts }, (_, number) => `acc-${number}`)
  async function think(chance: Random): Promise<void> {
    await sleep(chance() * options.thinkMsMax)
    // Nodes compress in pauses, unless there is much more to do than here.
    const restMs = breath.forMs - (history.now() % breath.everyMs)
    if (archive !== null && restMs > 0) await sleep(restMs)
  }
  const calling = { history, nodes: () => cluster.members(), think }
  const clients = createClients({ ...calling, accounts })
  const parcels = createParcels({ ...calling, path: join(folder, 'parcels.jsonl') })
  let reports: Pick<ChaosResult, 'parcels' | 'archive'> = { parcels: null, archive: null }
  let settledMs: number | null = null
  try {
    await cluster.add()
    await Promise.all(Array.from({ length: options.nodes - 1 }, () => cluster.add()))
    await cluster.settled(options.settleMsMax)
    await clients.open(options.settleMsMax)
    print(`${options.nodes} nodes are ready, ${options.clients} clients begin`)
    const load = Array.from({ length: options.clients }, (_, number) =>
      clients.run(number, seededRandom(options.seed * 1000 + number), stopped.signal),
    )
    for (let number = 1; number <= options.packers; number += 1)
      load.push(parcels.run(seededRandom(options.seed * 1000 - number), stopped.signal))
    const founders = cluster.members()
    const nemesis = createNemesis({
      ...options,
      history,
      cluster,
      network,
      archive,
      random,
      onUntold: text => violations.push({ guarantee: 'run', text }),
    })
    try {
      for await (const fault of plan({ nemesis, cluster, history, clients, random })) faults.push(fault)
    } finally {
      stopped.abort()
      await Promise.all(load)
    }
    const peaceAt = history.now()
    print('peace: everything is healed')
    await nemesis.heal()
    const statuses = await settle({ cluster, clients, archive, options, violations })
    settledMs = statuses === null ? null : history.now() - peaceAt
    if (statuses !== null) {
      const { dump, parcels: kept } = await dumpCluster(cluster, { statuses, accounts, archive, founders })
      violations.push(...checkHistory(history.lines, dump), ...checkParcels(parcels.calls, kept))
      const all = [...Map.groupBy(kept[0]?.feed ?? [], ({ id }) => id).values()]
      const removed = all.filter(isRemoved).length
      reports = { ...reports, parcels: { calls: parcels.calls.length, all: all.length, removed } }
      if (archive !== null && options.archive !== null) {
        print('the archive is restored to its restore points')
        const told = {
          lines: history.lines,
          calls: pairCalls(history.lines),
          parcelCalls: Map.groupBy(parcels.calls, ({ id }) => id),
          truth: Map.groupBy(committedEvents(dump), ({ partition }) => partition),
          deleted: new Set(kept[0]?.feed.filter(({ isDeletion }) => isDeletion).map(({ id }) => id)),
        }
        const { violations: wrong, ...restores } = await restorePoints({
          ...options.archive,
          ...files,
          archive,
          folder,
          accounts,
          told,
          signal,
          beganAtMs: history.beganAtMs,
        })
        violations.push(...wrong)
        const left = [...statuses.values()].reduce(
          (sum, status) => sum + (status.archive?.left?.entries ?? 0),
          0,
        )
        reports = { ...reports, archive: { ...restores, mended: archive.mended, left } }
      }
    }
  } catch (error) {
    if (signal.aborted) throw error
    violations.push({ guarantee: 'run', text: explain(error) })
  } finally {
    stopped.abort()
    await cluster.close()
    await history.close()
  }
  for (const { node, code, signal: by, log } of cluster.unexpectedEnds) {
    violations.push({ guarantee: 'run', text: `${node} ended by itself with ${code ?? by}:\n${log}` })
  }
  for (const text of [...clients.mistakes, ...parcels.mistakes]) violations.push({ guarantee: 'run', text })
  if (violations.length > 0) keep(folder, cluster.all())
  if (violations.length > 0 && archive !== null && existsSync(archive.path))
    cpSync(archive.path, join(folder, 'archive'), { recursive: true })
  return { violations, lines: history.lines, faults, settledMs, ...reports, folder: null }
}

async function prepareFiles(
  folder: string,
): Promise<{ readonly config: string; readonly secretFile: string }> {
  const config = join(folder, 'config')
  mkdirSync(config)
  cpSync(join(repository, 'config', 'aggregates'), join(config, 'aggregates'), { recursive: true })
  mkdirSync(join(config, 'queries'))
  cpSync(join(repository, 'config', 'queries', 'balance.ts'), join(config, 'queries', 'balance.ts'))
  cpSync(fileURLToPath(new URL('config', import.meta.url)), config, { recursive: true })
  const secretFile = join(folder, 'swarm.key')
  const executable = join(repository, 'bin', 'glyn-node.js')
  const [file, args] = withoutTapHooks(process.execPath, [executable, 'keygen', secretFile])
  await shell(file, ...args)
  return { config, secretFile }
}

/** Everybody sees a whole cluster, every command has an outcome, what was closed is gone, and the archive has all of that. */
async function settle(world: {
  readonly cluster: Cluster
  readonly clients: Clients
  readonly archive: ChaosArchive | null
  readonly options: ChaosOptions
  readonly violations: Violation[]
}): Promise<ReadonlyMap<ChaosNode, NodeStatus> | null> {
  const { cluster, clients, archive, options, violations } = world
  try {
    await cluster.settled(options.settleMsMax)
    for (const { op, aggregate, commandId } of await clients.resolve(options.settleMsMax)) {
      const text = `${op} ${commandId} of ${aggregate} has no outcome after everything was healed`
      violations.push({ guarantee: 'run', text, aggregate, commandId })
    }
    return await cluster.until('the end of all that is due', options.settleMsMax, async () => {
      const statuses = await cluster.settled(options.settleMsMax)
      for (const [{ client }, { partitions }] of statuses) {
        const ends = (await archive?.increments())?.at(-1)?.ends
        for (const { id, commitIndex } of ends === undefined ? [] : partitions)
          if (id > 0 && (ends?.get(id)?.index ?? 0) < commitIndex)
            throw new Error(`the archive lacks the end of partition ${id}`)
        const filter = { aggregateTypes: [parcelType] }
        const events = await gather(client.subscribe({ from: 'start', until: 'now', filter }))
        for (const [id, own] of Map.groupBy(events, ({ aggregate }) => aggregate.id)) {
          const last = own.at(-1)?.type
          if (last === 'Closed' || (last === 'glyn.Removed' && own.length > 1))
            throw new Error(`${id} has not gone`)
        }
      }
      if (
        archive !== null &&
        ![...statuses.values()].some(status => (status.archive?.left?.entries ?? 0) > 0)
      )
        throw new Error('no member has left anything to the archive')
      const after = await cluster.settled(options.settleMsMax)
      const headsOf = (all: typeof after): string =>
        [...all.values()][0]?.partitions.map(({ commitIndex }) => commitIndex).join() ?? ''
      if (headsOf(after) !== headsOf(statuses)) throw new Error('entries are still being written')
      return after
    })
  } catch (error) {
    violations.push({ guarantee: 'run', text: explain(error) })
    return null
  }
}

async function dumpCluster(
  cluster: Cluster,
  known: {
    readonly statuses: ReadonlyMap<ChaosNode, NodeStatus>
    readonly accounts: readonly string[]
    readonly archive: ChaosArchive | null
    /** They were there before the first call. */
    readonly founders: readonly ChaosNode[]
  },
): Promise<{ readonly dump: ClusterDump; readonly parcels: readonly ParcelsOfNode[] }> {
  const { accounts, archive } = known
  const lives = new Map<ChaosNode, LiveDump>()
  await Promise.all(
    cluster
      .members()
      .map(async node => lives.set(node, await collectLive(node, { accounts, until: cluster.until }))),
  )
  await Promise.all(cluster.members().map(node => node.stop(60_000)))
  const nodes = []
  const parcels: ParcelsOfNode[] = []
  for (const node of cluster.all()) {
    if (!existsSync(join(node.dataDirectory, 'glyn.db'))) continue
    const live = lives.get(node) ?? null
    const disk = await collectDisk(node, { isMember: node.state() !== 'removed', live, archive })
    nodes.push(disk.dump)
    const hasAll = known.statuses
      .get(node)
      ?.partitions.every(({ id, voters }) => id === 0 || voters.includes(node.peerId() ?? ''))
    if (live !== null)
      parcels.push({
        node: node.name,
        ...live.parcels,
        disk: hasAll === true ? disk.parcels : null,
        tally: known.founders.includes(node) ? disk.parcelTally : null,
      })
  }
  const names = new Map(cluster.all().map(node => [node.peerId() ?? '', node.name]))
  const voters = new Map<number, readonly string[]>()
  const committed = new Map<number, number>()
  for (const { partitions } of known.statuses.values()) {
    for (const { id, voters: peers, commitIndex } of partitions) {
      voters.set(
        id,
        peers.map(peer => names.get(peer) ?? peer),
      )
      committed.set(id, Math.max(committed.get(id) ?? 0, commitIndex))
    }
  }
  return { dump: { nodes, voters, committed }, parcels }
}

/** The disks of the nodes are mounts that go away; a failed run keeps what was on them. */
function keep(folder: string, nodes: readonly ChaosNode[]): void {
  for (const { name, dataDirectory } of nodes) {
    if (!existsSync(dataDirectory)) continue
    const filter = (path: string): boolean => !path.endsWith('.sock')
    cpSync(dataDirectory, join(folder, `${name}-data`), { recursive: true, filter })
  }
}

const explain = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error)
  return error.cause === undefined ? error.message : `${error.message}: ${explain(error.cause)}`
}
