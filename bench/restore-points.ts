// Measures what restore points cost: three nodes take 1,000 commands per second while restore points are made.
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeApi } from '../src/api/node-api.ts'
import { readBackup } from '../src/features/backup/read-backup.ts'
import { percentile } from './measure.ts'
import { accepted, ledAsWanted, openAccounts, settled, startChildNode, startLibraryNode } from './nodes.ts'
import { inMs, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'
import { accountId } from './settings.ts'

const commandsPerSecond = 1000
const intervalMs = 500

interface Span {
  readonly fromMs: number
  readonly toMs: number
}

await runPart(async ({ folder, accounts, compileMs, durationMs }, cleanUp) => {
  const node = await startLibraryNode(folder, cleanUp)
  for (const name of ['b', 'c']) await startChildNode(folder, name, cleanUp, { bootstrap: node.addresses() })
  await settled(node, 3)
  await ledAsWanted(node)
  await openAccounts(node, accounts)

  const commands: Span[] = []
  const load = startLoad(node, accounts, commands)
  cleanUp(() => load.stop())
  await sleep(2 * compileMs)
  commands.length = 0
  const points: (Span & { readonly closedMs: number })[] = []
  while (points.length < (10 * durationMs) / intervalMs) {
    const fromMs = performance.now()
    const closedMs = await makeRestorePoint(node)
    points.push({ fromMs, toMs: performance.now(), closedMs })
    await sleep(intervalMs)
  }
  await load.stop()
  const overlaps = (command: Span): boolean =>
    points.some(({ fromMs, toMs }) => command.fromMs <= toMs && command.toMs >= fromMs)
  const lengthOf = ({ fromMs, toMs }: Span): number => toMs - fromMs
  return [
    describe(
      'the partitions are closed for',
      points.map(({ closedMs }) => closedMs),
    ),
    describe('a restore point takes', points.map(lengthOf)),
    describe('a command during a restore point takes', commands.filter(overlaps).map(lengthOf)),
    describe('other commands take', commands.filter(one => !overlaps(one)).map(lengthOf)),
  ]
})

/** A backup sends its header once it has a restore point, so the rest is not read. */
async function makeRestorePoint(node: NodeApi): Promise<number> {
  for await (const part of readBackup(node.backup(), 'the backup')) {
    if (part.type !== 'header') break
    const point = part.header.restorePoint
    if (point?.isMade !== true) throw new Error(`there is no restore point: ${point?.why}`)
    return point.closedMs
  }
  throw new Error('the backup has no header')
}

/** An open loop: a slow command does not delay the next one. */
function startLoad(node: NodeApi, accounts: number, commands: Span[]): { stop(): Promise<void> } {
  const beganMs = performance.now()
  let count = 0
  let failure: unknown
  const inFlight = new Set<Promise<void>>()
  const timer = setInterval(() => {
    const due = ((performance.now() - beganMs) / 1000) * commandsPerSecond
    for (; count < due; count += 1) {
      const fromMs = performance.now()
      const one = accepted(node, accountId(count % accounts), 'DepositMoney', { amount: 1 }).then(
        () => void commands.push({ fromMs, toMs: performance.now() }),
        (error: unknown) => {
          failure ??= error
        },
      )
      inFlight.add(one)
      void one.then(() => inFlight.delete(one))
    }
  }, 1)
  return {
    async stop() {
      clearInterval(timer)
      await Promise.all(inFlight)
      const error = failure
      failure = undefined
      if (error !== undefined) throw error
    },
  }
}

function describe(label: string, values: readonly number[]): Row {
  const sorted = values.toSorted((a, b) => a - b)
  const at = (share: number) => inMs(percentile(sorted, share))
  return row('restore-points', label, { p50: at(0.5), p99: at(0.99), longest: at(1) })
}
