// Times an empty node that fills its cache from PostgreSQL, against `restore` of the same history from a backup file. Both
// times include the start of the process. The second history is five times as long, which must not raise the memory.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { executable } from '../test/support/executable.ts'
import { fillNode } from './fill-store.ts'
import { libraryBank } from './load/glyn-bank.ts'
import { type ChildNode, clientOf, settled, startChildNode } from './nodes.ts'
import { createDatabase, startPostgres } from './postgres.ts'
import {
  atLeast,
  atMost,
  formatCount,
  inMegabytes,
  inSeconds,
  plain,
  type Row,
  row,
} from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'
import { accountId } from './settings.ts'

const runCommand = (...args: readonly string[]) =>
  promisify(execFile)(process.execPath, [executable, ...args], { timeout: 600_000 })

async function timed<Result>(work: () => Promise<Result>): Promise<[seconds: number, result: Result]> {
  const startedMs = performance.now()
  const result = await work()
  return [(performance.now() - startedMs) / 1000, result]
}

/** A node reports no metrics before it is ready, so Linux must supply the peak. */
const peakBytesOf = (node: ChildNode): number =>
  1024 * Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${node.pid()}/status`, 'utf8'))?.[1])

await runPart(async (settings, cleanUp) => {
  const { accounts, restoreEvents } = settings
  const server = await startPostgres(settings.folder, cleanUp)
  const rows: Row[] = []

  /** Returns the node's peak memory. */
  async function measureHistory(events: number): Promise<number> {
    const scope = createScope(cleanUp)
    const folder = join(settings.folder, `events-${events}`)
    await fillNode(folder, { events, accounts })
    const source = await startChildNode(folder, 'library-node', scope.cleanUp)
    await settled(source, 1)
    const file = join(folder, 'bank.backup')
    await runCommand('backup', file, '--data-dir', join(folder, 'library-node'))
    await source.signal('SIGTERM')
    const store = await createDatabase(server, `events_${events}`)
    await runCommand('restore', file, '--data-dir', join(folder, 'uploaded'), '--store', store)

    const [restoreSeconds] = await timed(() =>
      runCommand('restore', file, '--data-dir', join(folder, 'restored')),
    )
    const [fillSeconds, node] = await timed(() =>
      startChildNode(folder, 'empty', scope.cleanUp, { flags: ['--store', store] }),
    )
    const peakBytes = peakBytesOf(node)
    const balance = await libraryBank(clientOf(node, scope.cleanUp)).storedBalance(accountId(0))
    if (balance !== Math.ceil(events / accounts))
      throw new Error(`the filled cache has a balance of ${balance}`)
    await scope.end()

    const label = `${formatCount(events)} events`
    rows.push(
      row('log-cache', label, {
        'until the node is ready': inSeconds(fillSeconds),
        'peak memory': inMegabytes(peakBytes),
        '`restore`': inSeconds(restoreSeconds),
      }),
      row('ratios', `speed of filling a cache ÷ speed of \`restore\`, ${label}`, {
        value: atLeast(0.7, plain(restoreSeconds / fillSeconds)),
      }),
    )
    return peakBytes
  }

  const short = await measureHistory(restoreEvents)
  const long = await measureHistory(5 * restoreEvents)
  const value = atMost(1.25, plain(long / short))
  return [...rows, row('ratios', 'peak memory of filling a cache, five times the history ÷ once', { value })]
})
