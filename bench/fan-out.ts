// Measures a fan-out: its time against `send-command --batch` with the same commands, and its memory against a tenth of its size.
import { execFile } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { ControlClient } from '../src/client/control-client.ts'
import { executable } from '../test/support/executable.ts'
import { clientOf, createActivityConfig, orderId, placeOrders, untilResults } from './activity-app.ts'
import type { Figure } from './goals.ts'
import { partitions, processOf, settled, startChildNode } from './nodes.ts'
import { runPart } from './settings.ts'

const sampleIntervalMs = 200

const activity = `
  filter: { eventTypes: ['Cancel'] },
  async handle({ data }, { query, cursor = '' }) {
    const ids = await query('orders', 'page', { after: cursor, before: data.before })
    return { commands: ids.map(id => send('order', id, { type: 'Record', data: {} })), cursor: ids.at(-1) }
  },`

await runPart<Figure[]>(async ({ folder, activities: { fanOut } }, cleanUp) => {
  const config = createActivityConfig(join(folder, 'config'), activity)
  async function start(name: string) {
    const node = await startChildNode(folder, name, cleanUp, [], partitions, config)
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
    return { seconds: seconds ?? Number.NaN, megabytes: bytes / 1e6 }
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

  const [few, many] = [fanOut / 10, fanOut].map(count => count.toLocaleString('en'))
  return [
    { what: `seconds for ${many} commands from one event`, value: large.seconds },
    { what: 'seconds for the same with send-command --batch', value: batch.seconds },
    { what: 'ratio of the times', value: large.seconds / batch.seconds, goal: { max: 2 } },
    { what: `peak MB of the node with ${many} commands`, value: large.megabytes },
    { what: `peak MB of the node with ${few} commands`, value: small.megabytes },
    { what: 'ratio of the memory', value: large.megabytes / small.megabytes, goal: { max: 1.5 } },
    { what: 'peak MB of the node with send-command --batch', value: batch.megabytes },
  ]
})
