// Measures a fan-out: its time against `send-command --batch` with the same commands, and its memory against a tenth of its size.

import { execFile } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { ControlClient } from '../src/client/control-client.ts'
import { executable } from '../test/support/executable.ts'
import { createActivityConfig, orderId, placeOrders, untilResults } from './activity-app.ts'
import { clientOf, processOf, settled, startChildNode } from './nodes.ts'
import { atMost, formatCount, inMegabytes, inSeconds, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const sampleIntervalMs = 200

const activity = `
  filter: { eventTypes: ['Cancel'] },
  async handle({ data }, { query, cursor = '' }) {
    const ids = await query('orders', 'page', { after: cursor, before: data.before })
    return { commands: ids.map(id => send('order', id, { type: 'Record', data: {} })), cursor: ids.at(-1) }
  },`

await runPart(async ({ folder, activities: { fanOut } }, cleanUp) => {
  const config = createActivityConfig(join(folder, 'config'), activity)
  async function start(name: string) {
    const node = await startChildNode(folder, name, cleanUp, { config })
    const client = clientOf(node, cleanUp)
    await settled(client, 1)
    return { node, client }
  }

  const source = await start('source')
  await placeOrders(source.client, 0, fanOut)
  await source.client.query('orders', 'results', {}, { after: await source.client.heads() })
  await source.node.signal('SIGTERM')

  /** Each run starts a new process on a copy of the same orders. */
  async function measure(name: string, count: number, send: (client: ControlClient) => Promise<unknown>) {
    cpSync(join(folder, 'source'), join(folder, name), { recursive: true })
    const { node, client } = await start(name)
    let bytes = 0
    let seconds: number | undefined
    const beganMs = performance.now()
    const sending = send(client)
      .then(() => untilResults(client, count))
      .finally(() => (seconds = (performance.now() - beganMs) / 1000))
    async function sampleMemory(): Promise<void> {
      while (seconds === undefined) {
        await sleep(sampleIntervalMs)
        bytes = Math.max(bytes, (await processOf(node.control)).memoryBytes)
      }
    }
    await Promise.all([sending, sampleMemory()])
    await node.signal('SIGTERM')
    return { seconds: seconds ?? Number.NaN, bytes }
  }

  const measureFanOut = (count: number) =>
    measure(`fan-out-${count}`, count, client =>
      client.execute('order', 'show', { type: 'Cancel', data: { before: orderId(count) } }),
    )
  const small = await measureFanOut(fanOut / 10)
  const large = await measureFanOut(fanOut)

  const file = join(folder, 'commands.ndjson')
  const lineOf = (_: unknown, number: number): string =>
    `${JSON.stringify({ type: 'order', id: orderId(number), command: 'Record', data: {} })}\n`
  writeFileSync(file, Array.from({ length: fanOut }, lineOf).join(''))
  const args = [executable, 'send-command', '--batch', file, '--data-dir', join(folder, 'batch')]
  const batch = await measure('batch', fanOut, () =>
    promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 28 }),
  )

  const rowOf = (label: string, { seconds, bytes }: typeof large) =>
    row('fan-out', label, { time: inSeconds(seconds), 'peak memory of the node': inMegabytes(bytes) })
  return [
    rowOf(`${formatCount(fanOut / 10)} from one event`, small),
    rowOf(`${formatCount(fanOut)} from one event`, large),
    rowOf(`${formatCount(fanOut)} with \`send-command --batch\``, batch),
    row('ratios', 'time of a fan-out ÷ time of a batch', {
      value: atMost(2, plain(large.seconds / batch.seconds)),
    }),
    row('ratios', 'memory of a fan-out ÷ memory of a tenth of it', {
      value: atMost(1.5, plain(large.bytes / small.bytes)),
    }),
  ]
})
