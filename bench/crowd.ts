// Measures what a crowd costs commands: 8,000 streams on one of three nodes follow one account, which changes ten times a
// second. Visitors have loopback addresses of their own, which needs Linux, and the certificate for HTTP/2 needs openssl.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { connect as connectHttp2 } from 'node:http2'
import { connect, type NetConnectOpts } from 'node:net'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { summarize } from './measure.ts'
import {
  accepted,
  clientOf,
  createConfig,
  ledAsWanted,
  openAccounts,
  settled,
  startChildNode,
} from './nodes.ts'
import { atMost, inMs, plain, type Row, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { accountId, type CleanUp } from './settings.ts'

const streams = 8000
/** The streams that open together. They share a connection if their protocol allows it. */
const groupStreams = 50
const changeIntervalMs = 100
const waitMsMax = 30_000

const [id, otherId] = [accountId(0), accountId(1)]
const watch = { name: 'balance', question: 'get', parameters: JSON.stringify({ id }) }
const watchPath = `/v1/watch/balance/get?parameters=${encodeURIComponent(watch.parameters)}`
const rules = `import { defineUsers } from 'glyn-node'
export default defineUsers({ public: allow => [allow.query('balance', 'get', { id: '${id}' })] })`

const addressOf = (visitor: number): string => `127.1.${Math.floor(visitor / 250)}.${(visitor % 250) + 1}`
const portOf = (url: string | null): number => Number(new URL(url ?? '').port)

/** A bare socket keeps the cost of the load generator low. */
function request(to: NetConnectOpts, line: string, cleanUp: CleanUp, body = ''): Readable {
  const socket = connect(to)
  cleanUp(() => void socket.destroy())
  const fields = `host: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`
  socket.write(`${line} HTTP/1.1\r\n${fields}\r\n\r\n${body}`)
  return socket
}

await runPart(async ({ folder, compileMs, warmUpMs, durationMs }, cleanUp) => {
  const [config, balance] = [createConfig(folder), 'queries/balance.ts']
  cpSync(new URL(`sample/${balance}`, import.meta.url), join(config, balance))
  writeFileSync(join(config, 'users.ts'), rules)
  const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  const subject = '-subj /CN=localhost -addext subjectAltName=IP:127.0.0.1'
  const selfSigned = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes ${subject}`
  execFileSync('openssl', [...selfSigned.split(' '), '-out', cert, '-keyout', key], { stdio: 'pipe' })
  const flags = ['--users', '--web', '127.0.0.1:0']
  const a = await startChildNode(folder, 'a', cleanUp, { config, flags })
  const joining = { config, bootstrap: a.addresses }
  const b = await startChildNode(folder, 'b', cleanUp, {
    ...joining,
    flags: [...flags, '--web-cert', cert, '--web-key', key],
  })
  await startChildNode(folder, 'c', cleanUp, { ...joining, flags })
  const [clientOfA, clientOfB] = [clientOf(a, cleanUp), clientOf(b, cleanUp)]
  await settled(clientOfA, 3)
  await ledAsWanted(clientOfA)
  await openAccounts(clientOfA, 2)

  const visitor = (number: number) => ({
    host: '127.0.0.1',
    port: portOf(a.web),
    localAddress: addressOf(number),
  })
  const group = (open: (index: number) => Readable) =>
    Array.from({ length: groupStreams }, (_, index) => open(index))
  const kinds: Record<string, (first: number, cleanUp: CleanUp) => readonly Readable[]> = {
    'watches over HTTP/1.1': (first, own) =>
      group(index => request(visitor(first + index), `GET ${watchPath}`, own)),
    'watches over HTTP/2'(first, own) {
      const options = { ca: readFileSync(cert), localAddress: addressOf(first) }
      const session = connectHttp2(`https://127.0.0.1:${portOf(b.web)}`, options)
      own(() => session.destroy())
      return group(() => session.request({ ':path': watchPath }))
    },
    'watches through POST /v1/watches': (first, own) => [
      request(
        visitor(first),
        'POST /v1/watches',
        own,
        JSON.stringify({ watches: Array(groupStreams).fill(watch) }),
      ),
    ],
    subscriptions: (_first, own) =>
      group(() =>
        request(
          { path: a.control },
          `GET /v1/events?aggregateType=bank_account&aggregateId=${id}&from=now`,
          own,
        ),
      ),
  }

  const countTerms = async (): Promise<number> =>
    (await a.status()).partitions.reduce((sum, { term }) => sum + term, 0)

  /** An open loop: a slow command does not delay the next one. A command that fails ends the part. */
  async function measure(client: typeof clientOfA, forMs: number) {
    const latencies: number[] = []
    const commands: Promise<unknown>[] = []
    for (let dueMs = 0; dueMs < forMs; dueMs += changeIntervalMs) {
      const sentMs = performance.now()
      commands.push(
        accepted(client, id, 'DepositMoney', { amount: 1 }),
        accepted(client, otherId, 'DepositMoney', { amount: 1 }).then(() =>
          latencies.push(performance.now() - sentMs),
        ),
      )
      await sleep(changeIntervalMs)
    }
    await Promise.all(commands)
    return summarize(0, latencies, forMs)
  }

  await measure(clientOfA, compileMs)
  const rows: Row[] = []
  for (const [kind, open] of Object.entries(kinds)) {
    const client = kind === 'watches over HTTP/2' ? clientOfB : clientOfA
    const alone = await measure(client, 2 * durationMs)
    const terms = await countTerms()
    const scope = createScope(cleanUp)
    let messages = 0
    let hasFailed = false
    const onData = (chunk: Buffer): void => {
      const text = chunk.toString('latin1')
      messages += text.split('data: ').length - 1
      hasFailed ||= text.includes('"error"')
    }
    for (let first = 0; first < streams; first += groupStreams) {
      const opened = open(first, scope.cleanUp).map(stream => stream.on('data', onData))
      await Promise.all(
        opened.map(stream => once(stream, 'data', { signal: AbortSignal.timeout(waitMsMax) })),
      )
    }
    await measure(client, 2 * warmUpMs)
    const [startedMs, before] = [performance.now(), messages]
    const crowded = await measure(client, 4 * durationMs)
    if (hasFailed) throw new Error(`one of the ${kind} has failed`)
    const perSecond = (messages - before) / streams / ((performance.now() - startedMs) / 1000)
    await scope.end()
    const leaving = await measure(client, 3 * warmUpMs)
    rows.push(
      row('crowd', kind, {
        'command alone, p50': inMs(alone.p50Ms),
        'beside them, p50': inMs(crowded.p50Ms),
        'beside them, p99': inMs(crowded.p99Ms),
        'ratio of p50': atMost(3, plain(crowded.p50Ms / alone.p50Ms)),
        'while all disconnect, p99': inMs(leaving.p99Ms),
        'messages per stream and second': plain(perSecond),
        'new terms': atMost(0, plain((await countTerms()) - terms)),
      }),
    )
  }
  return rows
})
