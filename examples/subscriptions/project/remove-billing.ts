// `npm run remove-billing` deletes the billing demo, including this file. Sign-in, organisations and tickets remain.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'

function edit(file: string, change: (text: string) => string) {
  if (existsSync(file)) writeFileSync(file, change(readFileSync(file, 'utf8')))
}

for (const file of ['config/users.ts', 'web/organisations.tsx', 'start.ts'])
  edit(file, text => text.replace(/^.*\/[/*] billing demo.*\r?\n/gm, ''))
for (const file of ['development.env', 'README.md'])
  edit(file, text =>
    text.replace(/^\s*## The billing demo.*/ms, '').replace(/^.*WEBHOOK_SECRET.*\r?\n/gm, ''),
  )
edit('package.json', text => {
  const manifest = JSON.parse(text)
  for (const script of ['pay', 'remove-billing']) delete manifest.scripts[script]
  return `${JSON.stringify(manifest, null, 2)}\n`
})

for (const path of [
  'config/_billing-grants.ts',
  'config/_webhook-signature.ts',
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
