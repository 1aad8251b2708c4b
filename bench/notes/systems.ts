// Runs the application of `app.ts` in its limit, on a node of this checkout, and on a node of the checkout of `--against`.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { buildSync } from 'esbuild'
import { executable } from '../../test/support/executable.ts'
import { createHttpClient, type HttpClient } from '../load/http-client.ts'
import { startChildNode } from '../nodes.ts'
import { endProcess } from '../server.ts'
import type { BenchSettings, CleanUp } from '../settings.ts'

export interface Tls {
  readonly cert: string
  readonly key: string
}

export interface Running {
  readonly api: HttpClient
  readonly pid: number | undefined
  /** The URL for visitors. */
  readonly web: string
  /** Adds a note to an order. */
  note(id: string): Promise<void>
  /** The kernel reports the CPU time in steps of 10 ms. */
  usage(): { readonly cpuMs: number; readonly memoryBytes: number }
  stop(): Promise<void>
}

export interface System {
  readonly label: 'Fastify and better-sqlite3' | 'this checkout' | 'the other checkout'
  /** Resolves when the system reports that it is ready. It keeps its data between starts. */
  start(tls?: Tls): Promise<Running>
}

const readyTimeoutMs = 60_000
const text = 'Please leave the parcel with the neighbour. '.repeat(6)

const files = {
  'aggregates/order.ts': `import { defineAggregate } from 'glyn-node'
import { order } from '../_app.ts'
export default defineAggregate(order)`,
  'queries/orders.ts': `import { defineQuery } from 'glyn-node'
import { orders } from '../_app.ts'
export default defineQuery(orders)`,
  'users.ts': `import { defineUsers } from 'glyn-node'
export default defineUsers({ public: allow => [allow.query('orders', 'notes')] })`,
}

function toRunning(
  {
    http,
    web,
    pid,
    token,
  }: {
    readonly http: string
    readonly web: string
    readonly pid: number | undefined
    readonly token: string
  },
  stopProcess: () => Promise<void>,
  cleanUp: CleanUp,
): Running {
  const api = createHttpClient(http, { authorization: `Bearer ${token}` })
  cleanUp(() => api.close())
  return {
    api,
    pid,
    web,
    async note(id) {
      const outcome = await api.call(`/v1/aggregates/order/${id}/commands`, {
        command: 'Note',
        data: { text },
      })
      if ((outcome as { type: string }).type !== 'accepted')
        throw new Error(`a note for ${id}: ${JSON.stringify(outcome)}`)
    },
    usage() {
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)?.split(' ') ?? []
      const kilobytes = /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]
      return { cpuMs: 10 * (Number(fields[11]) + Number(fields[12])), memoryBytes: 1024 * Number(kilobytes) }
    },
    stop() {
      api.close()
      return stopProcess()
    },
  }
}

/** The limit comes first. `moreFiles` are further files of the nodes' config directory, and `variables` are for all systems. */
export function createSystems(
  { folder, otherPackage }: BenchSettings,
  cleanUp: CleanUp,
  moreFiles: Readonly<Record<string, string>> = {},
  variables: Readonly<Record<string, string>> = {},
): readonly [limit: System, own: System, ...other: System[]] {
  const [config, program, token] = [join(folder, 'config'), join(folder, 'limit.mjs'), crypto.randomUUID()]
  for (const [name, source] of Object.entries({ ...files, ...moreFiles })) {
    mkdirSync(dirname(join(config, name)), { recursive: true })
    writeFileSync(join(config, name), source)
  }
  cpSync(join(import.meta.dirname, 'app.ts'), join(config, '_app.ts'))
  // As JavaScript, the limit does not pay for stripping types.
  const entryPoints = [join(import.meta.dirname, 'limit.ts')]
  buildSync({
    entryPoints,
    outfile: program,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
  })
  symlinkSync(join(import.meta.dirname, '../../node_modules'), join(folder, 'node_modules'))
  const environment = {
    ...variables,
    GLYN_HTTP_TOKEN: token,
    XDG_CACHE_HOME: folder,
    NODE_COMPILE_CACHE: join(folder, 'compiled'),
  }

  async function startLimit(tls?: Tls): Promise<Running> {
    const child = spawn(
      process.execPath,
      [program, join(folder, 'limit.db'), ...(tls ? [tls.cert, tls.key] : [])],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
        env: { ...process.env, ...environment },
      },
    )
    cleanUp(() => endProcess(child, 'SIGKILL'))
    const signal = AbortSignal.timeout(readyTimeoutMs)
    const [line] = await once(createInterface({ input: child.stdout }), 'line', { signal })
    return toRunning(
      { ...JSON.parse(line), pid: child.pid, token },
      () => endProcess(child, 'SIGTERM'),
      cleanUp,
    )
  }

  const nodeOf = (label: System['label'], bin: string): System => ({
    label,
    async start(tls) {
      const flags = ['--users', '--http', '127.0.0.1:0', '--web', '127.0.0.1:0']
      if (tls) flags.push('--web-cert', tls.cert, '--web-key', tls.key)
      const options = { config, flags, executable: bin, environment }
      const node = await startChildNode(folder, label.replaceAll(' ', '-'), cleanUp, options)
      const addresses = { http: node.http ?? '', web: node.web ?? '', pid: node.pid(), token }
      return toRunning(addresses, () => node.signal('SIGTERM'), cleanUp)
    },
  })
  return [
    { label: 'Fastify and better-sqlite3', start: startLimit },
    nodeOf('this checkout', executable),
    ...(otherPackage === null ? [] : [nodeOf('the other checkout', join(otherPackage, 'bin/glyn-node.js'))]),
  ]
}
