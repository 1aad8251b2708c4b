// A node that is a process of its own streams large bodies without holding them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import t from 'tap'
import { executable } from '../../support/executable.ts'

t.setTimeout(300_000)

const megabyte = 1024 ** 2
const chunkBytes = 64 * 1024
const chunks = 1600

/** The reader of the upload is slow too. */
const route = `import { setTimeout } from 'node:timers/promises'
  import { defineRoute } from 'glyn-node'
  function* generate(count) {
    for (let index = 0; index < count; index += 1) yield Buffer.alloc(${chunkBytes}, index)
  }
  export default defineRoute({
    path: '/:count', access: 'anyone', maxBodyBytes: 1e9, timeoutMs: 240_000,
    async handle(request, { params }) {
      if (request.method === 'GET') return new Response(ReadableStream.from(generate(params.count)))
      let bytes = 0
      for await (const chunk of request.body) {
        await setTimeout(bytes === 0 ? 500 : 1)
        bytes += chunk.length
      }
      return new Response(String(bytes))
    },
  })`

async function upload(url, count) {
  const sent = request(`${url}/0`, { method: 'POST' })
  Readable.from(Array(count).fill(Buffer.alloc(chunkBytes))).pipe(sent)
  const [response] = await once(sent, 'response')
  return Number((await response.toArray()).join(''))
}

async function download(url, count) {
  const [response] = await once(request(`${url}/${count}`).end(), 'response')
  let bytes = 0
  for await (const chunk of response) {
    await setTimeout(bytes === 0 ? 500 : 1)
    bytes += chunk.length
  }
  return bytes
}

for (const transfer of [upload, download])
  t.test(`a slow ${transfer.name} of 100 MB raises the memory of a node by less than 50 MB`, async t => {
    const cwd = t.testdir({ config: { routes: { 'large.js': route } } })
    const flags = ['--topic', 'large', '--partitions', '1', '--web', '127.0.0.1:0', '--json']
    const node = spawn(process.execPath, [executable, 'start', ...flags], {
      cwd,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    t.teardown(() => node.kill('SIGKILL') && once(node, 'exit'))
    const { web } = JSON.parse((await once(createInterface(node.stdout), 'line'))[0])
    const residentBytes = () =>
      Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, 'utf8'))[1]) * 1024
    // A first transfer lets the node finish its start, which takes memory too.
    await transfer(web, 16)
    const before = residentBytes()
    let growth = 0
    const sampling = setInterval(() => {
      growth = Math.max(growth, residentBytes() - before)
    }, 10)
    const bytes = await transfer(web, chunks).finally(() => clearInterval(sampling))
    t.equal(bytes, 100 * megabyte)
    t.ok(growth < 50e6, `the memory rose by ${Math.round(growth / 1e6)} MB`)
  })
