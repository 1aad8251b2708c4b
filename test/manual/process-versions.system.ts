// Follows the recipes for changing a running process manager.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { createGuideProject } from './support/guide.ts'
import { stepsOf } from './support/page.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(900_000)

const page = 'docs/build/process-migrations.md'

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
  const project = await createGuideProject(t)
  await follow(t, project, stepsOf(page))
  const guard = quotedIn(
    page,
    "if (event.type === 'AccountOpened' && Date.parse(event.time) >= cutover) return []",
  )
  const fees = project
    .read('config/processes/fees.ts')
    .replace('react(_state, event) {', `$&\nconst cutover = Date.parse('2027-03-01T00:00:00Z')\n${guard}`)
  const successor = fees
    .replace("name: 'fees'", "name: 'account-fees'")
    .replace('correlate: event => ', "$&'account-' + ")
    .replace('>= cutover', '< cutover')
  project.save('config/processes/fees.ts', fees)
  project.save('config/processes/account-fees.ts', successor)
  project.save('test/cut-over.test.ts', cutOverTest)
  await check(t, project, 'node --test test/cut-over.test.ts', { output: /pass 2$/m })
})
