// Starts a member of a cluster in a process of its own, optionally with a limit on its memory.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import type { Test } from 'tap'
import { ownGroup, whyNoMachine } from '../../e2e/test-machine.ts'
import { eventually } from '../../support/eventually.ts'
import { withoutTapHooks } from '../../support/without-tap-hooks.ts'

const built = process.env['PACKAGE_UNDER_TEST']
const library = built
  ? pathToFileURL(join(built, 'dist/index.js'))
  : import.meta.resolve('../../../src/index.ts')

/** It exits with the test, which holds its stdin. */
const script = `process.stdin.resume().on('end', () => process.exit(1))
  import('${library}').then(async ({ createNode }) => {
    const node = await createNode(JSON.parse(process.argv[1]))
    console.log(JSON.stringify({ control: node.control, http: node.http, web: node.web, addresses: node.addresses() }))
  })`

/** Without a writable control group, the node is only told of the limit, and the caller must check `peakBytes`. */
export async function startMember(t: Test, options: { dataDirectory: string }, limitBytes?: number) {
  let words = [
    process.execPath,
    '-e',
    script,
    JSON.stringify({ ownProcess: true, control: true, ...options }),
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
    await eventually(() => fs.readFileSync(join(group, 'tasks'), 'utf8') === '', 'the group is empty')
    fs.rmdirSync(group)
  })
  const failed = exited.then(end => Promise.reject(new Error(`the node has ended with ${end}`)))
  const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), failed])
  // Unlike the peak of the process, that of a group leaves out the code that other processes have loaded.
  const peakBytes = (): number =>
    group !== undefined
      ? Number(fs.readFileSync(join(group, 'memory.max_usage_in_bytes'), 'utf8'))
      : Number(/VmHWM:\s+(\d+)/.exec(fs.readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]) * 1024
  return { ...JSON.parse(line), peakBytes }
}
