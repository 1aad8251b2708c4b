// DBOS in this process, with the workflow of `bench/workflow-app.ts` and its default settings.
import { DBOS } from '@dbos-inc/dbos-sdk'
import { noteSoftware } from '../run-part.ts'
import type { CleanUp } from '../settings.ts'
import type { Count } from '../workflow-app.ts'
import { versionOf } from './installed.ts'

export async function startDbos(systemDatabaseUrl: string, cleanUp: CleanUp): Promise<Count> {
  noteSoftware(`DBOS ${versionOf('@dbos-inc/dbos-sdk')}`)
  const workflow = DBOS.registerWorkflow(
    async (steps: number) => {
      let count = 0
      while (count < steps) count = await DBOS.runStep(async () => count + 1, { name: 'add' })
      return count
    },
    { name: 'count' },
  )
  // DBOS logs to stdout, which carries the part's result.
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl, logLevel: 'error' })
  await DBOS.launch()
  cleanUp(() => DBOS.shutdown())
  return workflow
}
