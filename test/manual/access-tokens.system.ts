// Follows the page about access tokens, with one node that requires a token.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { openAccount } from './support/node-api.ts'
import { stepsOf } from './support/page.ts'
import { createBankProject } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/operate/access-tokens.md', async t => {
  const project = await createBankProject(t, t.name)
  async function depositAsBilling(): Promise<void> {
    await openAccount(project, 'acc-1')
    const deposit = 'npx glyn-node send-command bank_account acc-1 DepositMoney amount:=5'
    await check(t, project, `${deposit} --url http://127.0.0.1:8080 --http-token-file billing.token`, {
      output: /^accepted bank_account\/acc-1 is at sequence 2/,
    })
  }
  await follow(t, project, stepsOf(t.name), {
    WithDrawMoney: { before: depositAsBilling, exitCode: 2 },
    'token list': { output: /^billing .*query balance/ms },
  })
})
