// Measures every case of the sweep at one size, and prints each cost as a line of JSON. The node is embedded in this process, so its CPU
// time includes that of a client over HTTP. Usage: measure-size.ts <folder> <loans> [case…]
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type { NodeApi } from '../../src/api/node-api.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { messageOf } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { createNode } from '../../src/node/create-node.ts'
import { bearer, withToken } from '../../test/support/http-token.ts'
import { measureCommand } from '../measure-command.ts'
import { type Case, cases, type Given } from './cases.ts'
import { faultyEvery, loanId, patient, seed } from './seed.ts'

export interface Cost {
  readonly name: string
  readonly through: (typeof interfaces)[number]
  /** Of one call, in the node and its caller, including the background work that follows. */
  readonly cpuMs: number
  /** Of the CLI's process, or else of the node. */
  readonly peakBytes: number
}

const interfaces = ['library', 'HTTP', 'CLI'] as const
const repeats = 5
/** The node is at rest when it uses less than a tenth of a core for this long. */
const restMs = 100
const restPollsMax = 600

const [folder = '', size, ...chosen] = process.argv.slice(2)
const loans = Number(size)
const outside = pathToFileURL(join(folder, 'outside')).href
process.chdir(folder)
for (const name of ['archive', 'keys', 'glyn-keys']) mkdirSync(join('outside', name), { recursive: true })
process.env['GLYN_DATA_DIR'] = 'data'
cpSync(join(import.meta.dirname, 'library'), 'config', { recursive: true })
writeFileSync('batch.ndjson', '{"type":"shelf","id":"batch","command":"Stock","data":{}}\n'.repeat(100))
const records = Array.from({ length: loans }, (_, n) => `imported-${n},2019-03-01,Volume ${n}\n`)
writeFileSync('records.csv', `id,time,title\n${records.join('')}`)

const start = () =>
  createNode({
    topic: 'library',
    dataDirectory: 'data',
    configDirectory: 'config',
    archive: `${outside}/archive`,
    keysTo: `${outside}/keys`,
    listen: ['/ip4/127.0.0.1/tcp/0'],
    mdns: false,
    control: true,
    http: { port: 0, ...withToken },
    log: silentLog,
    signal: AbortSignal.timeout(patient.timeoutMs),
  })

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Returns the CPU time of the process at the moment when the rest began. */
async function untilRest(): Promise<number> {
  for (let poll = 0; poll < restPollsMax; poll += 1) {
    const before = cpuMs()
    await sleep(restMs)
    if (cpuMs() - before < restMs / 10) return before
  }
  throw new Error('the node does not come to rest')
}

const print = (cost: Cost): void => void process.stdout.write(`${JSON.stringify(cost)}\n`)

/** The other cases still run, so that one run shows all failures. */
function fail(what: string, error: unknown): void {
  process.stderr.write(`${what}: ${messageOf(error)}\n`)
  process.exitCode = 1
}

async function measure(work: () => Promise<{ cpuSeconds: number; bytes: number } | undefined>) {
  await untilRest()
  // This resets the peak: https://man7.org/linux/man-pages/man5/proc_pid_clear_refs.5.html
  writeFileSync('/proc/self/clear_refs', '5')
  const before = cpuMs()
  const child = await work()
  const ownMs = (await untilRest()) - before
  const ownBytes = 1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1])
  return { cpuMs: ownMs + 1000 * (child?.cpuSeconds ?? 0), peakBytes: child?.bytes ?? ownBytes }
}

let node = await start()
await seed(node as NodeApi, loans)
await node.close()
const startCost = await measure(async () => {
  node = await start()
  return undefined
})
print({ name: 'start', through: 'library', ...startCost })
const url = node.http ?? assert.fail('the node serves no HTTP')
const client = createControlClient({ url, ...withToken })

const request: Given['request'] = async (path, body, until) => {
  const type = typeof body === 'string' ? 'application/x-ndjson' : 'application/json'
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  const headers = { ...bearer, ...(body !== undefined && { 'content-type': type }) }
  const response = await fetch(
    url + path,
    body === undefined ? { headers } : { method: 'POST', headers, body: text },
  )
  let answer = ''
  for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    answer += chunk
    if (until !== undefined && answer.includes(until)) break
  }
  const hasLines = response.headers.get('content-type')?.includes('ndjson') === true
  assert.ok(response.ok && !(hasLines && answer.includes('"error"')), answer)
  return answer
}

/** Returns a function that hands out the numbers that pass, each once, and then begins again. */
function dealer(passes: (number: number) => boolean): () => number {
  const numbers = Array.from({ length: loans }, (_, number) => number).filter(passes)
  let dealt = 0
  return () => numbers[dealt++ % numbers.length] as number
}
const nextOrdinary = dealer(number => number % faultyEvery !== 0 && number % 10 < 7)
const nextFaulty = dealer(number => number % faultyEvery === 0)

function givenFor(turn: number, repeat: number): Given {
  const number = nextOrdinary()
  const names = { loan: loanId(number), member: `member-${number}`, shelf: `short-${number}` }
  return { ...names, loans, faulty: loanId(nextFaulty()), name: `n${turn}-${repeat}`, turn, outside, request }
}

async function measureCase(name: string, one: Case, turn: number): Promise<void> {
  const { call, http, cli, before } = one
  const through = interfaces[turn] as Cost['through']
  const run = {
    library: call && ((given: Given) => call(node as NodeApi, given)),
    HTTP: http ?? (call && ((given: Given) => call(client, given))),
    CLI: cli && ((given: Given) => measureCommand(...wordsOf(cli(given)))),
  }[through]
  if (run === undefined) return
  const count = through === 'CLI' || one.once || one.grows || before !== undefined ? 1 : repeats
  const givens = Array.from({ length: count }, (_, repeat) => givenFor(turn, repeat))
  for (const given of givens) await before?.(node as NodeApi, given)
  const cost = await measure(async () => {
    let last: unknown
    for (const given of givens) last = await run(given)
    return through === 'CLI' ? (last as Awaited<ReturnType<typeof measureCommand>>) : undefined
  })
  print({ name, through, ...cost, cpuMs: cost.cpuMs / count })
}

const wordsOf = (line: string): string[] =>
  Array.from(line.matchAll(/'(.*?)'|\S+/g), ([word, quoted]) => quoted ?? word)

async function measureAll(isOffline: true | undefined): Promise<void> {
  for (const [name, one] of Object.entries(cases)) {
    if (one.isOffline !== isOffline || (chosen.length > 0 && !chosen.includes(name))) continue
    // A full collection costs as much as a hundred cheap calls, so it must not fall into a case by chance.
    assert.ok(globalThis.gc, 'run this file with --expose-gc')
    globalThis.gc()
    for (const [turn, through] of interfaces.entries())
      await measureCase(name, one, turn).catch(error => fail(`${name} (${through})`, error))
  }
}

await measureAll(undefined)
await client.close()
await node.close()
await measureAll(true)
