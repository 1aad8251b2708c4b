// Members for the tests of floods. Each has a process of its own, and optionally a limit on its memory.
// If nothing else runs, set QUIET_MACHINE=1. They then have the default election timeout.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tap'
import { createControlClient } from '../../src/client/control-client.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { eventually } from './real-node.ts'
import { ownGroup, whyNoMachine } from './test-machine.ts'

export const isQuiet = process.env['QUIET_MACHINE'] === '1'
/** Other tests take the nodes' CPU time, and may stall them for the default election timeout. */
const timing = isQuiet ? undefined : { tickMs: 1000, electionTicks: 8, heartbeatTicks: 1 }

const built = process.env['PACKAGE_UNDER_TEST']
const library = built
  ? pathToFileURL(join(built, 'dist/index.js'))
  : import.meta.resolve('../../src/index.ts')

/** It exits with the test, which holds its stdin. */
const script = `process.stdin.resume().on('end', () => process.exit(1))
  import('${library}').then(async ({ createNode }) => {
    const { secret, ...options } = JSON.parse(process.argv[1])
    const warn = (fields, text) => console.log(JSON.stringify({ ...fields, text }))
    const log = { debug() {}, info() {}, warn, error: warn }
    const node = await createNode({ ...options, log, ...(secret && { secret: Buffer.from(secret) }) })
    const { peerId, control, http, web } = node
    console.log(JSON.stringify({ ready: { peerId, control, http, web, addresses: node.addresses() } }))
  })`

/** Without a writable control group, the node is only told of the limit, and the caller must check `peakBytes`. */
export async function startMember(t: Test, options: { dataDirectory: string }, limitBytes?: number) {
  let words = [
    process.execPath,
    '-e',
    script,
    JSON.stringify({ ownProcess: true, control: true, timing, ...options }),
  ]
  let group: string | undefined
  if (limitBytes !== undefined && whyNoMachine({ controller: 'memory' }) === false) {
    group = join(ownGroup('memory'), `glyn-${process.pid}-${basename(options.dataDirectory)}`)
    fs.mkdirSync(group)
    fs.writeFileSync(join(group, 'memory.swappiness'), '0')
    fs.writeFileSync(join(group, 'memory.limit_in_bytes'), String(limitBytes))
    words = ['sh', '-c', `echo $$ > '${group}/cgroup.procs'; exec "$@"`, 'sh', ...words]
  } else if (limitBytes !== undefined) {
    const told = `--import=data:text/javascript,process.constrainedMemory=()=>${limitBytes}`
    words.splice(1, 0, told, '--max-old-space-size=256', '--max-semi-space-size=2')
  }
  const child = spawn(...withoutTapHooks(words[0], words.slice(1)), { stdio: ['pipe', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await exited
    if (group === undefined) return
    await eventually(async () => fs.readFileSync(join(group, 'tasks'), 'utf8') === '', 'the group is empty')
    fs.rmdirSync(group)
  })
  const failed = exited.then(end => Promise.reject(new Error(`the node has ended with ${end}`)))
  const warnings: string[] = []
  const started = new Promise<object>(resolve =>
    createInterface(child.stdout).on('line', line =>
      line.startsWith('{"ready":') ? resolve(JSON.parse(line).ready) : warnings.push(line),
    ),
  )
  const ready = await Promise.race([started, failed])
  // Unlike the peak of the process, that of a group leaves out the code that other processes have loaded.
  const peakBytes = (): number =>
    group !== undefined
      ? Number(fs.readFileSync(join(group, 'memory.max_usage_in_bytes'), 'utf8'))
      : Number(/VmHWM:\s+(\d+)/.exec(fs.readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]) * 1024
  return { ...ready, peakBytes, warnings }
}

/**
 * Waits until the leaderships are balanced, after which only a fault moves one. The controller is left out, because no
 * status names its preferred leader.
 */
export async function watchLeaderships(t: Test, socketPath: string, members: number) {
  const control = createControlClient({ socketPath })
  t.teardown(() => control.close())
  await eventually(
    async () => {
      const { asWanted, nodes, partitions } = await control.placement()
      const isPreferred = partitions.slice(1).every(({ leader, wanted }) => leader === wanted[0])
      return asWanted && isPreferred && nodes.filter(({ leads }) => leads > 0).length === members
    },
    'each member leads the partitions that prefer it',
    240_000,
  )
  const leaderships = async () =>
    (await control.status()).partitions.slice(1).map(({ leader, term }) => ({ leader, term }))
  return { leaderships, settled: await leaderships() }
}
