// One node joins another that has a long history and no read models: without commands, and with 50 per second.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { chmodSync, cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import { openSqliteStore } from '../src/store/sqlite/sqlite-store.ts'
import { writtenBytes } from './aged/shop-node.ts'
import { appendEvents, type FilledEvent } from './fill-store.ts'
import { percentile } from './measure.ts'
import { measureCommand } from './measure-command.ts'
import { accepted, clientOf, eventually, openAccounts, partitions, settled, startChildNode } from './nodes.ts'
import { atMost, formatCount, inMegabytes, inMs, inSeconds, plain, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { accountId } from './settings.ts'

const commandEveryMs = 20
const busyAccounts = 64
const eventsPerAccount = 5
const joinMsMax = 1_800_000

function* deposits(events: number): Generator<FilledEvent> {
  for (let count = 0; count < events; count += eventsPerAccount) {
    const aggregate = { type: 'bank_account', id: randomUUID() }
    for (let sequence = 1; sequence <= eventsPerAccount; sequence += 1) {
      const event = { type: 'CustomerDepositedCash', version: 1, data: `{"amount":1,"balance":${sequence}}` }
      yield { aggregate, partition: partitionOf(aggregate, partitions), sequence, event }
    }
  }
}

await runPart(async ({ folder, joinEvents: events, compileMs, otherPackage }, cleanUp) => {
  const other = otherPackage === null ? undefined : join(otherPackage, 'bin/glyn-node.js')

  /** Each release has its own history. In that of an older one, a new node would also check all stored events. */
  async function createHistory(name: string, executable?: string): Promise<void> {
    const first = await startChildNode(folder, name, cleanUp, { executable })
    await settled(first, 1)
    await openAccounts(clientOf(first, cleanUp), busyAccounts)
    await first.signal('SIGTERM')
    const store = await openSqliteStore({ path: join(folder, name, 'glyn.db') })
    await appendEvents(store, deposits(events))
    await store.close()
  }

  /** The time ends when the new node is ready. It must then have all events. */
  async function measureJoin(hasCommands: boolean, executable?: string) {
    const scope = createScope(cleanUp)
    cpSync(join(folder, executable === undefined ? 'history' : 'other-history'), join(folder, 'source'), {
      recursive: true,
    })
    chmodSync(join(folder, 'source'), 0o700)
    scope.cleanUp(() => {
      for (const name of ['source', 'joiner']) rmSync(join(folder, name), { recursive: true })
    })
    const source = await startChildNode(folder, 'source', scope.cleanUp, { executable })
    await settled(source, 1)
    const client = clientOf(source, scope.cleanUp)
    const sent: Promise<number>[] = []
    async function deposit(): Promise<number> {
      const sentAt = performance.now()
      await accepted(client, accountId(sent.length % busyAccounts), 'DepositMoney', { amount: 1 })
      return performance.now() - sentAt
    }
    const load = hasCommands ? setInterval(() => sent.push(deposit()), commandEveryMs) : undefined
    scope.cleanUp(() => clearInterval(load))
    await sleep(compileMs)
    // The first commands after a start are slow, and must not count.
    await Promise.all(sent)
    const [sentBefore, startedAt] = [sent.length, performance.now()]
    const joiner = await startChildNode(folder, 'joiner', scope.cleanUp, {
      executable,
      bootstrap: source.addresses,
    })
    const own = clientOf(joiner, scope.cleanUp)
    const whyUnready = () =>
      own.call({ method: 'GET', path: '/readyz', timeoutMs: 60_000 }).then(() => null, String)
    await eventually('the new node to be ready', whyUnready, joinMsMax)
    const seconds = (performance.now() - startedAt) / 1000
    const bytes = writtenBytes(joiner.pid())
    clearInterval(load)
    const latencies = (await Promise.all(sent)).slice(sentBefore).sort((a, b) => a - b)
    assert.ok((await own.systemStats()).store.events >= events, 'the new node lacks events')
    const loading = Array.from({ length: busyAccounts }, (_, n) =>
      own.loadAggregate('bank_account', accountId(n)),
    )
    const stored = (await Promise.all(loading)).reduce((sum, { sequence }) => sum + sequence - 1, 0)
    assert.equal(stored, sent.length)
    await scope.end()
    return { seconds, bytes, p99Ms: percentile(latencies, 0.99) }
  }

  await createHistory('history')
  if (other !== undefined) await createHistory('other-history', other)
  const idle = await measureJoin(false)
  const busy = await measureJoin(true)
  const before = other === undefined ? undefined : await measureJoin(true, other)

  const source = await startChildNode(folder, 'history', cleanUp)
  await settled(source, 1)
  await measureCommand('backup', join(folder, 'bank.backup'), '--data-dir', join(folder, 'history'))
  await source.signal('SIGTERM')
  const restore = await measureCommand(
    'restore',
    join(folder, 'bank.backup'),
    '--data-dir',
    join(folder, 'restored'),
  )

  const joinRow = (label: string, { seconds, bytes, p99Ms }: typeof idle) =>
    row('busy-join', `${label}, ${formatCount(events)} events`, {
      time: inSeconds(seconds),
      written: inMegabytes(bytes),
      ...(!Number.isNaN(p99Ms) && { 'p99 of commands': inMs(p99Ms) }),
    })
  const ratio = (label: string, value: number, goal: number, max: number) =>
    row('ratios', label, { value: { ...atMost(goal, plain(value)), required: { max } } })
  return [
    joinRow('a join without commands', idle),
    joinRow('a join with 50 commands per second', busy),
    row('busy-join', `a restore, ${formatCount(events)} events`, { time: inSeconds(restore.seconds) }),
    ratio('a join with 50 commands per second ÷ without commands', busy.seconds / idle.seconds, 1.2, 2.5),
    ratio('a join without commands ÷ a restore', idle.seconds / restore.seconds, 1.5, 3),
    ...(before === undefined
      ? []
      : [
          joinRow('the other checkout with 50 commands per second', before),
          ratio('p99 of commands during a join ÷ the other checkout', busy.p99Ms / before.p99Ms, 1, 1.3),
        ]),
  ]
})
