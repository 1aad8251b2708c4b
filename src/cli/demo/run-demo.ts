// Runs the demo's phases in order while periodically reporting the state of the nodes.
import type { Io } from '../io.ts'
import { closeBooks } from './compare.ts'
import { createDemoNode } from './demo-node.ts'
import type { Deposits } from './deposits.ts'
import { beginDeposits, formCluster, killLeader, startAgain, watchDeposits } from './phases.ts'
import { pollNodes } from './poll-nodes.ts'
import { createStage, type DemoOptions, type Stage } from './stage.ts'
import { pause } from './within.ts'

const pictureMs = 500

/** Returns true if the final sums are correct. All child processes have exited when the promise settles. */
export async function runDemo(io: Io, options: DemoOptions): Promise<boolean> {
  const nodes = ['node-1', 'node-2', 'node-3'].map(name => createDemoNode(io, options.folder, name))
  const over = new AbortController()
  const signal = AbortSignal.any([options.signal, over.signal])
  const stage = createStage(nodes, { ...options, signal })
  let deposits: Deposits | null = null
  const play = async (): Promise<boolean> => {
    await formCluster(stage)
    deposits = await beginDeposits(stage)
    await watchDeposits(stage, deposits)
    await startAgain(stage, deposits, await killLeader(stage, deposits))
    return await closeBooks(stage, deposits)
  }
  try {
    return await Promise.race([play(), showPictures(stage, () => deposits?.acknowledged() ?? 0)])
  } finally {
    over.abort(new Error('the demo is over'))
    await Promise.all(nodes.map(node => node.kill()))
    await Promise.all(nodes.map(({ client }) => client.close()))
  }
}

/** Runs until the signal is aborted. */
async function showPictures(
  { nodes, seconds, signal, report }: Stage,
  acknowledgedNow: () => number,
): Promise<never> {
  let before = { at: 0, acknowledged: 0 }
  for (;;) {
    const seen = await pollNodes(nodes)
    const now = { at: seconds(), acknowledged: acknowledgedNow() }
    signal.throwIfAborted()
    await report({
      event: 'picture',
      seconds: Math.round(now.at * 10) / 10,
      acknowledged: now.acknowledged,
      perSecond: Math.round((now.acknowledged - before.acknowledged) / (now.at - before.at)),
      nodes: seen.nodes,
    })
    before = now
    await pause(pictureMs, signal)
  }
}
