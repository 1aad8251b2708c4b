// The PostgreSQL store and the queue in front of it, in this process: appends of one deposit each, with the expected sequence and a
// command id. What else a node adds is not in it; what Emmett does more for each command, reading the stream, is not in it either.

import { bytesOf, createSharedAppends, type UnitAnswer } from '../src/aggregates/shared-appends.ts'
import { createCommandId } from '../src/api/command-id.ts'
import { partitionOf } from '../src/core/partition-of.ts'
import { systemClock } from '../src/platform/system-clock.ts'
import { postgresStore } from '../src/store/postgres/postgres-store.ts'
import { type Measurement, measure } from './measure.ts'
import { startPostgres } from './postgres.ts'
import { accountId, compiledId, runPart } from './settings.ts'

const partitions = 32

await runPart(async ({ folder, accounts, inFlight, compileMs, warmUpMs, durationMs }, cleanUp) => {
  const store = postgresStore({ connectionString: await startPostgres(folder, cleanUp) })
  cleanUp(() => store.close())
  await store.open({ scope: 'bench', partitions })
  const queue = createSharedAppends({ store, clock: systemClock })
  cleanUp(() => queue.stop())
  const sendTo = (idOf: (number: number) => string): ((number: number) => Promise<void>) => {
    const sequences = new Array<number>(accounts).fill(0)
    return async number => {
      const account = number % accounts
      const aggregate = { type: 'bank_account', id: idOf(account) }
      const expectedSequence = sequences[account] ?? 0
      // No two appends of one account are under way: there are more accounts than callers.
      sequences[account] = expectedSequence + 1
      const append = {
        partition: partitionOf(aggregate, partitions),
        aggregate,
        expectedSequence,
        commandId: createCommandId(),
        timeMs: Date.now(),
        metadata: '{}',
        events: [
          {
            type: 'CustomerDepositedCash',
            version: 1,
            data: `{"amount":1,"balance":${expectedSequence + 1}}`,
          },
        ],
      }
      const result = await new Promise<UnitAnswer>(settle => {
        queue.add({
          lane: aggregate.id,
          owner: { isStale: false },
          appends: [append],
          bytes: bytesOf(append),
          settle,
        })
      })
      if (result.type !== 'appended') throw new Error(`an append was refused: ${JSON.stringify(result)}`)
    }
  }
  await measure({ inFlight: 32, warmUpMs: compileMs, durationMs: 1, send: sendTo(compiledId) })
  const found: Measurement[] = []
  for (const callers of inFlight) {
    const send = sendTo(number => `${callers}-${accountId(number)}`)
    found.push(await measure({ inFlight: callers, warmUpMs, durationMs, send }))
  }
  return found
})
