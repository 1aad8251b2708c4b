// Implements `doctor`, which inspects an installation without changing it, whether or not its node is running.

import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { multiaddr } from '@multiformats/multiaddr'
import { gatherAggregates, type LoadedAggregates } from '../../aggregates/loaded-aggregates.ts'
import { assignSnapshotIds } from '../../aggregates/snapshot-ids.ts'
import type { NodeStatus } from '../../api/node-api.ts'
import { describeNotes } from '../../api/status/describe-problems.ts'
import type { ClusterNode } from '../../cluster/cluster-state.ts'
import { foldController } from '../../cluster/controller/fold-controller.ts'
import { oldDirectoryRefusal, readClusterSettings, readRemoval } from '../../cluster/node-settings.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { hasCode, isGlynError } from '../../core/errors.ts'
import { controllerPartition } from '../../core/partitions/partition-of.ts'
import { counted } from '../../core/text/counted.ts'
import { halfRestoredRemedy, isHalfRestored } from '../../platform/restoring.ts'
import { packageVersion } from '../../platform/version.ts'
import { openStoreReader, type StoreReader } from '../../store/sqlite/reader/open-store-reader.ts'
import { checkApplication } from './doctor-application.ts'
import {
  type DoctorCheck,
  type DoctorOptions,
  notOk,
  ok,
  replaceDamagedNode,
  skipped,
  textOf,
} from './doctor-check.ts'
import { checkConfiguredDatabase, checkReportedDatabase } from './doctor-database.ts'
import { checkConfig, checkDisk, checkNodeVersion, checkPermissions } from './doctor-files.ts'
import {
  checkChains,
  checkClock,
  checkCoverage,
  checkGrouping,
  checkReplay,
  type EndIndexes,
} from './doctor-history.ts'
import { checkRoutes } from './doctor-routes.ts'
import { checkThreads } from './doctor-threads.ts'
import { checkProvider } from './doctor-users.ts'
import { checkWeb } from './doctor-web.ts'

export type { DoctorCheck, DoctorOptions, DoctorProgress } from './doctor-check.ts'

/**
 * Runs all checks. `running` is the status of this directory's node, the error from requesting it, or undefined if no
 * node is running.
 */
export async function examine(
  options: DoctorOptions,
  running: NodeStatus | Error | undefined,
): Promise<readonly DoctorCheck[]> {
  const loaded = await gatherAggregates({ configDirectory: options.configDirectory, aggregates: [] })
  return [
    checkNodeVersion(),
    ...checkPermissions(options),
    ...(await checkConfig(options, loaded)),
    ...(await checkRoutes(options)),
    ...(await checkWeb(options, running !== undefined)),
    ...(await checkThreads(options, running instanceof Error ? undefined : running)),
    ...(await checkProvider(options)),
    checkDisk(options),
    ...(await checkDatabase(options, running)),
    ...(await checkStore(options, { loaded, running })),
    ...checkRunningNode(options, running),
  ]
}

async function checkDatabase(
  { database }: DoctorOptions,
  running: NodeStatus | Error | undefined,
): Promise<DoctorCheck[]> {
  if (running !== undefined && !(running instanceof Error))
    return running.database === undefined ? [] : [checkReportedDatabase(running.database)]
  return database === undefined ? [] : [await checkConfiguredDatabase(database)]
}

