// Offers more commands than the nodes can take, in an open loop and without retries, and counts those that succeed in time.
import { mkdirSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { callTimeoutMs, graceMs } from '../src/api/timeouts.ts'
import { createControlClient } from '../src/client/control-client.ts'
import {
  type ChildNode,
  createConfig,
  eventually,
  ledAsWanted,
  settled,
  startChildNode,
  usageOf,
} from './nodes.ts'
import { atMost, inMegabytes, inPercent, inSeconds, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { accountId, type BenchSettings, type CleanUp } from './settings.ts'

const slowAggregate = `export default {
  type: 'slow',
  emptyState: 0,
  snapshotEvery: 100,
  handle() {
    for (const untilMs = performance.now() + 1; performance.now() < untilMs; );
    return { type: 'Counted', data: {} }
  },
  apply: count => count + 1,
}
`

const slow = { label: '`handle` of 1 ms', perRequest: 10, line: { type: 'slow', command: 'Count' } }
const bank = {
  label: 'bank',
  perRequest: 100,
  line: { type: 'bank_account', command: 'DepositMoney', data: { amount: 1 } },
}
type Workload = typeof slow | typeof bank

/** Resolves with the number of commands that succeeded, and of those without an answer. */
type Send = (line?: object) => Promise<{ readonly accepted: number; readonly unanswered: number }>

/** Counts the commands of a workload. The outcome of those that were neither accepted nor refused is unknown. */
type Totals = Record<'sent' | 'accepted' | 'refused', number>

async function startCluster(folder: string, cleanUp: CleanUp, size: number) {
  const config = createConfig(folder)
  writeFileSync(join(config, 'aggregates/slow.mjs'), slowAggregate)
  const token = crypto.randomUUID()
  const tokenFile = join(folder, 'admin.token')
  writeFileSync(tokenFile, token, { mode: 0o600 })
  const options = { config, flags: ['--http', '127.0.0.1:0', '--http-token-file', tokenFile] }
  const first = await startChildNode(folder, 'node-1', cleanUp, options)
  const nodes = [first]
  while (nodes.length < size)
    nodes.push(
      await startChildNode(folder, `node-${nodes.length + 1}`, cleanUp, {
        ...options,
        bootstrap: first.addresses,
      }),
    )
  const control = createControlClient({ socketPath: first.control })
  cleanUp(() => control.close())
  await settled(control, size)
  await ledAsWanted(control)
  return { nodes, control, token }
}

function createSender(
  { nodes, token }: { readonly nodes: readonly ChildNode[]; readonly token: string },
  workload: Workload,
  accounts: number,
  totals: Totals,
): Send {
  const agent = new Agent({ keepAlive: true, timeout: 4000 })
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` }
  let requests = 0
  let commands = 0
  return (line = workload.line) =>
    new Promise(resolve => {
      const counts = { accepted: 0, unanswered: workload.perRequest }
      const url = `${nodes[requests++ % nodes.length]?.http}/v1/commands`
      const signal = AbortSignal.timeout(callTimeoutMs + graceMs)
      let rest = ''
      const onData = (part: string): void => {
        const lines = (rest + part).split('\n')
        rest = lines.pop() ?? ''
        for (const answer of lines.filter(one => one !== '')) {
          counts.unanswered -= 1
          if (answer.includes('"code":"OVERLOADED"')) totals.refused += 1
          if (!answer.includes('"type":"accepted"')) continue
          counts.accepted += 1
          totals.accepted += 1
        }
      }
      const all = Array.from({ length: workload.perRequest }, () => ({
        ...line,
        id: accountId(commands++ % accounts),
      }))
      totals.sent += all.length
      // A failed request leaves its commands unanswered, which is reported.
      const end = (): void => resolve(counts)
      request(url, { method: 'POST', agent, headers, signal }, response => {
        response.setEncoding('utf8').on('data', onData).on('error', end).on('end', end)
      })
        .on('error', end)
        .end(JSON.stringify({ commands: all }))
    })
}

async function measure(
  settings: BenchSettings,
  cleanUp: CleanUp,
  workload: Workload,
  size: number,
): Promise<Row[]> {
  const { windowMs, windows, factors } = settings.overload
  const folder = join(settings.folder, `${workload.line.type}-${size}`)
  mkdirSync(folder)
  const cluster = await startCluster(folder, cleanUp, size)
  const { nodes, control } = cluster
  const totals: Totals = { sent: 0, accepted: 0, refused: 0 }
  const send = createSender(cluster, workload, settings.accounts, totals)
  for (let opened = 0; workload === bank && opened < settings.accounts; opened += bank.perRequest)
    await send({ type: 'bank_account', command: 'OpenAccount' })
  Object.assign(totals, { sent: 0, accepted: 0, refused: 0 })

  async function rateDuring(work: Promise<unknown>): Promise<number> {
    const [before, beganMs] = [totals.accepted, performance.now()]
    await work
    return (1000 * (totals.accepted - before)) / (performance.now() - beganMs)
  }
  async function closedLoop(ms: number): Promise<void> {
    const untilMs = performance.now() + ms
    const client = async (): Promise<void> => {
      while (performance.now() < untilMs) await send()
    }
    await Promise.all(Array.from({ length: 12 }, client))
  }
  await closedLoop(settings.compileMs)
  const capacity = await rateDuring(closedLoop(settings.compileMs))
  if (totals.refused > 0) throw new Error(`${totals.refused} commands of a closed loop were refused`)

  /** Checks that every accepted command took effect, and that no refused one did. */
  async function verify(): Promise<void> {
    const { sent, accepted, refused } = totals
    let stored = 0
    for (let number = 0; number < settings.accounts; number += 1) {
      const { state } = await control.loadAggregate(workload.line.type, accountId(number))
      stored += workload === bank ? (state as { readonly balance: number }).balance : (state as number)
    }
    if (!(stored >= accepted && stored <= sent - refused))
      throw new Error(
        `${stored} of ${sent} commands took effect, but ${accepted} were accepted and ${refused} refused`,
      )
  }

  async function offer(factor: number, count: number) {
    const answers: ReturnType<Send>[] = []
    const beganMs = performance.now()
    const timer = setInterval(() => {
      const due = (factor * capacity * (performance.now() - beganMs)) / 1000
      while (answers.length * workload.perRequest < due) answers.push(send())
    }, 10)
    const shares: number[] = []
    const memory: ReturnType<typeof usageOf>[] = []
    while (shares.length < count) {
      shares.push((await rateDuring(sleep(windowMs))) / capacity)
      memory.push(usageOf(nodes))
    }
    clearInterval(timer)
    const endedMs = performance.now()
    await eventually('normal latency', async () => {
      const sentMs = performance.now()
      const probes = await Promise.all(nodes.map(() => send()))
      const isNormal =
        probes.every(one => one.accepted === workload.perRequest) && performance.now() - sentMs < 250
      return isNormal ? null : 'commands are slow or refused'
    })
    const recoveryMs = performance.now() - endedMs
    const unanswered = (await Promise.all(answers)).reduce((sum, one) => sum + one.unanswered, 0)
    const bytes = (await Promise.all(memory)).map(({ memoryBytes }) => memoryBytes / size)
    return { shares, bytes, recoveryMs, unanswered: unanswered / (answers.length * workload.perRequest) }
  }

  const terms = async (): Promise<number> =>
    (await control.status()).partitions.reduce((sum, { term }) => sum + term, 0)
  const termsBefore = await terms()
  const { shares, bytes, recoveryMs, unanswered } = await offer(2, windows)
  await verify()
  const worst = plain(Math.min(...shares))
  const rows = [
    row('overload', `${workload.label}, ${size === 1 ? 'one node' : 'three nodes'}`, {
      'capacity per second': plain(capacity),
      'worst ten seconds ÷ capacity': { ...worst, required: { min: 0.7 }, goal: { min: 0.9 } },
      'without an answer': atMost(0, inPercent(unanswered)),
      'new terms': atMost(0, plain((await terms()) - termsBefore)),
      'memory per node, halfway': inMegabytes(bytes[Math.floor((bytes.length - 1) / 2)] ?? 0),
      'at the end': inMegabytes(bytes.at(-1) ?? 0),
      'normal again after': atMost(callTimeoutMs / 1000, inSeconds(recoveryMs / 1000)),
    }),
  ]
  if (workload !== slow || size > 1) return rows
  const curve = []
  // The first window is filled by the queue, so the second one counts.
  for (const factor of factors) curve.push([`${factor}×`, plain((await offer(factor, 2)).shares[1] ?? 0)])
  return [...rows, row('overload-curve', 'useful throughput ÷ capacity', Object.fromEntries(curve))]
}

await runPart(async (settings, cleanUp) => {
  const rows: Row[] = []
  for (const workload of [slow, bank])
    for (const size of [1, 3]) {
      const scope = createScope(cleanUp)
      rows.push(...(await measure(settings, scope.cleanUp, workload, size)))
      await scope.end()
    }
  return rows
})
