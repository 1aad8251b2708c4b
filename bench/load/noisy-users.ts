// What the users of other tenants send to examples/subscriptions. Each load uses up a user's default rate of 50 requests per second,
// or the example's rate of bytes.
import { type Agent, request } from 'node:http'

export interface Noise {
  readonly perSecond: number
  readonly path: string
  readonly body?: string
  /** Any other status means that the request did not do its work. */
  readonly statuses: readonly number[]
  /** A stream is closed after this time. */
  readonly closeAfterMs?: number
}

export const changePlan = { command: 'ChangePlan', data: { plan: 'pro' } }
export const commandPath = (org: string): string => `/v1/aggregates/subscription/${org}/commands`
export const questionPath = (org: string): string => `/v1/queries/plans/current?org=${org}`

const times = <Item>(length: number, create: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => create(index))

const command = (org: string, perSecond: number, more: object = {}, status = 200): Noise => ({
  perSecond,
  path: commandPath(org),
  body: JSON.stringify({ ...changePlan, ...more }),
  statuses: [status],
})

export const ordinaryLoad = (org: string): readonly Noise[] => [
  command(org, 25),
  { perSecond: 25, path: questionPath(org), statuses: [200] },
]

/** Each field has at most eight bytes, and the command's schema reports all of them. */
const fields = (bytes: number): object => ({
  data: Object.fromEntries(times(bytes / 8, index => [index.toString(36), 0])),
})
const positions = (bytes: number): object => ({ after: times(bytes / 4, () => '1:1').join() })

export const expensiveLoads: Readonly<Record<string, (org: string) => readonly Noise[]>> = {
  'wait for future positions': org => [
    { perSecond: 50, path: `${questionPath(org)}&after=1:999999999&timeoutMs=3000`, statuses: [429, 503] },
  ],
  'ask for the newest answer': org => [
    { perSecond: 50, path: `${questionPath(org)}&after=now`, statuses: [200] },
  ],
  'name a tenant of which they are no members': () => [
    { perSecond: 25, path: questionPath('org-0'), statuses: [403] },
  ],
  'send the largest bodies': org => [
    command(org, 0.5, fields(65_000), 400),
    command(org, 49.5, fields(448), 400),
  ],
  'send the longest position tokens': org => [
    command(org, 0.5, positions(65_000)),
    command(org, 49.5, positions(448)),
  ],
  'send lists of commands': org => {
    const commands = times(50, () => ({ type: 'subscription', id: org, ...changePlan }))
    return [{ perSecond: 1, path: '/v1/commands', body: JSON.stringify({ commands }), statuses: [200] }]
  },
  'keep reopening 100 watches': org => {
    const watches = times(100, id => ({
      name: 'portal',
      question: 'ticket',
      parameters: JSON.stringify({ org, id: `${id}` }),
    }))
    return [
      {
        perSecond: 3,
        path: '/v1/watches',
        body: JSON.stringify({ watches }),
        statuses: [200],
        closeAfterMs: 150,
      },
    ]
  },
}

export function sendNoise(url: string, agent: Agent, jwt: string, noise: Noise): Promise<void> {
  const { path, body, statuses, closeAfterMs = 30_000 } = noise
  const headers = { authorization: `Bearer ${jwt}`, 'content-type': 'application/json' }
  return new Promise((resolve, reject) => {
    const sent = request(
      url + path,
      { method: body === undefined ? 'GET' : 'POST', headers, agent },
      response => {
        if (!statuses.includes(response.statusCode ?? 0))
          reject(new Error(`${path} gave ${response.statusCode}`))
        const timer = setTimeout(() => response.destroy(), closeAfterMs)
        response.resume().on('close', () => resolve(clearTimeout(timer)))
      },
    )
    sent.on('error', reject).end(body)
  })
}
