// The clock and the random numbers of `apply`, upcasters and a query's `handle`.
import nodeCrypto, { randomUUID } from 'node:crypto'
import Database from 'better-sqlite3'
import t from 'tap'
import { z } from 'zod'
import { ReplacedGlobals, secureRandomNames } from '../../../src/core/code/replaced-globals.ts'
import { replacedGlobals, replayed } from '../../../src/core/code/replayed.ts'
import { defineAggregate, defineQuery } from '../../../src/index.ts'
import { given, givenEvents } from '../../../src/testing/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const time = '2020-02-03T04:05:06.789Z'
const timeMs = Date.parse(time)
const format = new Intl.DateTimeFormat('en-US', { timeZone: 'UTC' })
const madeOutside = new Date(0)

const event = (id = 'i-1', fields = {}) => ({
  aggregate: { type: 'invoice', id },
  type: 'Issued',
  data: {},
  time,
  ...fields,
})

/** Stores one value for each event, and lists them. */
const storing = (read, init = '') =>
  defineQuery({
    name: 'values',
    init: db => db.exec(`create table if not exists stored (value); ${init}`),
    handle(_id, events, { db }) {
      for (const _ of events) db.prepare('insert into stored values (?)').run(JSON.stringify(read(db)))
    },
    answer: {
      all: db => db.prepare('select value from stored').pluck().all().map(JSON.parse),
      year: db => [
        new Date().getUTCFullYear(),
        ...db.prepare(`select strftime('%Y', 'now'), current_date`).raw().get(),
      ],
    },
  })
const valuesOf = (read, events = [event()], init = '') =>
  givenEvents(storing(read, init), events).answer('all', {})
const select =
  (sql: string, ...values) =>
  db =>
    db
      .prepare(`select ${sql}`)
      .raw()
      .get(...values)

t.test("every way to read the clock gives the event's time", async t => {
  const read = () => {
    class Day extends Date {}
    return [
      Date.now(),
      new Date(),
      Date() === new Date(timeMs).toString(),
      new Day(),
      format.format(),
      format.formatToParts().at(-1).value,
    ]
  }
  t.strictSame(await valuesOf(read), [[timeMs, time, true, time, '2/3/2020', '2020']])
})

t.test("Temporal.Now gives the event's time, and the real one afterwards", async t => {
  const { Now } = Temporal
  const read = () => [
    Now.instant(),
    Now.zonedDateTimeISO().epochMilliseconds,
    Now.plainDateTimeISO('Asia/Tokyo'),
    Now.plainDateISO('America/New_York'),
    Now.plainTimeISO('UTC'),
  ]
  t.strictSame(await valuesOf(read), [
    [time, timeMs, '2020-02-03T13:05:06.789', '2020-02-02', '04:05:06.789'],
  ])
  t.ok(Now.instant().epochMilliseconds > timeMs)
})

t.test('dates are ordinary dates', async t => {
  const read = () => [
    new Date().constructor === Date,
    madeOutside.constructor === Date && madeOutside instanceof Date,
    new Date(5).getTime(),
    new Date(undefined).getTime(),
    Date.UTC(1970, 0, 2),
    format.format(0),
  ]
  t.strictSame(await valuesOf(read), [[true, true, 5, null, 86_400_000, '1/1/1970']])
})

t.test("SQL's now is the event's time, with the types of SQLite's own functions", async t => {
  for (const [sql, expected, ...values] of [
    ['current_timestamp, current_date, current_time', ['2020-02-03 04:05:06', '2020-02-03', '04:05:06']],
    [
      `unixepoch(), typeof(unixepoch()), typeof(julianday()), strftime('%Y')`,
      [1_580_702_706, 'integer', 'real', '2020'],
    ],
    [
      `date('NOW', '+1 day'), strftime('%m', 'now'), date('2001-01-01'), date(null)`,
      ['2020-02-04', '02', '2001-01-01', null],
    ],
    [`unixepoch('subsec'), timediff('now', '2020-02-03')`, [1_580_702_706.789, '+0000-00-00 04:05:06.789']],
    ['date(?)', ['2020-02-03'], 'now'],
    ['date(:at)', ['2020-02-03'], { at: 'now' }],
  ])
    t.strictSame(await valuesOf(select(sql, ...values)), [expected], sql)
})

