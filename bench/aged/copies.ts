// Work that writes the whole history again.
import { inMegabytes, inSeconds, plain } from '../report/figures.ts'
import {
  type Cases,
  queriesCaughtUp,
  runCli,
  type ShopNode,
  startSettled,
  startShop,
  storeBytes,
  until,
  writtenBytes,
} from './shop-node.ts'
import { perStep } from './workload.ts'

const partitionsOf = async (node: ShopNode): Promise<readonly { term: number; voters: string[] }[]> =>
  (await node.get<{ partitions: { term: number; voters: string[] }[] }>('/v1/cluster?own=true')).partitions

const sumOfTerms = async (node: ShopNode): Promise<number> =>
  (await partitionsOf(node)).reduce((sum, { term }) => sum + term, 0)

export const copies = {
  /** Two nodes join a third. The bytes are their mean. Each leadership that moves to them needs one new term. */
  async join(shop) {
    const source = await startSettled(shop)
    const termsBefore = await sumOfTerms(source)
    const startedMs = performance.now()
    const config = `${shop.folder}/config`
    const joined = await Promise.all(
      ['second', 'third'].map(name => startShop(shop, { name, config, bootstrap: source.addresses })),
    )
    await until('three voters in every partition', async () =>
      (await partitionsOf(source)).every(({ voters }) => voters.length === 3),
    )
    await Promise.all(joined.map(node => queriesCaughtUp(node)))
    const meanOf = (bytesOf: (node: ShopNode) => number): number =>
      joined.reduce((sum, node) => sum + bytesOf(node), 0) / joined.length
    return {
      time: inSeconds((performance.now() - startedMs) / 1000),
      written: inMegabytes(meanOf(node => writtenBytes(node.pid()))),
      'of these to the store': inMegabytes(meanOf(storeBytes)),
      'new terms': plain((await sumOfTerms(source)) - termsBefore),
    }
  },

  /** It includes saving and checking the keys. */
  async 'idle backup'(shop) {
    await startSettled(shop)
    const startedMs = performance.now()
    const bytes = await runCli(shop, 'backup', 'shop.backup', '--data-dir', 'data')
    const seconds = (performance.now() - startedMs) / 1000
    const rate = plain((shop.steps * perStep.events) / seconds)
    return { time: inSeconds(seconds), written: inMegabytes(bytes), 'events per second': rate }
  },

  async restore(shop) {
    const source = await startSettled(shop)
    await runCli(shop, 'backup', 'shop.backup', '--data-dir', 'data')
    await source.signal('SIGTERM')
    const startedMs = performance.now()
    const bytes = await runCli(shop, 'restore', 'shop.backup', '--data-dir', 'restored')
    return { time: inSeconds((performance.now() - startedMs) / 1000), written: inMegabytes(bytes) }
  },
} satisfies Cases
