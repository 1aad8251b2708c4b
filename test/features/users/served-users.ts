// A real HTTP server in front of a node, whose users have a clock that only the test moves.
import { generateKeyPairSync } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import { SignJWT } from 'jose'
import type { Test } from 'tap'
import { usersField } from '../../../src/api/access/users-api.ts'
import type { NodeApi } from '../../../src/api/node-api.ts'
import type { Clock } from '../../../src/core/clock.ts'
import type { fetchKeys } from '../../../src/features/users/fetch-keys.ts'
import { startUsers, type UsersDefinition } from '../../../src/features/users/index.ts'
import { type ControlServerOptions, createControlServer } from '../../../src/server/control-server.ts'
import { createVisitor, type Protocol, tls, type Visitor } from '../../server/web/visitor.ts'
import { issuer, rules } from './help-desk.ts'
import { recordLog } from './record-log.ts'

const startMs = Date.UTC(2026, 0, 1)
export const startSeconds = startMs / 1000

export function createSigner(kid: string) {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return {
    jwk: { ...publicKey.export({ format: 'jwk' }), kid },
    /** A claim that is undefined is omitted. The JWT is valid for a week. */
    sign: (claims: object, header: object = {}): Promise<string> =>
      new SignJWT({ iss: issuer, aud: 'desk', exp: startSeconds + 7 * 86_400, ...claims })
        .setProtectedHeader({ alg: 'ES256', kid, ...header })
        .sign(privateKey),
  }
}

export const provider = createSigner('first')

function createManualClock() {
  let nowMs = 0
  const timers = new Set<{ readonly atMs: number; action(): void }>()
  const clock: Clock = {
    now: () => nowMs,
    wallTime: () => startMs + nowMs,
    after(delayMs, action) {
      const timer = { atMs: nowMs + delayMs, action }
      timers.add(timer)
      return () => void timers.delete(timer)
    },
    soon: action => clock.after(0, action),
  }
  /** Each timer that is due runs once, at the new time. */
  async function advance(ms: number): Promise<void> {
    nowMs += ms
    for (const timer of [...timers]) if (timer.atMs <= nowMs && timers.delete(timer)) timer.action()
    await setImmediate()
  }
  return { clock, advance }
}

export interface Sent {
  readonly as?: string
  readonly body?: unknown
  /** Sent as NDJSON. */
  readonly lines?: readonly object[]
  readonly headers?: Readonly<Record<string, string>>
  readonly signal?: AbortSignal
}

/** A `visitor` sends all calls that have no access token. */
export function httpAt(url: string | null, visitor?: Visitor) {
  function open(route: string, { as, body, lines, headers, signal }: Sent = {}): Promise<Response> {
    const [method = '', path = ''] = route.split(' ')
    const text = lines?.map(line => `${JSON.stringify(line)}\n`).join('') ?? JSON.stringify(body)
    const isPublic = visitor !== undefined && (as === undefined || as.startsWith('ey'))
    return (isPublic ? visitor.fetch : fetch)(
      isPublic ? path.replaceAll(/[ "{}]/g, encodeURIComponent) : url + path,
      {
        method,
        headers: {
          ...(as !== undefined && { authorization: `Bearer ${as}` }),
          ...(text !== undefined && { 'content-type': lines ? 'application/x-ndjson' : 'application/json' }),
          ...headers,
        },
        ...(text !== undefined && { body: text }),
        signal: AbortSignal.any([AbortSignal.timeout(60_000), ...(signal === undefined ? [] : [signal])]),
      },
    )
  }
  /** `json` is the body, or the list of its lines. */
  async function ask(route: string, sent?: Sent) {
    const response = await open(route, sent)
    const { status, headers } = response
    const text = await response.text()
    const type = headers.get('content-type') ?? ''
    const lines = () => text.split('\n').flatMap(line => (line === '' ? [] : [JSON.parse(line)]))
    const json = type.includes('ndjson') ? lines() : type.includes('json') ? JSON.parse(text) : undefined
    return { status, headers, text, json }
  }
  /** Opens a stream. `until` reads on until the text so far matches or the stream ends, and returns that text. */
  async function follow(route: string, sent?: Sent) {
    const stop = new AbortController()
    const response = await open(route, { ...sent, signal: stop.signal })
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
    let text = ''
    async function until(pattern: RegExp | 'end'): Promise<string> {
      while (pattern === 'end' || !pattern.test(text)) {
        const { value } = (await reader?.read()) ?? {}
        if (value === undefined) break
        text += value
      }
      return text
    }
    return { status: response.status, until, close: () => stop.abort() }
  }
  const send = (as: string, aggregate: string, command: string, fields: object = {}) => {
    const [type, ...id] = aggregate.split('/')
    const path = `/v1/aggregates/${type}/${encodeURIComponent(id.join('/'))}/commands`
    return ask(`POST ${path}`, { as, body: { command, ...fields } })
  }
  return { open, ask, follow, send }
}

/** The access token of the server is `master`. With `protocol`, or the variable LISTENER, users call the public listener. */
export async function serveUsers(
  t: Test,
  node: NodeApi,
  {
    server: serverOptions,
    fetchKeys: fetch,
    protocol = process.env['LISTENER'] as Protocol | undefined,
    ...changes
  }: Partial<UsersDefinition> & {
    readonly server?: Partial<ControlServerOptions>
    readonly protocol?: Protocol
    readonly fetchKeys?: typeof fetchKeys
  } = {},
) {
  const { clock, advance } = createManualClock()
  const { log, logged } = recordLog()
  const closed = new AbortController()
  const keys = fetch === undefined ? { jwks: { keys: [provider.jwk] } } : {}
  const definition = { ...rules, ...changes, jwt: { ...rules.jwt, ...keys, ...changes.jwt } }
  const users = startUsers(
    {
      clock,
      log,
      state: () => ({ level: 6 }),
      clusterId: node.clusterId,
      loaded: { type: 'loaded', definition, parts: [] },
      tenants: {
        load: ({ type, id }) => node.loadAggregate(type, id),
        sequenceOf: async ({ type, id }) => (await node.loadAggregate(type, id)).sequence,
        definitionOf: () => undefined,
        onForgotten() {},
      },
      directory: null,
      closed: closed.signal,
    },
    fetch,
  )
  const server = await createControlServer({
    node: { ...node, [usersField]: users.api },
    tcp: { host: '127.0.0.1', port: 0, token: 'master' },
    users: 'production',
    accessLog: true,
    log,
    ...serverOptions,
    ...(protocol && { web: { host: '127.0.0.1', port: 0, tls, accessLog: true, ...serverOptions?.web } }),
  })
  const visitor = createVisitor(t, server.web ?? String(server.url), protocol)
  t.teardown(async () => {
    closed.abort()
    visitor.close()
    await server.close()
  })
  return {
    ...httpAt(server.url, protocol && visitor),
    url: server.url,
    server,
    visitor,
    advance,
    logged,
    health: users.health,
  }
}