t.test("column defaults get the event's time, and indexes on date functions still work", async t => {
  const init = `create table if not exists made (a default current_timestamp, b default (datetime('now')));
    create index if not exists by_day on made (date(a))`
  const read = db => db.prepare('insert into made default values returning a, b').raw().get()
  t.strictSame(await valuesOf(read, [event()], init), [['2020-02-03 04:05:06', '2020-02-03 04:05:06']])
})

t.test("the first 'now' may come while handle iterates", async t => {
  const read = db => Array.from(db.prepare('values (1), (2)').iterate(), () => select(`date('now')`)(db)[0])
  t.strictSame(await valuesOf(read), [['2020-02-03', '2020-02-03']])
})

t.test('answers keep the real clock', async t => {
  const years = await givenEvents(storing(select(`date('now')`)), [event()]).answer('year', {})
  for (const year of years) t.ok(Number.parseInt(year, 10) > 2024)
})

t.test("random numbers follow from the event's id, and not from its position", async t => {
  const read = db => [Math.random(), Math.random(), ...select('cast(random() as text)')(db)]
  const [one, other] = await valuesOf(read, [event('i-1'), event('i-2')])
  t.strictSame(await valuesOf(read, [event('i-2'), event('i-1')]), [other, one])
  t.equal(new Set([...one, ...other]).size, 6)
  t.strictSame(
    await valuesOf(() => Math.random(), [event('b', { aggregate: { type: 'a', id: 'b' } })]),
    [0.22733716830219575],
    'stored rows depend on the algorithm',
  )
})

t.test('secure random values are refused, with the remedy', async t => {
  for (const read of [
    () => randomUUID(),
    () => nodeCrypto.randomBytes(4),
    () => nodeCrypto.getRandomValues(new Uint8Array(4)),
    () => crypto.randomUUID(),
    select('randomblob(4)'),
  ])
    await t.rejects(valuesOf(read), {
      code: 'QUERY_FAILED',
      message: /Make the value in the aggregate's handle/,
    })
  t.match(randomUUID(), /^[\da-f-]{36}$/)
})

t.test('each function of node:crypto is refused, or is known to be harmless', async t => {
  const harmless = {
    deterministic: `argon2Sync checkPrimeSync createCipheriv createDecipheriv createHash createHmac createMac
      createPrivateKey createPublicKey createSecretKey createVerify decapsulate diffieHellman getCiphers getCipherInfo
      getCurves getFips getHashes getMacs hash hkdfSync parsePKCS12 pbkdf2Sync privateDecrypt privateEncrypt publicDecrypt
      scryptSync secureHeapUsed setEngine setFips timingSafeEqual verify
      Certificate Cipheriv Decipheriv Hash Hmac KeyObject Verify X509Certificate`,
    'the result arrives after replayed code has returned':
      'argon2 checkPrime generateKey generateKeyPair generatePrime hkdf pbkdf2 scrypt',
    'every result verifies or decrypts alike': 'createSign publicEncrypt sign Sign',
    'generateKeys is refused':
      'createDiffieHellman createDiffieHellmanGroup createECDH getDiffieHellman DiffieHellman DiffieHellmanGroup ECDH',
  }
  const isRefused = (call: () => unknown): boolean => {
    try {
      replayed({ id: 'a', timeMs }, call)
      return false
    } catch (error) {
      return /would give another random value/.test(error.message)
    }
  }
  const known = Object.values(harmless).join(' ').split(/\s+/)
  const others = Object.getOwnPropertyNames(nodeCrypto).filter(
    name => typeof nodeCrypto[name] === 'function' && !known.includes(name),
  )
  t.same(
    others.filter(name => !isRefused(() => nodeCrypto[name](new Uint8Array(1)))),
    [],
    'none is left out',
  )
  t.same(
    secureRandomNames.filter(name => !others.includes(name)),
    [],
    'each listed name exists',
  )
  t.ok(isRefused(() => nodeCrypto.createECDH('prime256v1').generateKeys()))
  t.ok(isRefused(() => nodeCrypto.getDiffieHellman('modp14').generateKeys()))
  t.same(
    Object.keys(Crypto.prototype).sort(),
    ['getRandomValues', 'randomUUID', 'subtle'],
    'subtle is asynchronous',
  )
})

