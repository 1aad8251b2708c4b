// Measures a public page: 5,000 visitors watch one answer through the public listener, while it changes ten times a second.
// Each visitor has its own connection and its own loopback address, which needs Linux. The node has its default limits.
import { once } from 'node:events'
import { cpSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { summarize } from './measure.ts'
import { accepted, clientOf, createConfig, openAccounts, processOf, startChildNode } from './nodes.ts'
import { atMost, formatCount, inKilobytes, inMs, inPercent, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId } from './settings.ts'

const visitors = 5000
const groupVisitors = 250
const changeIntervalMs = 100
const lastAnswerMsMax = 30_000

const id = accountId(0)
const path = `/v1/watch/balance/get?parameters=${encodeURIComponent(JSON.stringify({ id }))}`
const rules = `import { defineUsers } from 'glyn-node'
export default defineUsers({ public: allow => [allow.query('balance', 'get', { id: '${id}' })] })`

await runPart(async ({ folder, compileMs, warmUpMs, durationMs }, cleanUp) => {
  const [config, balance] = [createConfig(folder), 'queries/balance.ts']
  cpSync(new URL(`../config/${balance}`, import.meta.url), join(config, balance))
  writeFileSync(join(config, 'users.ts'), rules)
  const node = await startChildNode(folder, 'a', cleanUp, { flags: ['--users', '--web', '127.0.0.1:0'] })
  const client = clientOf(node, cleanUp)
  await openAccounts(client, 1)
  await client.query('balance', 'get', { id }, { after: 'now' })

  /** When each deposit was sent. Deposit 0 makes the balance 1. */
  const sentMs: number[] = []
  /** The balance that each visitor has seen. */
  const seen: number[] = []
  let measuredFrom = Number.POSITIVE_INFINITY
  const delays: number[] = []
  let updates = 0

  /** An answer may skip changes. Each of them counts as delayed until the first answer that includes it. */
  function onAnswer(visitor: number, amount: number): void {
    const nowMs = performance.now()
    for (let change = Math.max(seen[visitor] ?? 0, measuredFrom); change < amount; change += 1)
      delays.push(nowMs - (sentMs[change] ?? Number.NaN))
    if (amount > measuredFrom) updates += 1
    seen[visitor] = amount
  }

  /** A bare socket keeps the cost of the load generator low. Resolves when the watch is open. */
  async function visit(visitor: number): Promise<void> {
    const localAddress = `127.1.${Math.floor(visitor / 250)}.${(visitor % 250) + 1}`
    const socket = connect({ host: '127.0.0.1', port: Number(new URL(node.web ?? '').port), localAddress })
    cleanUp(() => void socket.destroy())
    let rest = ''
    socket.setEncoding('latin1').on('data', (chunk: string) => {
      const text = rest + chunk
      const end = text.lastIndexOf('\n') + 1
      rest = text.slice(end)
      for (const [, amount] of text.slice(0, end).matchAll(/"amount":(\d+)/g))
        onAnswer(visitor, Number(amount))
    })
    socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`)
    const [head] = (await once(socket, 'data', { signal: AbortSignal.timeout(lastAnswerMsMax) })) as [string]
    if (!head.startsWith('HTTP/1.1 200')) throw new Error(`visitor ${visitor} was refused: ${head}`)
  }

  /** An open loop: a slow command does not delay the next one. */
  async function deposit(forMs: number): Promise<void> {
    const startedMs = performance.now()
    const commands: Promise<unknown>[] = []
    for (let dueMs = 0; dueMs < forMs; dueMs += changeIntervalMs) {
      await sleep(Math.max(0, startedMs + dueMs - performance.now()))
      sentMs.push(performance.now())
      commands.push(accepted(client, id, 'DepositMoney', { amount: 1 }))
    }
    await Promise.all(commands)
  }

  await deposit(compileMs)
  const alone = await processOf(node.control)
  for (let first = 0; first < visitors; first += groupVisitors)
    await Promise.all(Array.from({ length: groupVisitors }, (_, index) => visit(first + index)))
  await deposit(3 * warmUpMs)
  const before = await processOf(node.control)
  const startedMs = performance.now()
  measuredFrom = sentMs.length
  await deposit(4 * durationMs)
  const after = await processOf(node.control)
  const tookMs = performance.now() - startedMs
  const countCurrent = (): number => seen.filter(amount => amount === sentMs.length).length
  for (const endMs = performance.now() + lastAnswerMsMax; countCurrent() < visitors; await sleep(100))
    if (performance.now() > endMs) throw new Error(`only ${countCurrent()} visitors received the last change`)

  const delay = summarize(0, delays, tookMs)
  return [
    row('visitors', formatCount(visitors), {
      'memory per visitor': atMost(50, inKilobytes((after.memoryBytes - alone.memoryBytes) / visitors)),
      'share of a core': inPercent((after.cpuSeconds - before.cpuSeconds) / (tookMs / 1000)),
      'updates per visitor and second': plain(updates / visitors / (tookMs / 1000)),
      'from command to update, p50': inMs(delay.p50Ms),
      'from command to update, p99': atMost(1000, inMs(delay.p99Ms)),
    }),
  ]
})
