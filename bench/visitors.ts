// Measures a public page beside its limit: visitors watch one answer through the public listener, while it changes ten times a
// second. Each has its own connection and loopback address, which needs Linux. The systems take turns, and every answer is verified.
import { readFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { summarize } from './measure.ts'
import { eventually } from './nodes.ts'
import { createSystems, type Running } from './notes/systems.ts'
import { atMost, formatCount, inKilobytes, inMicros, inMs, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const groupVisitors = 250
const changeIntervalMs = 100
const waitMsMax = 30_000

const certificates = join(import.meta.dirname, '../test/server/certificates')
const tls = { cert: join(certificates, 'server.crt'), key: join(certificates, 'server.key') }
const ca = readFileSync(join(certificates, 'ca.crt'))
const readBuffer = Buffer.alloc(64 * 1024)

interface Visit {
  readonly address: { readonly host: string; readonly port: number; readonly localAddress: string }
  readonly parameters: string
  onText(text: string): void
  onError(error: Error): void
}

const pathOf = (parameters: string): string =>
  `/v1/watch/orders/notes?parameters=${encodeURIComponent(parameters)}`

/** A bare socket keeps the cost of the load generator low. Returns a function that leaves. */
function overSocket({ address, onText, onError }: Visit, request: string): () => void {
  function callback(length: number): boolean {
    onText(readBuffer.toString('latin1', 0, length))
    return true
  }
  const socket = connect({ ...address, onread: { buffer: readBuffer, callback } }).on('error', onError)
  socket.write(request)
  return () => socket.resetAndDestroy()
}

const ways = [
  {
    name: 'HTTP/1.1',
    visitors: 5000,
    open: (visit: Visit) =>
      overSocket(visit, `GET ${pathOf(visit.parameters)} HTTP/1.1\r\nhost: localhost\r\n\r\n`),
  },
  {
    name: '`POST /v1/watches`',
    visitors: 5000,
    open(visit: Visit) {
      const body = JSON.stringify({
        watches: [{ name: 'orders', question: 'notes', parameters: visit.parameters }],
      })
      const headers = `host: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`
      return overSocket(visit, `POST /v1/watches HTTP/1.1\r\n${headers}\r\n\r\n${body}`)
    },
  },
  {
    name: 'HTTP/2',
    // With more, the load generator would be the bottleneck.
    visitors: 1000,
    tls,
    open({ address, parameters, onText, onError }: Visit) {
      const createConnection = () => connectTls({ ...address, ca, ALPNProtocols: ['h2'] })
      const session = connectHttp2('https://localhost', { createConnection }).on('error', onError)
      session
        .request({ ':path': pathOf(parameters) })
        .setEncoding('latin1')
        .on('data', onText)
        .on('error', onError)
      return () => session.destroy()
    },
  },
]

async function takeTurn(
  system: Running,
  { open, visitors }: (typeof ways)[number],
  { warmUpMs, durationMs }: { readonly warmUpMs: number; readonly durationMs: number },
) {
  const id = crypto.randomUUID()
  await system.note(id)
  await system.api.call(`/v1/queries/orders/notes?id=${id}&after=now`)
  /** When each note was sent. Note 0 makes the answer 1. */
  const sentMs = [0]
  /** The answer that each visitor has seen. */
  const seen: number[] = []
  const delays: number[] = []
  let [updates, measuredFrom] = [0, Number.POSITIVE_INFINITY]
  let failure: Error | undefined

  /** An answer may skip changes. Each of them counts as delayed until the first answer that includes it. */
  function onAnswer(visitor: number, notes: number): void {
    const [before = 0, nowMs] = [seen[visitor], performance.now()]
    if (notes <= before || notes > sentMs.length)
      failure ??= new Error(`a visitor saw ${notes} after ${before}`)
    for (let change = Math.max(before, measuredFrom); change < notes; change += 1)
      delays.push(nowMs - (sentMs[change] ?? Number.NaN))
    if (notes > measuredFrom) updates += 1
    seen[visitor] = notes
  }

  function visit(visitor: number): () => void {
    const localAddress = `127.1.${Math.floor(visitor / 250)}.${(visitor % 250) + 1}`
    let rest = ''
    return open({
      address: { host: '127.0.0.1', port: Number(new URL(system.web).port), localAddress },
      parameters: JSON.stringify({ id }),
      onError: error => (failure ??= error),
      onText(text) {
        const messages = (rest + text).split('\n\n')
        if (text.includes('"error"')) failure ??= new Error(`a visitor received ${text}`)
        rest = messages.pop() ?? ''
        for (const message of messages) {
          const notes = /"notes":(\d+)/.exec(message)?.[1]
          if (notes !== undefined) onAnswer(visitor, Number(notes))
        }
      },
    })
  }

  const leaves: (() => void)[] = []
  async function allCurrent(): Promise<void> {
    async function missing(): Promise<string | null> {
      if (failure !== undefined) throw failure
      const current = seen.filter(notes => notes === sentMs.length).length
      return current === leaves.length ? null : `${current} of ${leaves.length}`
    }
    await eventually('the last answer at every visitor', missing, waitMsMax)
  }

  /** An open loop: a slow command does not delay the next one. */
  async function change(forMs: number): Promise<void> {
    const startedMs = performance.now()
    const commands: Promise<unknown>[] = []
    for (let dueMs = 0; dueMs < forMs; dueMs += changeIntervalMs) {
      await sleep(Math.max(0, startedMs + dueMs - performance.now()))
      sentMs.push(performance.now())
      commands.push(system.note(id))
    }
    await Promise.all(commands)
    await allCurrent()
  }

  try {
    const alone = system.usage()
    while (leaves.length < visitors)
      if (leaves.push(visit(leaves.length)) % groupVisitors === 0) await allCurrent()
    await change(warmUpMs)
    const before = system.usage()
    measuredFrom = sentMs.length
    await change(2 * durationMs)
    const after = system.usage()
    return {
      ...summarize(0, delays, 2 * durationMs),
      cpuMicros: (1000 * (after.cpuMs - before.cpuMs)) / updates,
      updatesPerChange: updates / delays.length,
      bytes: (after.memoryBytes - alone.memoryBytes) / visitors,
    }
  } finally {
    for (const leave of leaves) leave()
    // The next system must not share the machine with the end of these streams.
    await sleep(warmUpMs)
  }
}

await runPart(async (settings, cleanUp) => {
  const systems = createSystems(settings, cleanUp)
  const rows: Row[] = []
  for (const way of ways) {
    const visitors = Math.max(groupVisitors, way.visitors * settings.costsShare)
    const load = `${formatCount(visitors)} over ${way.name}`
    const running = await Promise.all(
      systems.map(async ({ label, start }) => ({ label, system: await start(way.tls) })),
    )
    const isMain = way === ways[0]
    // The report takes the median of the rows that the turns repeat.
    for (let turn = 0; turn < (isMain ? settings.samples : 1); turn += 1) {
      let limit: Awaited<ReturnType<typeof takeTurn>> | undefined
      for (const { label, system } of running) {
        const sample = await takeTurn(system, { ...way, visitors }, settings)
        rows.push(
          row('visitors', `${load}, ${label}`, {
            'CPU time per update': inMicros(sample.cpuMicros),
            'updates per change': plain(sample.updatesPerChange),
            p50: inMs(sample.p50Ms),
            p99: inMs(sample.p99Ms),
            // Later turns reuse the memory of the first.
            ...(turn === 0 && {
              'memory per visitor':
                isMain && label === 'this checkout'
                  ? atMost(50, inKilobytes(sample.bytes))
                  : inKilobytes(sample.bytes),
            }),
          }),
        )
        limit ??= sample
        if (limit === sample) continue
        const bounds = isMain && label === 'this checkout' ? { required: { max: 1.5 }, goal: { max: 1 } } : {}
        for (const [name, field] of [
          ['CPU time', 'cpuMicros'],
          ['p99', 'p99Ms'],
        ] as const) {
          const value = { ...plain(sample[field] / limit[field]), ...bounds }
          rows.push(row('ratios', `visitors, ${load}, ${name} of ${label} ÷ the limit`, { value }))
        }
      }
    }
    for (const { system } of running) await system.stop()
  }
  return rows
})