t.test('each clock of Temporal.Now is pinned', async t => {
  const clocks = Object.getOwnPropertyNames(Temporal.Now).filter(name => name !== 'timeZoneId')
  for (const name of clocks)
    t.match(
      String(replayed({ id: 'a', timeMs }, () => Temporal.Now[name]('UTC'))),
      /^(2020-02-03|04:05:06)/,
      name,
    )
})

t.test('each function of SQLite that reads the clock or a random number is replaced', async t => {
  const db = new Database(':memory:')
  t.teardown(() => db.close())
  const functions = db.pragma('function_list').filter(({ builtin, type }) => builtin === 1 && type === 's')
  const deterministic = 0x800
  const changing = functions.filter(({ flags }) => (flags & deterministic) === 0).map(({ name }) => name)
  t.same(
    [...new Set(changing)]
      .filter(name => !/^(sqlite_|load_extension|(total_)?changes|last_insert_rowid)/.test(name))
      .sort(),
    ['current_date', 'current_time', 'current_timestamp', 'random', 'randomblob'],
  )
  // SQLite refuses a call in a constraint exactly if it reads the clock.
  const calls = functions
    .filter(({ flags }) => (flags & deterministic) !== 0)
    .flatMap(({ name }) => [`${name}('now')`, `${name}('%s', 'now')`, `${name}('now', '2000-01-01')`])
    .filter(call => {
      try {
        db.exec(
          `drop table if exists probe; create table probe (a check (${call})); insert into probe values (1)`,
        )
        return false
      } catch (error) {
        return /non-deterministic use/.test(error.message)
      }
    })
  t.ok(calls.includes(`date('now')`))
  const expected = db
    .prepare(
      `select ${calls.join().replaceAll('now', time).replaceAll(`strftime('${time}')`, `strftime('now')`)}`,
    )
    .raw()
    .get()
  t.strictSame(await valuesOf(select(calls.join())), [expected])
})

t.test(
  'a call with several events is rolled back if it reads the clock, and each gets its own time',
  async t => {
    const events = [1, 2, 3].map(day =>
      event('i-1', { time: `2020-01-0${day}T00:00:00.000Z`, commandId: 'one' }),
    )
    t.strictSame(await valuesOf(() => new Date().getUTCDate(), events), [1, 2, 3])
    await givenEvents(
      storing(() => [Date.now(), Math.random()]),
      events,
    ).thenRedeliveryChangesNothing()
    const sizes = []
    await givenEvents(
      { ...storing(() => 0), handle: (_id, all) => void sizes.push(all.length) },
      events,
    ).answer('all', {})
    t.strictSame(sizes, [3], 'other queries keep their groups')
  },
)

const trial = defineAggregate({
  type: 'trial',
  emptyState: { seen: [] },
  carry: { events: ['Renewed'], keepFor: '1d' },
  handle: (_state, { type }) => [
    { type, data: {} },
    { type: 'Noted', data: {} },
  ],
  apply: ({ seen }, { type }) => ({
    seen: [...(type === 'Renewed' ? [] : seen), [Date.now(), Math.random()]],
  }),
})

