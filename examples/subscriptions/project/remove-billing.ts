// `npm run remove-billing` deletes the billing demo, including this file. Sign-in, organisations, tickets and
// the webhook verifier remain.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'

function edit(file: string, change: (text: string) => string) {
  if (existsSync(file)) writeFileSync(file, change(readFileSync(file, 'utf8')))
}

for (const file of ['config/users.ts', 'web/organisations.tsx', 'start.ts'])
  edit(file, text => text.replace(/^.*\/[/*] billing demo.*\r?\n/gm, ''))
edit('web/style.css', text => text.replace(/^\s*\/\* The billing demo.*/ms, ''))
edit('README.md', text =>
  text.replace(/^\s*## The billing demo.*/ms, '').replace(/^ *WEBHOOK_SECRET=.*\r?\n/m, ''),
)
edit('package.json', text => {
  const manifest = JSON.parse(text)
  for (const script of ['pay', 'remove-billing']) delete manifest.scripts[script]
  return `${JSON.stringify(manifest, null, 2)}\n`
})

for (const path of [
  'config/_billing-grants.ts',
  'config/aggregates/subscription.ts',
  'config/processes/billing.ts',
  'config/queries/invoices.ts',
  'config/queries/plans.ts',
  'config/routes/payment-webhook.ts',
  'release-1',
  'test/billing.test.ts',
  'test/subscriptions.test.ts',
  'web/billing.tsx',
  'pay.ts',
  'remove-billing.ts',
]) {
  rmSync(path, { recursive: true, force: true })
  console.log(`removed ${path}`)
}
if (existsSync('config/processes') && readdirSync('config/processes').length === 0)
  rmSync('config/processes', { recursive: true })
