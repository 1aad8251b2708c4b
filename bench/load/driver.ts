// The workload that every system gets: deposits to bank accounts in a closed loop, and a check that all were stored.
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Measurement, measure } from '../measure.ts'
import {
  inFlightColumn,
  inMicros,
  inMs,
  median,
  plain,
  type Row,
  row,
  type TableName,
} from '../report/figures.ts'
import type { BenchSettings } from '../settings.ts'

/** A system under test. */
export interface Bank {
  open(id: string): Promise<unknown>
  /** Deposits 1, and resolves when the system has acknowledged that. */
  deposit(id: string): Promise<unknown>
  /** Reads the account's balance back from what the system has stored. */
  storedBalance(id: string): Promise<number>
  /** Waits until the read model has processed all deposits, and resolves with the total balance of each copy of it. */
  readModelTotals?(): Promise<readonly number[]>
  /** The OS processes of the system's nodes. */
  readonly pids?: readonly (number | undefined)[]
}

export interface Sample extends Measurement {
  /** The CPU time of this process per request. */
  readonly generatorMicros: number
  /** The mean CPU time of a node per request, with its read model. It is NaN without `pids`, and outside Linux. */
  readonly nodeMicros: number
}

export interface Driver {
  /** Opens new accounts. */
  openAccounts(count?: number): Promise<readonly string[]>
  /** Deposits 1, and counts it for `verify` once it is acknowledged. */
  deposit(id: string): Promise<void>
  /** Deposits once in each account. */
  depositInAll(ids: readonly string[]): Promise<void>
  /** Runs the workload until the code of the system is compiled. */
  warmUp(durationMs?: number): Promise<void>
  /** Waits until the read model no longer counts as being read because of the driver's last question. */
  untilUnread(): Promise<void>
  /** The rate includes the time that the read model needs to catch up. */
  sample(ids: readonly string[], inFlight: number, durationMs?: number): Promise<Sample>
  /** Returns the median sample of each load. The loads take turns, and each turn has new accounts. */
  measure(options?: { readonly loads?: readonly number[]; readonly accounts?: number }): Promise<Sample[]>
  /** Throws unless every account and every read model has exactly the acknowledged deposits. */
  verify(): Promise<void>
}

type Workload = Pick<
  BenchSettings,
  'accounts' | 'compileMs' | 'durationMs' | 'unreadAfterMs' | 'samples' | 'inFlight'
>

const setUpInFlight = 32

async function forEach(ids: Iterable<string>, work: (id: string) => Promise<unknown>): Promise<void> {
  const remaining = [...ids].values()
  const worker = async (): Promise<void> => {
    for (const id of remaining) await work(id)
  }
  await Promise.all(Array.from({ length: setUpInFlight }, worker))
}

/** The mean user and system time of the processes. The kernel reports it in steps of 10 ms. */
export function meanCpuMicros(pids: Bank['pids']): number {
  if (pids === undefined || process.platform !== 'linux') return Number.NaN
  let steps = 0
  for (const pid of pids) {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? []
    steps += Number(fields[11]) + Number(fields[12])
  }
  return (10_000 * steps) / pids.length
}

