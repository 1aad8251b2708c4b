// Measures signed-in users who each watch their own 50 rows, while 20 rows change per second: with `watchKeys`, without, and
// in the limit. The systems take turns, and every answer is verified.
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { createLocalIssuer } from '../src/features/users/local-issuer.ts'
import { atEvenRate, summarize } from './measure.ts'
import { eventually } from './nodes.ts'
import { orderOf, ordersPerCustomer } from './notes/own-orders.ts'
import { createSystems, type Running } from './notes/systems.ts'
import { formatCount, inMs, inPercent, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const fullUsers = 1000
const groupUsers = 100
const changesPerSecond = 20
const waitMsMax = 30_000
const readBuffer = Buffer.alloc(64 * 1024)

const issuer = createLocalIssuer('https://login.example.org', 'bench')

const queryFile = (name: string, users: number, fields = ''): string => `
import { customerOf, ownOrders } from '../_own-orders.ts'
export default { name: '${name}', ...ownOrders(${users}), ${fields} }`

const filesFor = (users: number) => ({
  '_own-orders.ts': readFileSync(new URL('notes/own-orders.ts', import.meta.url), 'utf8'),
  // This replaces the query of the other parts.
  'queries/orders.ts': queryFile('unkeyed', users),
  'queries/keyed.ts': queryFile(
    'keyed',
    users,
    `watchKeys: { questions: { mine: 'customer' }, ofEvent: (event, { db }) => customerOf(db, event.aggregate.id) }`,
  ),
  'users.ts': `import { defineUsers } from 'glyn-node'
export default defineUsers({
  jwt: ${JSON.stringify(issuer.jwt)},
  may: ({ sub }, allow) => ['keyed', 'unkeyed'].map(query => allow.query(query, 'mine', { customer: sub })),
})`,
})

interface Side {
  readonly label: string
  readonly system: Running
  readonly query: string
  /** When each note for a user's first order was sent. The sides of one system share it. */
  readonly sentMs: readonly number[][]
}

async function takeTurn(
  { system, query, sentMs }: Side,
  jwts: readonly string[],
  { warmUpMs, durationMs }: { readonly warmUpMs: number; readonly durationMs: number },
) {
  const users = jwts.length
  const seen: number[] = []
  const answers: { readonly user: number; readonly message: string }[] = []
  let delays: number[] = []
  let failure: Error | undefined

  /** An answer may skip changes. Each of them counts as delayed until the first answer that includes it. */
  function onMessage(user: number, message: string): void {
    const found = /"notes":(\d+)/.exec(message)?.[1]
    if (found === undefined) return
    const [notes, sent = [], before] = [Number(found), sentMs[user], seen[user]]
    if (before === undefined ? notes !== sent.length : notes <= before || notes > sent.length)
      failure ??= new Error(`user ${user} saw ${notes} notes after ${before}, and has ${sent.length}`)
    for (const atMs of sent.slice(before ?? notes, notes)) delays.push(performance.now() - atMs)
    seen[user] = notes
    answers.push({ user, message })
  }

  /** A bare socket keeps the cost of the load generator low. */
  function watch(user: number) {
    let rest = ''
    function callback(length: number): boolean {
      const text = rest + readBuffer.toString('latin1', 0, length)
      if (text.includes('"error"')) failure ??= new Error(`user ${user} received ${text}`)
      const messages = text.split('\n\n')
      rest = messages.pop() ?? ''
      for (const message of messages) onMessage(user, message)
      return true
    }
    const port = Number(new URL(system.web).port)
    const socket = connect({ host: '127.0.0.1', port, onread: { buffer: readBuffer, callback } })
    const path = `/v1/watch/${query}/mine?parameters=${encodeURIComponent(`{"customer":"${user}"}`)}`
    socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${jwts[user]}\r\n\r\n`)
    return socket.on('error', error => (failure ??= error))
  }

  const sockets: ReturnType<typeof watch>[] = []
  async function missing(): Promise<string | null> {
    if (failure !== undefined) throw failure
    const current = seen.filter((notes, user) => notes === sentMs[user]?.length).length
    return current === sockets.length ? null : `${current} of ${sockets.length}`
  }
  const allCurrent = (): Promise<void> => eventually('the last answer at every user', missing, waitMsMax)

  let changes = 0
  function send(): Promise<void> {
    changes += 1
    const user = (changes * 389) % users
    sentMs[user]?.push(performance.now())
    return system.note(orderOf(user).id)
  }

  function verify({ user, message }: (typeof answers)[number]): void {
    const rows = Array.from({ length: ordersPerCustomer }, (_, at) => ({
      notes: 0,
      ...orderOf(user + at * users),
    }))
    if (!message.replace(/"notes":\d+/, '"notes":0').includes(JSON.stringify(rows)))
      throw new Error(`user ${user} received other rows: ${message}`)
  }

  try {
    await system.api.call(`/v1/queries/${query}/mine?customer=0&after=now`)
    while (sockets.length < users)
      if (sockets.push(watch(sockets.length)) % groupUsers === 0) await allCurrent()
    await atEvenRate({ perSecond: changesPerSecond, durationMs: warmUpMs, send })
    await allCurrent()
    delays = []
    const [before, beganMs] = [system.usage(), performance.now()]
    // In a full run, this covers two rechecks of every skipped watch.
    await atEvenRate({ perSecond: changesPerSecond, durationMs: 5 * durationMs, send })
    await allCurrent()
    const tookMs = performance.now() - beganMs
    const coreShare = (system.usage().cpuMs - before.cpuMs) / tookMs
    answers.forEach(verify)
    return { ...summarize(0, delays, tookMs), coreShare }
  } finally {
    for (const socket of sockets) socket.resetAndDestroy()
    // The next system must not share the machine with the end of these streams.
    await sleep(warmUpMs)
  }
}

await runPart(async (settings, cleanUp) => {
  const users = fullUsers * settings.costsShare
  const jwts: string[] = []
  for (let user = 0; user < users; user += 1)
    jwts.push((await issuer.sign({ subject: `${user}`, claims: {}, validForMs: 3_600_000 }, Date.now())).jwt)
  const sides: Side[] = []
  for (const { label, start } of createSystems(settings, cleanUp, filesFor(users), {
    CUSTOMERS: `${users}`,
  })) {
    const shared = { system: await start(), sentMs: jwts.map(() => []) }
    if (label !== 'this checkout') sides.push({ ...shared, label, query: 'unkeyed' })
    else
      sides.push(
        { ...shared, label: 'with `watchKeys`', query: 'keyed' },
        { ...shared, label: 'without `watchKeys`', query: 'unkeyed' },
      )
  }
  const rows: Row[] = []
  // The report takes the median of the rows that the turns repeat.
  for (let turn = 0; turn < settings.samples; turn += 1) {
    let limitMs: number | undefined
    for (const side of sides) {
      const { p50Ms, p99Ms, coreShare } = await takeTurn(side, jwts, settings)
      const figures = { p50: inMs(p50Ms), p99: inMs(p99Ms), 'share of a core': inPercent(coreShare) }
      rows.push(row('own-rows', side.label, figures))
      limitMs ??= p99Ms
      if (side === sides[0]) continue
      const bounds = side.query === 'keyed' ? { required: { max: 50 }, goal: { max: 10 } } : {}
      const what = `${formatCount(users)} users watch their own ${ordersPerCustomer} rows`
      rows.push(
        row('ratios', `${what}, p99 ${side.label} ÷ the limit`, {
          value: { ...plain(p99Ms / limitMs), ...bounds },
        }),
      )
    }
  }
  return rows
})
