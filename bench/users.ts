// Compares the commands of 1,000 signed-in users with those of one access token. Both go to the same node and the same
// accounts, and take turns, so that a change in the machine's speed affects both.
import { generateKeyPairSync } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SignJWT } from 'jose'
import { createDriver } from './load/driver.ts'
import { startHttpCluster } from './load/glyn-bank.ts'
import { createHttpClient } from './load/http-client.ts'
import { createConfig, usageOf } from './nodes.ts'
import { inFlightColumn, inMicros, plain, type Row, row } from './report/figures.ts'
import { labels } from './report/labels.ts'
import { runPart } from './run-part.ts'

const users = 1000
const loads = [32, 256]
const jwt = { issuer: 'https://login.example.org', audience: 'bank' }

/** Users may read their events, so that their outcomes are as large as those of the token. No rate limit is reached. */
const rulesWith = (key: object): string => `import { defineUsers } from 'glyn-node'
import { z } from 'glyn-node/zod'
export default defineUsers({
  jwt: ${JSON.stringify({ ...jwt, jwks: { keys: [key] } })},
  claims: z.object({ account: z.string(), role: z.enum(['owner', 'viewer']) }),
  limits: { requestsPerSecond: 10_000 },
  may: ({ account, role }, allow) => [
    allow.query('balance', 'get', { id: account }),
    allow.load('bank_account', account),
    allow.events('bank_account', account),
    role === 'owner' && allow.execute('bank_account', account, ['OpenAccount', 'WithDrawMoney', 'DepositMoney']),
  ],
})`

await runPart(async (settings, cleanUp) => {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  writeFileSync(
    join(createConfig(settings.folder), 'users.ts'),
    rulesWith(publicKey.export({ format: 'jwk' })),
  )
  const queries = ['balance.ts', 'last-seen.ts']
  const cluster = await startHttpCluster(settings.folder, cleanUp, { nodes: 1, queries, flags: ['--users'] })
  const client = createHttpClient(cluster.nodes[0]?.http ?? '')
  cleanUp(() => client.close())
  const driver = createDriver(cluster.bank, settings)
  const ids = await driver.openAccounts(users)

  const requests = new Map<string, Buffer>()
  for (const id of ids) {
    const signed = await new SignJWT({ iss: jwt.issuer, aud: jwt.audience, account: id, role: 'owner' })
      .setProtectedHeader({ alg: 'RS256' })
      .setSubject(crypto.randomUUID())
      .setExpirationTime('1h')
      .sign(privateKey)
    const deposit = { command: 'DepositMoney', data: { amount: 1 } }
    const path = `/v1/aggregates/bank_account/${id}/commands`
    requests.set(id, client.prepare(path, deposit, [`authorization: Bearer ${signed}`]))
  }
  const senders = [
    [labels.withToken, cluster.bank.deposit],
    [labels.withJwts, (id: string) => client.send(requests.get(id) ?? Buffer.alloc(0))],
  ] as const

  for (const [, deposit] of senders) {
    cluster.bank.deposit = deposit
    await driver.sample(ids, 256, settings.compileMs)
  }
  // The report takes the median of the rows that the turns repeat. The order alternates, because the history grows.
  const rows: Row[] = []
  for (let turn = 0; turn < 2 * settings.samples; turn += 1) {
    for (const inFlight of loads) {
      for (const [label, deposit] of turn % 2 === 0 ? senders : senders.toReversed()) {
        cluster.bank.deposit = deposit
        const before = await usageOf(cluster.nodes)
        const { perSecond, count } = await driver.sample(ids, inFlight)
        const micros = (((await usageOf(cluster.nodes)).cpuSeconds - before.cpuSeconds) * 1e6) / count
        const column = inFlightColumn(inFlight)
        rows.push(row('users', label, { [column]: plain(perSecond) }))
        rows.push(row('users-cpu', label, { [column]: inMicros(micros) }))
      }
    }
  }
  await driver.verify()
  return rows
})
