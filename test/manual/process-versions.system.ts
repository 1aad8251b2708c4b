// Follows the recipes for changing a running process manager.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { blocksOf, stepsOf } from './support/page.ts'
import { createBankProject, quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

const page = 'docs/build/process-managers.md#change-a-running-process-manager'

/** Each account is charged by exactly one process manager, and an account from before the cut-over can still be closed. */
const cutOverTest = `
  import test from 'node:test'
  import { send } from 'glyn-node'
  import { eventsOf, givenProcess } from 'glyn-node/testing'
  import bankAccount from '../config/aggregates/bank-account.ts'
  import accountFees from '../config/processes/account-fees.ts'
  import fees from '../config/processes/fees.ts'

  const charge = send(bankAccount, 'ann', { type: 'WithDrawMoney', data: { amount: 5 } })
  const closed = eventsOf(bankAccount, 'ann', [{ type: 'AccountClosed', data: {} }])
  for (const [time, owner] of [['2027-02-28T00:00:00Z', fees], ['2027-03-01T00:00:00Z', accountFees]] as const)
    test(time, () => {
      const opened = eventsOf(bankAccount, 'ann', [{ type: 'AccountOpened', data: {}, time }])
      for (const process of [fees, accountFees])
        givenProcess(process, opened).after('30d').then(process === owner ? [charge] : []).when(closed).after('90d').then([])
    })`

t.test(page, async t => {
  const project = await createBankProject(t, page)
  await follow(t, project, stepsOf(page))
  const guard = quotedIn(page, "if (type === 'AccountOpened' && isAfterCutOver(time)) return []")
  const fees = blocksOf(page, 'Rename a timer')[0]?.text ?? ''
  const edited = fees.replace(
    'react(state, { type, aggregate: { id } }) {',
    `react(state, { type, time, aggregate: { id } }) {\n${guard}`,
  )
  project.save('config/processes/fees.ts', `import { isAfterCutOver } from './_cut-over.ts'\n${edited}`)
  project.save('test/cut-over.test.ts', cutOverTest)
  await check(t, project, 'node --test test/cut-over.test.ts', { output: /pass 2$/m })
})
