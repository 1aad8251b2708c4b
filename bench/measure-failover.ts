// Measures failover on three nodes. One node is killed, frozen or stopped, while an account in each partition that it
// leads receives one deposit after the other. A sample is the longest pause between two acknowledgements of one account.
import { postgresLog } from '../src/log-engine/postgres/postgres-log.ts'
import { parseStoreUrl } from '../src/platform/open-store.ts'
import { libraryBank } from './load/glyn-bank.ts'
import { percentile } from './measure.ts'
import {
  accepted,
  type ChildNode,
  ledAsWanted,
  openAccounts,
  partitionOfAccount,
  settled,
  startChildNode,
  startLibraryNode,
} from './nodes.ts'
import { atMost, inMs, plain, type Row, row, type TableName } from './report/figures.ts'
import { accountId, type BenchSettings, type CleanUp } from './settings.ts'

export interface Departure {
  /** Null measures a leader that stays. */
  readonly signal: 'SIGKILL' | 'SIGSTOP' | 'SIGTERM' | null
  readonly label: string
  readonly goalMs: number | null
}

/** Deposits run for this long before the signal. */
const leadInMs = 300
/** They continue for this long after a partition has recovered, so that a second change of leader counts too. */
const leadOutMs = 500

/** With `store`, a URL for `--store`, the nodes keep their log in that database. */
export async function measureFailover(
  settings: BenchSettings,
  cleanUp: CleanUp,
  {
    table,
    departures,
    store,
  }: { readonly table: TableName; readonly departures: readonly Departure[]; readonly store?: string },
): Promise<Row[]> {
  const { folder, accounts, failovers: rounds } = settings
  const flags = store === undefined ? [] : ['--store', store]
  const first = await startChildNode(folder, 'a', cleanUp, { flags })
  const children = [first]
  for (const name of ['b', 'c']) {
    children.push(await startChildNode(folder, name, cleanUp, { bootstrap: first.addresses, flags }))
  }
  // This node holds no replicas. It only forwards the commands to the cluster of three.
  const client = await startLibraryNode(folder, cleanUp, {
    role: 'query',
    bootstrap: first.addresses,
    ...(store !== undefined && { store: postgresLog(parseStoreUrl(store)) }),
  })
  /** Waits until all nodes are connected, and every partition has its preferred leader. */
  async function allSettled(): Promise<void> {
    for (const child of children) await settled(child, 3)
    await settled(client, 3)
    await ledAsWanted(client)
  }
  await allSettled()
  await openAccounts(client, accounts)

  /** Returns one account in each partition that this node leads. */
  async function accountsLedBy(victim: ChildNode): Promise<string[]> {
    const { partitions } = await first.status()
    const led = new Set(partitions.filter(({ leader }) => leader === victim.peerId).map(({ id }) => id))
    const found: string[] = []
    for (let number = 0; number < accounts; number += 1) {
      if (led.delete(partitionOfAccount(accountId(number)))) found.push(accountId(number))
    }
    if (found.length === 0) throw new Error(`node ${victim.peerId} leads no partition of an account`)
    return found
  }

  /** Resolves with the longest time without an accepted deposit to this account. */
  async function longestStall(id: string, gone: Promise<number>): Promise<number> {
    let goneAt = Number.POSITIVE_INFINITY
    void gone.then(at => {
      goneAt = at
    })
    let last = performance.now()
    let longest = 0
    let resumedAt = Number.POSITIVE_INFINITY
    while (last < resumedAt + leadOutMs) {
      const sentAt = performance.now()
      await accepted(client, id, 'DepositMoney', { amount: 1 })
      acknowledged.set(id, (acknowledged.get(id) ?? 0) + 1)
      const now = performance.now()
      if (now > goneAt) longest = Math.max(longest, now - last)
      if (sentAt > goneAt) resumedAt = Math.min(resumedAt, now)
      last = now
    }
    return longest
  }

  const acknowledged = new Map<string, number>()

  async function measureDeparture({ signal, label, goalMs }: Departure): Promise<Row> {
    const stalls: number[] = []
    for (let round = 0; round < rounds; round += 1) {
      await allSettled()
      const victim = children[round % children.length]
      if (victim === undefined) throw new Error('there is no node to signal')
      const gone = Promise.withResolvers<number>()
      const watched = (await accountsLedBy(victim)).map(id => longestStall(id, gone.promise))
      await new Promise(resolve => setTimeout(resolve, leadInMs))
      gone.resolve(performance.now())
      if (signal !== null) await victim.signal(signal)
      for (const stall of await Promise.all(watched)) stalls.push(stall)
      if (signal === 'SIGSTOP') await victim.signal('SIGCONT')
      else if (signal !== null) await victim.restart()
    }
    const sorted = stalls.toSorted((a, b) => a - b)
    const longest = inMs(percentile(sorted, 1))
    return row(table, label, {
      median: inMs(percentile(sorted, 0.5)),
      longest: goalMs === null ? longest : atMost(goalMs, longest),
      samples: plain(sorted.length),
    })
  }

  const rows: Row[] = []
  for (const departure of departures) rows.push(await measureDeparture(departure))
  for (const [id, count] of acknowledged) {
    const stored = await libraryBank(client).storedBalance(id)
    if (stored !== count)
      throw new Error(`${id}: ${count} deposits were acknowledged, but ${stored} are stored`)
  }
  return rows
}
