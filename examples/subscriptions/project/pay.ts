// `npm run pay acme 1 1200` stands in for the payment provider, and sends the signed webhook for a paid invoice.
import { sign } from './config/_webhook-signature.ts'

const [customer, invoice, cents, site = `http://127.0.0.1:${process.env['PORT'] ?? 3000}`] =
  process.argv.slice(2)
if (cents === undefined) {
  console.error('Usage: npm run pay <organisation> <invoice number> <cents> [address of the site]')
  process.exit(2)
}

const data = { customer, invoice: Number(invoice), cents: Number(cents) }
const body = JSON.stringify({ type: 'invoice.paid', data })
const response = await fetch(new URL('/webhooks/payments', site), {
  method: 'POST',
  headers: { 'content-type': 'application/json', ...sign(`${customer}-${invoice}-${cents}`, body) },
  body,
  signal: AbortSignal.timeout(60_000),
})
console.log(response.status, await response.text())
process.exitCode = response.ok ? 0 : 1
