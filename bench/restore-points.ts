// What a restore point costs: three nodes take a thousand commands a second, and one restore point after the other is made. Run it by itself:
// `node bench/restore-points.ts`.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { NodeApi } from '../src/api/node-api.ts'
import { readBackup } from '../src/features/backup/read-backup.ts'
import { accepted, ledAsWanted, openAccounts, settled, startChildNode, startLibraryNode } from './nodes.ts'
import { accountId } from './settings.ts'

const commandsPerSecond = 1000
const accounts = 500
const warmUpMs = 15_000
const points = 50
const everyMs = 500
/** Commands that were under way while a restore point was made are compared with the others. */
interface Sent {
  readonly atMs: number
  readonly tookMs: number
}

const folder = mkdtempSync(join(tmpdir(), 'glyn-bench-'))
const cleaners: (() => unknown)[] = []
const cleanUp = (clean: () => unknown): void => void cleaners.unshift(clean)
try {
  const node = await startLibraryNode(folder, cleanUp)
  for (const name of ['b', 'c']) await startChildNode(folder, name, cleanUp, node.addresses())
  await settled(node, 3)
  await ledAsWanted(node)
  await openAccounts(node, accounts)

  const sent: Sent[] = []
  const load = startLoad(node, sent)
  await wait(warmUpMs)
  sent.length = 0
  const made: { readonly fromMs: number; readonly toMs: number; readonly closedMs: number }[] = []
  for (let number = 0; number < points; number += 1) {
    const fromMs = performance.now()
    const closedMs = await makeOne(node)
    made.push({ fromMs, toMs: performance.now(), closedMs })
    await wait(everyMs)
  }
  await load.stop()
  const isDuring = ({ atMs, tookMs }: Sent): boolean =>
    made.some(({ fromMs, toMs }) => atMs <= toMs && atMs + tookMs >= fromMs)
  const during = sent.filter(isDuring).map(({ tookMs }) => tookMs)
  const others = sent.filter(one => !isDuring(one)).map(({ tookMs }) => tookMs)
  const closed = made.map(({ closedMs }) => closedMs)
  const whole = made.map(({ fromMs, toMs }) => toMs - fromMs)
  process.stdout.write(
    [
      `partitions closed for    ${describe(closed)}`,
      `restore point made in    ${describe(whole)}`,
      `commands meanwhile       ${describe(during)}, ${during.length} of them`,
      `commands at other times  ${describe(others)}, ${others.length} of them`,
      '',
    ].join('\n'),
  )
} finally {
  for (const clean of cleaners) await clean()
  rmSync(folder, { recursive: true, force: true })
}

/** The header of a backup comes once there is one; the rest of it is not read. */
async function makeOne(node: NodeApi): Promise<number> {
  for await (const part of readBackup(node.backup(), 'the backup')) {
    if (part.type !== 'header') break
    const point = part.header.restorePoint
    if (point?.isMade !== true) throw new Error(`there is no restore point: ${point?.why}`)
    return point.closedMs
  }
  throw new Error('the backup has no header')
}

/** So many a second, whether the earlier ones are answered or not. */
function startLoad(node: NodeApi, sent: Sent[]): { stop(): Promise<void> } {
  const beganMs = performance.now()
  let count = 0
  let failure: unknown
  const underWay = new Set<Promise<void>>()
  const timer = setInterval(() => {
    const due = ((performance.now() - beganMs) / 1000) * commandsPerSecond
    for (; count < due; count += 1) {
      const atMs = performance.now()
      const one = accepted(node, accountId(count % accounts), 'DepositMoney', { amount: 1 }).then(
        () => void sent.push({ atMs, tookMs: performance.now() - atMs }),
        (error: unknown) => {
          failure ??= error
        },
      )
      underWay.add(one)
      void one.then(() => underWay.delete(one))
    }
  }, 1)
  return {
    async stop() {
      clearInterval(timer)
      await Promise.all(underWay)
      if (failure !== undefined) throw failure
    },
  }
}

function describe(values: readonly number[]): string {
  const sorted = [...values].sort((a, b) => a - b)
  const at = (share: number): string =>
    (sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0).toFixed(1)
  return `p50 ${at(0.5)} ms, p99 ${at(0.99)} ms, longest ${at(1)} ms`
}

function wait(ms: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, ms))
}