async function checkStore(
  options: DoctorOptions,
  input: { readonly loaded: LoadedAggregates; readonly running: NodeStatus | Error | undefined },
): Promise<DoctorCheck[]> {
  if (isHalfRestored(options.dataDirectory)) {
    const remedy = `wait for a running restore, or ${halfRestoredRemedy}`
    return [notOk('history', `${options.dataDirectory} has an unfinished restore`, { remedy })]
  }
  const path = join(options.dataDirectory, 'glyn.db')
  if (!existsSync(path))
    return [skipped('history', `${path} does not exist yet`, 'glyn-node start creates it')]
  let store: StoreReader
  try {
    store = openStoreReader(path)
  } catch (error) {
    if (!isGlynError(error)) throw error
    const remedy = hasCode(error, 'STORE_FORMAT')
      ? 'start the node to migrate an older format; for a newer format, install a newer glyn-node'
      : replaceDamagedNode
    return [notOk('history', error.message, { remedy })]
  }
  try {
    await assignSnapshotIds(input.loaded, store)
    const bindings = input.loaded.bindings
    const checks = [
      ...checkCoverage(store, { bindings, options }),
      ...checkGrouping(store, bindings),
      checkClock(store, Date.now()),
      ...(await checkCluster(store, input.running)),
    ]
    if (!options.deep)
      return [...checks, skipped('replay and hash chains', 'they take a while', 'glyn-node doctor --deep')]
    const ends = endsOf(store, input.running !== undefined)
    const replayed = await checkReplay(store, { bindings, options, ends })
    const chains = await checkChains(store, { options, ends })
    // Application code would be blamed for the damage of a database.
    const isDamaged = chains.some(({ state }) => state === 'failed')
    return [...checks, ...replayed, ...(isDamaged ? [] : await checkApplication(options)), ...chains]
  } catch (error) {
    // Any read of a corrupt database can throw.
    if (!hasCode(error, 'STORE_CORRUPT', 'EVENT_STORE_ERROR')) throw error
    return [
      notOk('history', error.message, {
        remedy: replaceDamagedNode,
      }),
    ]
  } finally {
    store.close()
  }
}

/**
 * A running node may still truncate uncommitted entries, so the checks stop at its commit index. For a stopped node
 * they cover the whole log.
 */
const endsOf = (store: StoreReader, isRunning: boolean): EndIndexes =>
  new Map(
    store
      .recover()
      .map(({ partition, hardState, lastIndex }) => [partition, isRunning ? hardState.commit : lastIndex]),
  )

async function checkCluster(
  store: StoreReader,
  running: NodeStatus | Error | undefined,
): Promise<DoctorCheck[]> {
  const removedFrom = readRemoval(store)
  if (removedFrom !== undefined)
    return [
      notOk('cluster', `this node was permanently removed from cluster ${removedFrom}`, {
        remedy: 'start it with an empty data directory, and it joins as a new node',
      }),
    ]
  const settings = readClusterSettings(store)
  if (settings === undefined) return [skipped('cluster', 'this node has not joined a cluster yet')]
  const { clusterId, topic, scope, partitions, replicas } = settings
  if (settings.store === 'shared')
    return [
      notOk('cluster', 'no node starts in this data directory', {
        remedy: oldDirectoryRefusal('this node', settings).message,
      }),
    ]
  const isCache = settings.engine === 'database'
  const copies = isCache ? 'log in a database' : `up to ${counted(replicas, 'replica')}`
  const cluster = ok(
    'cluster',
    `${clusterId}, topic ${topic}, scope ${scope}, ${counted(partitions, 'partition')}, ${copies}`,
  )
  if (running !== undefined && !(running instanceof Error)) return [cluster, membersOfStatus(running)]
  // The members that a cache lists may all have been replaced since.
  if (isCache) return [cluster, skipped('members', 'the node learns them from the database when it starts')]
  return [cluster, await dialMembers(store, store.settings().get('peer-id'))]
}

function checkRunningNode(options: DoctorOptions, running: NodeStatus | Error | undefined): DoctorCheck[] {
  if (running === undefined)
    return [
      ok('node', 'it is not running'),
      ...(options.deep
        ? []
        : [skipped('quarantine', 'this check needs a running node or a replay', 'glyn-node doctor --deep')]),
    ]
  if (running instanceof Error)
    return [
      notOk('node', `its status cannot be read: ${textOf(running)}`, {
        remedy: 'check its log, where a starting node reports its progress',
      }),
    ]
  const { node, problems, quarantined } = running
  const checks = [
    node.state === 'ready'
      ? ok('node', `${node.name}, ready, version ${node.version}`)
      : notOk('node', `${node.name} is ${node.state}`, { remedy: 'check its log' }),
  ]
  if (node.version !== packageVersion)
    checks.push(
      notOk('version', `the node runs version ${node.version}, but version ${packageVersion} is installed`, {
        state: 'warning',
        remedy: 'restart the node to run the installed version',
      }),
    )
  const { count, first } = quarantined
  if (count === 0) checks.push(ok('quarantine', 'no aggregate is quarantined'))
  else
    checks.push(
      notOk(
        'quarantine',
        `${counted(count, 'aggregate')}: ${first.map(({ aggregate, sequence, reason }) => `${aggregateName(aggregate)}, event ${sequence}: ${reason}`).join('; ')}`,
        {
          remedy: 'fix the aggregate file or deploy the newer one, and restart the node',
          details: quarantined,
        },
      ),
    )
  for (const { text, needsAction } of describeNotes(running))
    if (needsAction)
      checks.push(notOk('notes', text, { state: 'warning', remedy: 'follow the advice in this note' }))
  checks.push(
    problems.length === 0
      ? ok('problems', 'the node reports none')
      : notOk('problems', `the node reports ${problems.length}; the first: ${problems[0]}`, {
          remedy: 'glyn-node status shows all of them',
          details: { problems },
        }),
  )
  return checks
}