export function createDriver(bank: Bank, workload: Workload): Driver {
  const acknowledged = new Map<string, number>()
  let unreadAtMs = 0

  async function catchUp(): Promise<void> {
    const totals = (await bank.readModelTotals?.()) ?? []
    if (totals.length > 0) unreadAtMs = performance.now() + workload.unreadAfterMs
  }

  async function untilUnread(): Promise<void> {
    while (performance.now() < unreadAtMs) await sleep(unreadAtMs - performance.now())
  }

  async function openAccounts(count = workload.accounts): Promise<readonly string[]> {
    const ids = Array.from({ length: count }, (_, number) => `acc-${acknowledged.size + number}`)
    for (const id of ids) acknowledged.set(id, 0)
    await forEach(ids, id => bank.open(id))
    await catchUp()
    return ids
  }

  async function deposit(id: string): Promise<void> {
    await bank.deposit(id)
    acknowledged.set(id, (acknowledged.get(id) ?? 0) + 1)
  }

  async function sample(ids: readonly string[], inFlight: number, durationMs = workload.durationMs) {
    // An account has one deposit in flight at a time, so that optimistic concurrency never fails. Only a load above
    // the number of accounts shares them.
    const free = Array.from({ length: Math.ceil(inFlight / ids.length) }, () => ids).flat()
    const send = async (): Promise<void> => {
      const id = free.shift()
      if (id === undefined) throw new Error('no account is free')
      await deposit(id)
      free.push(id)
    }
    const nodeMicrosBefore = meanCpuMicros(bank.pids)
    const cpuBefore = process.cpuUsage()
    const found = await measure({ inFlight, warmUpMs: 0, durationMs, send })
    const { user, system } = process.cpuUsage(cpuBefore)
    const endedMs = performance.now()
    await catchUp()
    const seconds = found.seconds + (performance.now() - endedMs) / 1000
    return {
      ...found,
      seconds,
      perSecond: found.count / seconds,
      generatorMicros: (user + system) / found.count,
      nodeMicros: (meanCpuMicros(bank.pids) - nodeMicrosBefore) / found.count,
    }
  }

  return {
    openAccounts,
    untilUnread,
    sample,
    deposit,
    depositInAll: ids => forEach(ids, deposit),
    async warmUp(durationMs = workload.compileMs) {
      const ids = await openAccounts()
      await sample(ids, Math.max(...workload.inFlight), durationMs * 0.8)
      // Single commands take other paths through the code.
      await sample(ids, 1, durationMs * 0.2)
    },
    async measure({ loads = workload.inFlight, accounts = workload.accounts } = {}) {
      const samples: Sample[] = []
      for (let turn = 0; turn < workload.samples; turn += 1) {
        // Some systems read an account's whole history for each command, so histories must stay short.
        const ids = await openAccounts(accounts)
        for (const inFlight of loads) {
          await untilUnread()
          samples.push(await sample(ids, inFlight))
        }
      }
      return [...Map.groupBy(samples, ({ inFlight }) => inFlight).values()].map(same =>
        median(same, ({ perSecond }) => perSecond),
      )
    },
    async verify() {
      await forEach(acknowledged.keys(), async id => {
        const [stored, expected] = [await bank.storedBalance(id), acknowledged.get(id)]
        if (stored !== expected)
          throw new Error(`${id}: ${expected} deposits were acknowledged, but ${stored} are stored`)
      })
      const expected = [...acknowledged.values()].reduce((sum, count) => sum + count, 0)
      for (const total of (await bank.readModelTotals?.()) ?? []) {
        if (total !== expected)
          throw new Error(`${expected} deposits were acknowledged, but a read model has ${total}`)
      }
    },
  }
}

/**
 * Warms up systems that will take turns. If they warm up one after the other, the first measures up to a quarter slower
 * than the last, even when both run the same code.
 */
export async function warmUpTogether(drivers: readonly Driver[], msEach: number): Promise<void> {
  await Promise.all(drivers.map(driver => driver.warmUp(msEach * drivers.length)))
}

/** Warms the system up, measures it at every load, and verifies what it has stored. */
export async function measureBank(bank: Bank, workload: Workload): Promise<Sample[]> {
  const driver = createDriver(bank, workload)
  await driver.warmUp()
  const samples = await driver.measure()
  await driver.verify()
  return samples
}

export const rateRow = (table: TableName, label: string, samples: readonly Measurement[]): Row =>
  row(
    table,
    label,
    Object.fromEntries(samples.map(one => [inFlightColumn(one.inFlight), plain(one.perSecond)])),
  )

/** Sets the rate of one aggregate beside that of many, at the same load. */
export function hotAggregateRows(cluster: string, hot: readonly Sample[], spread: readonly Sample[]): Row[] {
  const baseline = spread.filter(({ inFlight }) => hot.some(one => one.inFlight === inFlight))
  return [
    rateRow('hot-aggregate', `one aggregate on ${cluster}`, hot),
    rateRow('hot-aggregate', `many aggregates on ${cluster}`, baseline),
  ]
}

/** The rows of a system in the comparison. */
export function comparisonRows(label: string, samples: readonly Sample[]): Row[] {
  return [
    rateRow('throughput', label, samples),
    ...samples.flatMap(({ inFlight, p50Ms, p99Ms, generatorMicros, nodeMicros }) => {
      const column = inFlightColumn(inFlight)
      return [
        row('latency', label, { [`p50, ${column}`]: inMs(p50Ms), [`p99, ${column}`]: inMs(p99Ms) }),
        row('generator', label, { [column]: inMicros(generatorMicros) }),
        ...(Number.isNaN(nodeMicros) ? [] : [row('cpu-time', label, { [column]: inMicros(nodeMicros) })]),
      ]
    }),
  ]
}
