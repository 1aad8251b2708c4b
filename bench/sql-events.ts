// Measures `sql --events`: its time against an `export`, and its memory for a history ten times as long. Linux only.

import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { executable } from '../test/support/executable.ts'
import { fillHistory, nodeName } from './fill-history.ts'
import { startChildNode } from './nodes.ts'
import { atMost, formatCount, inMegabytes, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

/** Turns the progress bar on, and prints the peak memory at exit. `maxRSS` would include the peak of the parent. */
const preload = `data:text/javascript,${encodeURIComponent(`
  import { subscribe } from 'node:diagnostics_channel'
  import { readFileSync, writeSync } from 'node:fs'
  import { isMainThread } from 'node:worker_threads'
  const peakOf = pid => Number(/VmHWM:\\s*(\\d+)/.exec(readFileSync('/proc/' + pid + '/status', 'utf8'))?.[1] ?? 0)
  if (isMainThread) {
    process.stderr.isTTY = true
    let children = 0
    subscribe('child_process', ({ process: child }) => {
      const kill = child.kill.bind(child)
      child.kill = signal => {
        if (child.exitCode === null && child.signalCode === null) children += peakOf(child.pid)
        return kill(signal)
      }
    })
    process.on('exit', () => writeSync(2, '\\npeak ' + peakOf('self') + ' ' + children))
  }`)}`

async function runCommand(...argv: readonly string[]) {
  const beganAt = performance.now()
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [
    '--import',
    preload,
    executable,
    ...argv,
  ])
  const seconds = (performance.now() - beganAt) / 1000
  const [, own, children] = /peak (\d+) (\d+)$/.exec(stderr) ?? []
  if (own === undefined || !/% \| \d+ events/.test(stderr))
    throw new Error(`${argv[0]} showed no progress bar, or did not report its memory: ${stderr}`)
  return { stdout, seconds, ownBytes: Number(own) * 1024, childBytes: Number(children) * 1024 }
}

async function countEvents(dataDir: string, expected: number) {
  const statement = 'select count(*) from events'
  const { stdout, seconds, ownBytes, childBytes } = await runCommand(
    'sql',
    '--events',
    statement,
    '--csv',
    '--data-dir',
    dataDir,
  )
  if (stdout !== `count(*)\n${expected}\n`) throw new Error(`expected ${expected} events: ${stdout}`)
  if (childBytes === 0) throw new Error('the memory of the child process was not measured')
  return { seconds, bytes: ownBytes + childBytes }
}

await runPart(async ({ folder, historyFolder, events }, cleanUp) => {
  const fill = async (count: number): Promise<string> => {
    const location = join(historyFolder ?? folder, `sql-events-${count}`)
    return (await fillHistory(location, { events: count, rowsOnly: true, print: () => {} })).rows
  }
  const short = await fill(events / 10)
  const long = await fill(events)

  async function measure(source: string): Promise<Row> {
    const tenth = await countEvents(join(short, nodeName), events / 10)
    const file = join(folder, 'events.ndjson')
    const exported = await runCommand('export', file, '--data-dir', join(long, nodeName))
    rmSync(file)
    const { seconds, bytes } = await countEvents(join(long, nodeName), events)
    return row('sql-events', `${formatCount(events)} events from ${source}`, {
      export: inSeconds(exported.seconds),
      sql: inSeconds(seconds),
      'ratio of the times': atMost(2, plain(seconds / exported.seconds)),
      memory: inMegabytes(bytes),
      'memory ÷ that for a tenth of the events': atMost(1.5, plain(bytes / tenth.bytes)),
    })
  }

  const stopped = await measure('a data directory')
  const nodes = await Promise.all([short, long].map(one => startChildNode(one, nodeName, cleanUp)))
  const running = await measure('a running node')
  for (const node of nodes) await node.signal('SIGTERM')
  return [running, stopped]
})
