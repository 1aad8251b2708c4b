// Sets a verification beside a rebuild of the same query: in alternating turns, alone and under a load of commands.
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { percentile } from '../measure.ts'
import { inMegabytes, inSeconds, plain } from '../report/figures.ts'
import { type Cases, runCli, type ShopNode, startSettled } from './shop-node.ts'

const turns = 3
const inFlight = 32

const median = (values: readonly number[]): number =>
  percentile(
    values.toSorted((a, b) => a - b),
    0.5,
  )

const residentBytes = (node: ShopNode): number =>
  1024 * Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${node.pid()}/status`, 'utf8'))?.[1])

async function measure(node: ShopNode, callers: number, work: () => Promise<unknown>) {
  const id = randomUUID()
  let [commands, bytes, isDone] = [0, 0, false]
  const sampling = setInterval(() => {
    bytes = Math.max(bytes, residentBytes(node))
  }, 100)
  const load = Array.from({ length: callers }, async (_, caller) => {
    for (; !isDone; commands += 1) await node.note(`${id}-${caller}`, {})
  })
  const startedMs = performance.now()
  await work().finally(() => {
    isDone = true
    clearInterval(sampling)
  })
  const seconds = (performance.now() - startedMs) / 1000
  await Promise.all(load)
  return { seconds, bytes, rate: commands / seconds }
}

export const verification: Cases = {
  async verification(shop) {
    const node = await startSettled(shop)
    // `verify` exits with 0 only if the result is equal.
    const pair = async (callers: number) => {
      const run = (action: string) =>
        measure(node, callers, () => runCli(shop, 'queries', action, 'orders', '--data-dir', 'data'))
      return { rebuild: await run('rebuild'), verify: await run('verify') }
    }
    const alone: Awaited<ReturnType<typeof pair>>[] = []
    for (let turn = 0; turn < turns; turn += 1) alone.push(await pair(0))
    // These turns come last, because their commands lengthen the history.
    const loaded: typeof alone = []
    for (let turn = 0; turn < turns; turn += 1) loaded.push(await pair(inFlight))
    const ratio = (pairs: typeof loaded, figure: 'seconds' | 'bytes' | 'rate') =>
      plain(median(pairs.map(({ rebuild, verify }) => verify[figure] / rebuild[figure])))
    return {
      time: inSeconds(median(alone.map(({ verify }) => verify.seconds))),
      'time ÷ rebuild': { ...ratio(alone, 'seconds'), required: { max: 1.5 } },
      memory: inMegabytes(median(alone.map(({ verify }) => verify.bytes))),
      'memory ÷ rebuild': ratio(alone, 'bytes'),
      'command rate ÷ rebuild': { ...ratio(loaded, 'rate'), required: { min: 0.9 } },
    }
  },
}
