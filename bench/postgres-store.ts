// Measures the PostgreSQL store and its append queue without a node. Each append is one deposit, with an expected
// sequence and a command id.

import { bytesOf, createSharedAppends, type UnitAnswer } from '../src/aggregates/shared-appends.ts'
import { createCommandId } from '../src/api/commands/command-id.ts'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import { systemClock } from '../src/platform/system-clock.ts'
import { postgresStore } from '../src/store/postgres/postgres-store.ts'
import { rateRow } from './load/driver.ts'
import { type Measurement, measure } from './measure.ts'
import { startPostgres } from './postgres.ts'
import { runPart } from './run-part.ts'
import { accountId, extraAccountId } from './settings.ts'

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
      // An account has at most one append in flight, because there are more accounts than callers.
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
  await measure({ inFlight: 32, warmUpMs: compileMs, durationMs: 1, send: sendTo(extraAccountId) })
  const found: Measurement[] = []
  for (const callers of inFlight) {
    const send = sendTo(number => `${callers}-${accountId(number)}`)
    found.push(await measure({ inFlight: callers, warmUpMs, durationMs, send }))
  }
  return [rateRow('variants', 'appends of the PostgreSQL store, without a node', found)]
})
