// Measures commands on a node with one healthy query, and on a node that also has a query in an endless loop.
import { join } from 'node:path'
import { measureBank, rateRow } from './load/driver.ts'
import { libraryBank } from './load/glyn-bank.ts'
import { startLibraryNode } from './nodes.ts'
import { countingQuery, writeQuery } from './query-files.ts'
import { atLeast, median, plain, row } from './report/figures.ts'
import { createScope, runPart } from './run-part.ts'

/** The node terminates this query's thread after 10 s and restarts it, and then it loops again. */
const loopingQuery = `
import { defineQuery } from 'glyn-node'
export default defineQuery({ name: 'looping', handle() { for (;;) {} } })
`

await runPart(async (settings, cleanUp) => {
  async function measureNode(hasLoop: boolean) {
    const folder = join(settings.folder, hasLoop ? 'looping' : 'healthy')
    writeQuery(folder, 'counting.ts', countingQuery('counting'))
    if (hasLoop) writeQuery(folder, 'looping.ts', loopingQuery)
    const scope = createScope(cleanUp)
    const node = await startLibraryNode(folder, scope.cleanUp)
    const samples = await measureBank(libraryBank(node), { ...settings, inFlight: [32] })
    const loop = (await node.status()).queries.find(({ name }) => name === 'looping')
    const isStuck = loop !== undefined && loop.lag > 0 && loop.ratePerSecond === 0
    if (hasLoop && !isStuck) throw new Error(`the looping query did not loop: ${JSON.stringify(loop)}`)
    await scope.end()
    return median(samples, ({ perSecond }) => perSecond)
  }
  const [healthy, looping] = [await measureNode(false), await measureNode(true)]
  return [
    rateRow('isolation', 'commands per second with one healthy query', [healthy]),
    rateRow('isolation', 'the same with a looping query added', [looping]),
    row('ratios', 'commands with a looping query ÷ without it', {
      value: atLeast(0.5, plain(looping.perSecond / healthy.perSecond)),
    }),
  ]
})
