// A libp2p client that stays connected: `node paying-client.ts <peer> <secret file>`. For each line of its input, it pays
// into the accounts on that line, and prints their balances.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { startPeerClient } from '../../src/client/start-peer-client.ts'
import { silentLog } from '../../src/core/log.ts'

const [peer, secretFile] = process.argv.slice(2)
const options = { timeoutMs: 60_000 }
const client = await startPeerClient({
  peer,
  scope: 'default',
  secret: readFileSync(secretFile),
  log: silentLog,
})
for await (const line of createInterface({ input: process.stdin })) {
  const paying = line.split(' ').map(async id => {
    await client.execute('bank_account', id, { type: 'DepositMoney', data: { amount: 1 } }, options)
    return (await client.loadAggregate('bank_account', id, options)).state.balance
  })
  process.stdout.write(`${JSON.stringify(await Promise.all(paying))}\n`)
}
await client.close()