t.test('apply gives the same state after a command and after a replay', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates: [trial] })
    for (const type of ['Started', 'Renewed']) {
      const { events } = await node.execute('trial', 't-1', { type, data: {} })
      const { state, sequence } = await node.loadAggregate('trial', 't-1')
      await world.advance(5000)
      t.equal(state.seen[1][0], Date.parse(events.at(-1).time))
      t.not(state.seen[0][1], state.seen[1][1])
      t.strictSame((await node.loadAggregate('trial', 't-1', { at: sequence })).state, state, type)
    }
  }),
)

t.test("given gives apply the command's time, and handle the real clock", async t => {
  const clocks = defineAggregate({
    type: 'clocks',
    emptyState: {},
    handle: () => ({ type: 'Read', data: { isReal: new Date().getUTCFullYear() > 2024 } }),
    apply: (_state, { data }) => ({ ...data, at: Date.now() }),
  })
  t.doesNotThrow(() => given(clocks).when({ type: 'Read' }, { time }).thenState({ isReal: true, at: timeMs }))
})

const applying = (apply, more = {}) =>
  given(
    defineAggregate({
      type: 'any',
      emptyState: {},
      handle: () => ({ type: 'Read', data: {} }),
      apply,
      ...more,
    }),
  ).when({ type: 'Read' }, { time })

t.test('a spy on a function of node:crypto works, and is gone after its removal', async t => {
  const real = nodeCrypto.randomUUID
  nodeCrypto.randomUUID = () => `spied ${real()}`
  applying(() => ({})).thenState({})
  t.match(nodeCrypto.randomUUID(), /^spied [\da-f-]{36}$/)
  nodeCrypto.randomUUID = real
  t.match(randomUUID(), /^[\da-f-]{36}$/)
})

t.test('Date keeps its static methods under the fake timers of Jest and Vitest', async t => {
  const Real = Date
  const globals = new ReplacedGlobals({ timeMs: () => 5, random: () => 0, refuse() {} })
  globalThis.Date = class extends Real {}
  const read = () => [Date.now(), Date.parse(time), Date.UTC(1970, 0, 2), madeOutside instanceof Date]
  try {
    t.strictSame(globals.during(read), [5, timeMs, 86_400_000, true])
  } finally {
    globalThis.Date = Real
  }
  t.strictSame(globals.during(read), [5, timeMs, 86_400_000, true])
})

t.test("a schema's default may be random, because it is drawn when the event is written", async t => {
  const events = { Read: z.object({ id: z.string().default(() => randomUUID()) }) }
  t.doesNotThrow(() =>
    applying((_state, { data }) => ({ size: data.id.length }), { events }).thenState({ size: 36 }),
  )
})

t.test('the globals are restored after a call, also after one that throws', async t => {
  const globals = () => [
    Date,
    Date.now,
    Date.prototype.constructor,
    Math.random,
    nodeCrypto.randomUUID,
    crypto.randomUUID,
    Object.getOwnPropertyDescriptor(Intl.DateTimeFormat.prototype, 'format').get,
  ]
  const before = globals()
  await valuesOf(() => Date.now())
  await t.rejects(valuesOf(() => randomUUID()))
  t.ok(globals().every((one, index) => one === before[index]))
  t.match(String(Date), /native code/)
  t.match(String(Math.random), /native code/)
})

t.test(
  'between the calls that share a replacement, Date is the real class and the clock is real',
  async t => {
    const [Real, random] = [Date, Math.random]
    const format = new Intl.DateTimeFormat('en', { year: 'numeric', timeZone: 'UTC' })
    const read = () => [format.format(), new Date().constructor === Real]
    const real = read()
    const results = replacedGlobals.amortize(() => [replayed({ id: 'a', timeMs: 0 }, read), read()])
    t.strictSame(results, [['1970', false], real])
    t.equal(Math.random, random)
  },
)
