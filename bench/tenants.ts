// Runs examples/subscriptions on one node. It measures what ten busy users do to the latency of another tenant, and compares
// grants that read the members with grants that read a claim. Any error of that other tenant fails the part.
import { createHash, generateKeyPairSync } from 'node:crypto'
import { cpSync, renameSync, writeFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { SignJWT } from 'jose'
import { createHttpClient } from './load/http-client.ts'
import {
  changePlan,
  commandPath,
  expensiveLoads,
  ordinaryLoad,
  questionPath,
  sendNoise,
} from './load/noisy-users.ts'
import { atEvenRate, measure, summarize } from './measure.ts'
import { startChildNode, usageOf } from './nodes.ts'
import { atLeast, atMost, inMs, inPercent, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const noisyUsers = 10
const quiet = { users: 10, perSecond: 200 }

/** With the claim `org`, the example's own rules get that value in place of each selector. */
const rulesWith = (key: object): string => `import { z } from 'glyn-node/zod'
import rules from './_rules.ts'
export default {
  jwt: ${JSON.stringify({ issuer: 'bench', audience: 'bench', jwks: { keys: [key] } })},
  limits: rules.limits,
  claims: z.object({ org: z.string().optional() }),
  may: (user, allow) => rules.may(user, user.org === undefined ? allow : { ...allow, idsWhere: () => user.org }),
}`

await runPart(async ({ folder, accounts, samples, durationMs, warmUpMs, compileMs }, cleanUp) => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  const config = join(folder, 'config')
  cpSync(new URL('../examples/subscriptions/config', import.meta.url), config, { recursive: true })
  renameSync(join(config, 'users.ts'), join(config, '_rules.ts'))
  writeFileSync(join(config, 'users.ts'), rulesWith(publicKey.export({ format: 'jwk' })))
  const node = await startChildNode(folder, 'node', cleanUp, {
    config,
    flags: ['--users', '--http', '127.0.0.1:0'],
  })
  const url = node.http ?? ''
  const client = createHttpClient(url)
  const agent = new Agent({ keepAlive: true })
  cleanUp(() => client.close())
  cleanUp(() => agent.destroy())

  const sign = (claims: object): Promise<string> =>
    new SignJWT({ iss: 'bench', aud: 'bench', ...claims })
      .setProtectedHeader({ alg: 'EdDSA' })
      .setExpirationTime('1h')
      .sign(privateKey)
  const prepare = (jwt: string, path: string, body?: object): Buffer =>
    client.prepare(path, body, [`authorization: Bearer ${jwt}`])
  const cycle = (requests: readonly Buffer[], number: number): Promise<string> =>
    client.send(requests[number % requests.length] ?? Buffer.alloc(0))

  const tenants: { readonly org: string; readonly jwt: string }[] = []
  const [byState, byClaim, ofQuietTenant]: [Buffer[], Buffer[], Buffer[]] = [[], [], []]
  for (let number = 0; number < 2 * accounts; number += 1) {
    const org = `org-${number}`
    const jwt = await sign({ sub: org })
    const members = `/v1/aggregates/organisation/${org}/commands`
    await client.send(prepare(jwt, members, { command: 'Create' }))
    await client.send(prepare(jwt, commandPath(org), { ...changePlan, command: 'Subscribe' }))
    byState.push(prepare(jwt, commandPath(org), changePlan))
    byClaim.push(prepare(await sign({ sub: `claim-${number}`, org }), commandPath(org), changePlan))
    if (number > 0) tenants.push({ org, jwt })
    else
      for (let user = 0; user < quiet.users; user += 1) {
        const secret = `secret-${user}`
        const hash = createHash('sha256').update(secret).digest('hex')
        const invited = await sign({ sub: `${user}` })
        await client.send(prepare(jwt, members, { command: 'Invite', data: { hash, role: 'admin' } }))
        await client.send(prepare(invited, members, { command: 'Accept', data: { secret } }))
        ofQuietTenant.push(
          prepare(invited, commandPath(org), changePlan),
          prepare(invited, questionPath(org)),
        )
      }
  }

  /** Each measurement takes other users, whose limits are not used up. */
  async function p99Beside(
    load: typeof ordinaryLoad,
    forMs = 2 * durationMs,
  ): Promise<readonly [number, Row['figures']]> {
    const before = await usageOf([node])
    const noisy = tenants.splice(0, noisyUsers)
    tenants.push(...noisy)
    const noises = noisy.flatMap(({ org, jwt }, index) =>
      load(org).map(async noise => {
        await sleep((1000 * index) / noisyUsers / noise.perSecond)
        await atEvenRate({
          perSecond: noise.perSecond,
          durationMs: forMs,
          send: () => sendNoise(url, agent, jwt, noise),
        })
      }),
    )
    const latencies: number[] = []
    let sent = 0
    async function send(): Promise<void> {
      const beganMs = performance.now()
      await cycle(ofQuietTenant, sent++)
      latencies.push(performance.now() - beganMs)
    }
    await Promise.all([...noises, atEvenRate({ perSecond: quiet.perSecond, durationMs: forMs, send })])
    const { p99Ms } = summarize(1, latencies, forMs)
    const cpuMs = 1000 * ((await usageOf([node])).cpuSeconds - before.cpuSeconds)
    return [p99Ms, { 'CPU of the node': inPercent(cpuMs / forMs), 'p99 of another tenant': inMs(p99Ms) }]
  }

  const rows: Row[] = []
  await p99Beside(ordinaryLoad, compileMs)
  for (let turn = 0; turn < samples; turn += 1) {
    const [ordinary, baseline] = await p99Beside(ordinaryLoad)
    rows.push(row('tenants', 'send ordinary requests', baseline))
    for (const [label, load] of Object.entries(expensiveLoads)) {
      const [p99, figures] = await p99Beside(load)
      rows.push(
        row('tenants', label, {
          ...figures,
          ratio: atMost(3, plain(p99 / ordinary)),
        }),
      )
    }
  }

  const rateOf = async (requests: readonly Buffer[]): Promise<number> =>
    (await measure({ inFlight: 32, warmUpMs, durationMs, send: number => cycle(requests, number) })).perSecond
  await rateOf(byClaim)
  for (let turn = 0; turn < samples; turn += 1) {
    // The claims come before and after, because the history grows.
    const [before, state, after] = [await rateOf(byClaim), await rateOf(byState), await rateOf(byClaim)]
    const claim = (before + after) / 2
    const figures = {
      'by claim': plain(claim),
      'by state': plain(state),
      ratio: atLeast(0.85, plain(state / claim)),
    }
    rows.push(row('grants', `${byState.length} tenants`, figures))
  }
  return rows
})