// The reachability of other members comes from the status of a running node. If the node is stopped, `doctor` dials
// them.

const dialMsMax = 2000

function membersOfStatus({ members, node, database }: NodeStatus): DoctorCheck {
  const others = members.filter(({ peerId, state }) => peerId !== node.peerId && state !== 'removed')
  const unreachable = others.filter(({ reachable }) => !reachable)
  if (others.length === 0) return ok('members', 'this node is the only one')
  if (unreachable.length === 0) return ok('members', `all ${others.length} others are connected`)
  return notOk(
    'members',
    `not reachable: ${unreachable.map(({ name, peerId }) => `${name} (${peerId})`).join(', ')}`,
    {
      remedy: `start them, or check the network. ${database === undefined ? 'If a node is permanently lost, run glyn-node members remove <peer id>' : 'A node is removed a minute after its last heartbeat'}`,
      details: { unreachable: unreachable.map(({ peerId }) => peerId) },
    },
  )
}

/**
 * Dials the members that this node knew when it stopped. It only opens a connection and does not verify the peer's
 * identity.
 */
async function dialMembers(store: StoreReader, self: string | undefined): Promise<DoctorCheck> {
  const lastIndex = store.recover().find(({ partition }) => partition === controllerPartition)?.lastIndex ?? 0
  const { state } = foldController(store.log(controllerPartition), lastIndex)
  // A query node needs no reachable address.
  const others = [...state.nodes.values()].filter(
    node => node.peerId !== self && node.state !== 'removed' && node.role === 'full',
  )
  if (others.length === 0) return skipped('members', 'this node knows of no others that it has to dial')
  const answers = await Promise.all(others.map(reach))
  const unreachable = answers.filter(({ error }) => error !== null)
  if (unreachable.length === 0) return ok('members', `all ${others.length} others accept connections`)
  if (state.nodes.get(self ?? '')?.role === 'query' && unreachable.length < others.length)
    return ok(
      'members',
      `${others.length - unreachable.length} of ${others.length} accept connections, and a query node needs only one`,
    )
  return notOk(
    'members',
    `no connection to ${unreachable.map(({ node, error }) => `${node.name} (${error})`).join(', ')}`,
    {
      state: 'warning',
      remedy: 'start them, or check the network',
      details: { unreachable: unreachable.map(({ node }) => node.peerId) },
    },
  )
}

async function reach(
  node: ClusterNode,
): Promise<{ readonly node: ClusterNode; readonly error: string | null }> {
  let error: string | null = 'it has no address'
  for (const address of node.addresses) {
    error = await dial(address)
    if (error === null) break
  }
  return { node, error }
}

/** Returns null if the connection was accepted, and otherwise the reason for the failure. */
function dial(address: string): Promise<string | null> {
  const parts = new Map<string, string>()
  try {
    for (const { name, value } of multiaddr(address).getComponents())
      if (value !== undefined) parts.set(name, value)
  } catch (error) {
    return Promise.resolve(textOf(error))
  }
  const host = ['ip4', 'ip6', 'dns4', 'dns6', 'dns']
    .map(name => parts.get(name))
    .find(value => value !== undefined)
  const port = Number(parts.get('tcp'))
  if (host === undefined || !Number.isInteger(port)) return Promise.resolve(`${address} is not a TCP address`)
  return new Promise(resolve => {
    const socket = connect({ host, port })
    const end = (error: string | null): void => {
      socket.destroy()
      resolve(error)
    }
    socket.setTimeout(dialMsMax, () => end(`${host}:${port} does not answer`))
    socket.once('connect', () => end(null))
    socket.once('error', error => end(error.message))
  })
}
