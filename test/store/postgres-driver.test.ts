// What the store uses of `pg` beyond its documented interface.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type AddressInfo, createServer } from 'node:net'
import pg from 'pg'
import t from 'tap'
import { destroyConnection } from '../../src/store/postgres/open-pool.ts'
import { toStoreError } from '../../src/store/postgres/postgres-errors.ts'

/** A copy of the module warns once. */
const loadCopy = async (name: string) =>
  (await import(`../../src/store/postgres/load-driver.ts?${name}`)).loadDriver()

t.test(
  'a client shows the process id of its server, and can be destroyed while the server is silent',
  async t => {
    const warnings = t.capture(process, 'emitWarning')
    // AuthenticationOk, BackendKeyData with the process id 77, and ReadyForQuery.
    const greeting = Buffer.from(
      '520000000800000000 4b0000000c0000004d00000001 5a0000000549'.replaceAll(' ', ''),
      'hex',
    )
    const server = createServer(socket => socket.once('data', () => socket.write(greeting))).listen(
      0,
      '127.0.0.1',
    )
    t.teardown(() => server.close())
    await once(server, 'listening')
    const { Client } = await loadCopy('installed')
    const { port } = server.address() as AddressInfo
    const client = new Client({ host: '127.0.0.1', port, user: 'ann', ssl: false }).on('error', () => {})
    await client.connect()
    t.equal(client.processID, 77)
    const answer = client.query('select 1').catch((error: Error) => toStoreError(error, 'db'))
    destroyConnection(client)
    t.ok(client.connection.stream.destroyed)
    // If that has failed, this ends the wait.
    await client.end()
    t.match(await answer, { code: 'UNAVAILABLE', message: /the connection was lost/ })
    t.strictSame(warnings(), [])
  },
)

for (const [field, loss] of [
  ['processID', 'every server is treated as a pooler'],
  ['connection', 'a connection that hangs cannot be closed'],
  ['ssl', 'PGSSLROOTCERT, PGSSLCERT, PGSSLKEY and sslrootcert=system do not work'],
] as const)
  t.test(`a driver without ${field} is reported once`, async t => {
    const warnings = t.capture(process, 'emitWarning')
    Object.defineProperty(pg.Client.prototype, field, { set() {}, configurable: true })
    t.teardown(() => Reflect.deleteProperty(pg.Client.prototype, field))
    const { Client } = await loadCopy(field)
    for (const user of ['ann', 'bob']) new Client({ user })
    const texts = warnings().map(({ args }) => args[0])
    t.equal(texts.length, 1)
    t.match(texts[0], `the installed pg lacks fields that the store needs, so ${loss} (`)
  })

t.test('the errors of the driver that have no code still have the texts that the store knows', async t => {
  const require = createRequire(import.meta.url)
  const source = ['pg/lib/client.js', 'pg/lib/connection.js', 'pg/lib/crypto/sasl.js', 'pg-pool']
    .map(name => readFileSync(require.resolve(name), 'utf8'))
    .join()
  const codes = {
    'Connection terminated due to connection timeout': 'UNAVAILABLE',
    'timeout expired': 'UNAVAILABLE',
    'timeout exceeded when trying to connect': 'UNAVAILABLE',
    'Query read timeout': 'UNAVAILABLE',
    'Client has encountered a connection error': 'UNAVAILABLE',
    'Client was closed': 'UNAVAILABLE',
    'The server does not support SSL': 'INVALID_CONFIGURATION',
    'SASL: SCRAM-SERVER-FIRST-MESSAGE: client password must be a string': 'INVALID_CONFIGURATION',
  }
  for (const [text, code] of Object.entries(codes)) {
    t.ok(source.includes(`'${text}`), text)
    t.match(toStoreError(new Error(text), 'db'), { code }, text)
  }
})

t.test('a pooler that requires TLS is not taken for a lost connection', async t => {
  const refusal = Object.assign(new Error('SSL required'), { code: '08P01', severity: 'FATAL' })
  t.match(toStoreError(refusal, 'postgres://pooler/bank'), {
    code: 'INVALID_CONFIGURATION',
    message: /add sslmode=/,
  })
})
