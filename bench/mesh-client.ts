// Measures three nodes without a read model through the libp2p client, which sends each command to its leader.
import { connect } from '../src/client/connect.ts'
import { measureBank, rateRow } from './load/driver.ts'
import { libraryBank, startHttpCluster } from './load/glyn-bank.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const { nodes } = await startHttpCluster(settings.folder, cleanUp, { nodes: 3, queries: [] })
  const members = nodes.flatMap(({ addresses }) => addresses)
  const client = await connect(members, { scope: 'bench' })
  cleanUp(() => client.close())
  const samples = await measureBank(libraryBank(client), { ...settings, compileMs: 2 * settings.compileMs })
  return [rateRow('variants', labels.meshClient, samples)]
})
