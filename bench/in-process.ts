// Measures one node that is embedded in the process that sends the commands. There is no network and no read model.
import { measureBank, rateRow } from './load/driver.ts'
import { libraryBank } from './load/glyn-bank.ts'
import { startLibraryNode } from './nodes.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

await runPart(async (settings, cleanUp) => {
  const bank = libraryBank(await startLibraryNode(settings.folder, cleanUp))
  return [rateRow('variants', labels.inProcess, await measureBank(bank, settings))]
})
