// Measures what many waiting timers in one partition cost: start time, memory, and the rate at which more can be set.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createControlClient } from '../src/client/control-client.ts'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import { instanceType } from '../src/readers/process/process-aggregate.ts'
import {
  type CheckpointChange,
  checkpointPartKey,
  type PendingTimer,
} from '../src/readers/reactions/checkpoint/checkpoint-aggregate.ts'
import { findMissed } from '../src/readers/reactions/missed-events.ts'
import { processKeys } from '../src/readers/reactions/names.ts'
import { openSqliteStore } from '../src/store/sqlite/sqlite-store.ts'
import { appendEvents, type FilledEvent } from './fill-store.ts'
import { measure } from './measure.ts'
import { eventually, partitions, processOf, startChildNode, startLibraryNode } from './nodes.ts'
import { formatCount, inMegabytes, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const name = 'remind'
const partition = 1
const timersPerEntry = 400
const monthMs = 30 * 24 * 60 * 60 * 1000
const instances = 100
const filter = { eventTypes: ['CustomerDepositedCash'] }

const definition = `
import { after, defineProcess, send } from 'glyn-node'
export default defineProcess({
  name: '${name}',
  filter: ${JSON.stringify(filter)},
  emptyState: {},
  correlate: event => event.aggregate.id,
  react: (_, { aggregate }) => [after('30d', send(aggregate.type, aggregate.id, { type: 'CloseAccount' }), { name: 'due' })],
})
`

await runPart(async (settings, cleanUp) => {
  const rows: Row[] = []
  for (const timers of settings.timers) {
    const folder = join(settings.folder, `${timers}`)
    await (await startLibraryNode(folder, () => {})).close()
    const store = await openSqliteStore({ path: join(folder, 'library-node', 'glyn.db') })
    const { lastIndex = 0 } = store.recover().find(one => one.partition === partition) ?? {}
    await appendEvents(store, checkpoints(timers, lastIndex))
    await store.close()
    mkdirSync(join(folder, 'config', 'processes'), { recursive: true })
    writeFileSync(join(folder, 'config', 'processes', `${name}.mjs`), definition)

    const startedAt = performance.now()
    const node = await startChildNode(folder, 'library-node', cleanUp)
    const client = createControlClient({ socketPath: node.control })
    const areSet = (wanted: number): Promise<void> =>
      eventually(`${wanted} timers`, async () => {
        const process = (await client.status()).reactions.find(reaction => reaction.name === name)
        return process?.timers === wanted && process.lag === 0 ? null : JSON.stringify(process)
      })
    await areSet(timers)
    const readySeconds = (performance.now() - startedAt) / 1000
    const { memoryBytes } = await processOf(node.control)

    const accounts = accountsOfInstances()
    const send = async (number: number, type: string, data: unknown): Promise<void> => {
      const id = accounts[number % instances] ?? ''
      const outcome = await client.execute('bank_account', id, { type, data }, { timeoutMs: 30_000 })
      if (outcome.type === 'rejected') throw new Error(outcome.message)
    }
    await Promise.all(accounts.map((_, number) => send(number, 'OpenAccount', {})))
    const sentAt = performance.now()
    const { durationMs } = settings
    const deposit = (number: number): Promise<void> => send(number, 'DepositMoney', { amount: 1 })
    const { count } = await measure({ inFlight: 32, warmUpMs: 0, durationMs, send: deposit })
    // Each instance has one timer, because a new timer replaces the one with the same name.
    await areSet(timers + Math.min(count, instances))
    rows.push(
      row('timers', formatCount(timers), {
        start: inSeconds(readySeconds),
        memory: inMegabytes(memoryBytes),
        'timers set per second': plain((count * 1000) / (performance.now() - sentAt)),
      }),
    )
    await client.close()
    await node.signal('SIGKILL')
  }
  return rows
})

/** Yields the checkpoint events that the partition's leader writes when it sets this many timers. */
function* checkpoints(timers: number, lastIndex: number): Generator<FilledEvent> {
  const dueMs = Date.now() + monthMs
  const entries = Math.ceil(timers / timersPerEntry) + 1
  for (let sequence = 1; sequence <= entries; sequence += 1) {
    const first = (sequence - 1) * timersPerEntry
    const set = Array.from(
      { length: Math.min(timersPerEntry, timers - first) },
      (_, index): PendingTimer => ({
        process: name,
        instance: `customer-${first + index}`,
        name: 'due',
        setBy: 1,
        dueMs: dueMs + first + index,
        delayMs: monthMs,
      }),
    )
    const { in: input, timers: own, out } = processKeys(name)
    const position = lastIndex + entries
    const positions = { [input]: position, [own]: position, [out]: position, ...notesOfFilter(input) }
    const change: CheckpointChange = sequence < entries ? { set } : { positions }
    const event = { type: 'Checkpointed', version: 1, data: JSON.stringify(change) }
    yield { partition, aggregate: checkpointPartKey(partition, 1), sequence, event }
  }
}

/** Without these entries, the node would treat its start as the first after an upgrade, and write them. */
function notesOfFilter(reaction: string): Readonly<Record<string, number>> {
  const reads = { filter, backfill: [] }
  return findMissed({ reaction, reads, positions: {}, position: 0, renamed: new Map() }).notes
}

/** Returns accounts whose process instances belong to the measured partition. */
function accountsOfInstances(): readonly string[] {
  const found: string[] = []
  for (let number = 1; found.length < instances; number += 1) {
    const id = `acc-${number}`
    if (partitionOf({ type: instanceType(name), id }, partitions) === partition) found.push(id)
  }
  return found
}
