// Each list in `src` that repeats the names of another module is compared with that module. The lists of `node:crypto`,
// `Temporal.Now` and SQLite's functions are in core/code/replayed.test.ts, and a statement's in user-statement.test.ts.

import { execFileSync } from 'node:child_process'
import dns from 'node:dns'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { METHODS } from 'node:http'
import { constants } from 'node:os'
import { join } from 'node:path'
import { getSystemErrorMap } from 'node:util'
import { registry } from '@multiformats/multiaddr'
import Database from 'better-sqlite3'
import { generateKeyPair } from 'jose'
import t from 'tap'
import { z } from 'zod'
import { createProgram } from '../../src/cli/create-program.ts'
import { createFolder, createMemoryIo } from '../support/memory-io.ts'

const root = join(import.meta.dirname, '../..')
const read = (path: string): string => readFileSync(join(root, path), 'utf8')
const source = globSync('src/**/*.ts', { cwd: root }).map(read).join('\n')
const found = (text: string, pattern: RegExp): string[] => [
  ...new Set(Array.from(text.matchAll(pattern), match => match[1] ?? match[0])),
]

/** Returns the strings in the value of a constant, which need not be exported for this test. */
function listIn(path: string, name: string): string[] {
  const [value] =
    new RegExp(`^const ${name}\\b[^]*?\\n(?=[^\\s\\])}])`, 'm').exec(`${read(`src/${path}`)}.`) ?? []
  const names = found(value ?? '', /'([^'\s]+)'/g)
  if (names.length === 0) throw new Error(`src/${path} has no list ${name}. Update this test`)
  return names
}

const missing = (names: readonly string[], from: Iterable<string>): string[] => [
  ...new Set(names).difference(new Set(from)),
]

t.test('Node.js has each error code, option and HTTP method', async t => {
  const errnos = [...getSystemErrorMap().values()].map(([code]) => code)
  const known = [...errnos, ...Object.keys(constants.errno), ...Object.values(dns)]
  t.same(missing(found(source, /'(E(?!RROR)[A-Z]{2,}|EAI_[A-Z]+)'/g), known), [])
  // No module lists these codes. Those of TLS are built at run time, from OpenSSL's texts.
  const executable = readFileSync(process.execPath)
  t.same(
    found(source, /'(ERR_(?!SSL_)[A-Z_]+)'/g).filter(code => !executable.includes(code)),
    [],
  )
  for (const name of listIn('threads/inherited-options.ts', 'withValue'))
    t.ok(process.allowedNodeEnvironmentFlags.has(`--${name}`), name)
  t.same(missing(found(read('src/features/routes/define-route.ts'), /'([A-Z]{3,7})'/g), METHODS), [])
})

t.test('Node.js has each code of a refused certificate', async t => {
  const codes = found(source, /\b(?:DEPTH_ZERO|SELF_SIGNED|UNABLE_TO|CERT|HOSTNAME)_[A-Z_]*[A-Z]\b/g)
  t.ok(codes.includes('CERT_UNTRUSTED'))
  const executable = readFileSync(process.execPath)
  t.same(
    codes.filter(code => !executable.includes(code)),
    [],
  )
})

t.test('PostgreSQL has each SQLSTATE', async t => {
  const [path] = globSync('/usr/share/postgresql/*/errcodes.txt')
  if (path === undefined) throw new Error('Install the Debian package postgresql, which lists these codes')
  const files = globSync(
    [
      'src/**/postgres/*.ts',
      'src/**/postgres-*.ts',
      'src/features/erasure/database/*.ts',
      'src/core/foreign-texts/*.ts',
    ],
    { cwd: root },
  )
  const codes = found(files.map(read).join(), /'(\d[\dA-Z]{4})'/g)
  t.ok(codes.includes('40P01'))
  t.same(missing(codes, found(readFileSync(path, 'utf8'), /^([\dA-Z]{5}) /gm)), [])
})

t.test('SQLite has each result code, opcode and pragma', async t => {
  const sqlite = read('node_modules/better-sqlite3/deps/sqlite3/sqlite3.c')
  t.same(missing(found(source, /['|(^/](SQLITE_[A-Z_]*[A-Z])\b/g), found(sqlite, /\bSQLITE_[A-Z_]+/g)), [])
  const readers = [
    'readers/query/thread/guards/statement-effects.ts',
    'offline/history-sql/check-time-comparisons.ts',
  ]
  const opcodes = found(readers.map(path => read(`src/${path}`)).join(), /'([A-Z][a-z]\w*)'/g)
  t.same(missing(opcodes, found(sqlite, /#define OP_(\w+)/g)), [])
  const db = new Database(':memory:')
  t.teardown(() => db.close())
  const pragmas = db.pragma('pragma_list').map(({ name }) => name)
  t.same(missing(found(source, /\.pragma\(\s*['`](?:\w+\.)?([a-z_]+)/g), pragmas), [])
})

t.test('a replay of a query repeats each method of better-sqlite3 that extends SQL', async t => {
  const others =
    'constructor prepare transaction pragma backup serialize exec close defaultSafeIntegers unsafeMode explain'
  t.same(
    missing(Object.getOwnPropertyNames(Database.prototype), others.split(' ')).sort(),
    listIn('readers/query/verify/replay-thread.ts', 'extendingMethods').sort(),
  )
})

t.test('the parameters of a PostgreSQL URL are those that the driver reads', async t => {
  const driver =
    read('node_modules/pg/lib/connection-parameters.js') + read('node_modules/pg-connection-string/index.js')
  const ofDriver = found(driver, /(?:\bconfig\.|\bval\(')(\w+)/g)
  const listed = listIn('store/postgres/url-parameters.ts', 'readNames')
  t.same(missing(listed, ofDriver), ['target_session_attrs'], 'glyn-node reads this one itself')
  const ofTls = ofDriver.filter(name => name.startsWith('ssl'))
  t.same(listIn('store/postgres/tls-settings.ts', 'tlsParameters').sort(), ofTls.sort())
})

t.test('jose has each algorithm, multiaddr each protocol, and zod each field', async t => {
  for (const algorithm of listIn('features/users/verify-jwt.ts', 'defaultAlgorithms').filter(
    name => !/^[RP]S/.test(name),
  ))
    await t.resolves(generateKeyPair(algorithm), algorithm)
  for (const name of found(source, /['|(]((?:ip|dns)[46]|dnsaddr)(?=['|)])/g))
    t.equal(registry.getProtocol(name).name, name)
  const part = z.string()
  const schemas = [
    z.object({}).catchall(part),
    z.array(part),
    z.tuple([part], part),
    z.record(part, part),
    z.union([part]),
    part.optional(),
    part.pipe(part),
    z.lazy(() => part),
    z.intersection(part, part),
    z.date(),
    z.bigint(),
    z.set(part),
    z.map(part, part),
    z.file(),
  ]
  const ofZod = schemas.flatMap(({ def }) => [def.type, ...Object.keys(def)])
  t.same(missing(listIn('core/json/non-json-schemas.ts', 'partFields'), ofZod), [])
  t.same(
    missing(
      found(
        read('src/core/json/non-json-schemas.ts')
          .match(/\.\.\.under\(.*/g)
          .join(),
        /'(\w+)'/g,
      ),
      ofZod,
    ),
    [],
  )
})

t.test('the AWS SDK has each name of an S3 error', async t => {
  const folder = await createFolder(t)
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  const install = ['install', '--no-audit', '--no-fund', '@aws-sdk/client-s3@3']
  execFileSync('npm', install, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] })
  // It has a class for only a few errors. Its declarations list the codes of the others, under `_Error`.
  const sdk = globSync('node_modules/@aws-sdk/client-s3/dist-types/{models,commands}/*.d.ts', { cwd: folder })
    .concat(globSync('node_modules/@{aws-sdk,smithy}/*/dist-cjs/**/*.js', { cwd: folder }))
    .flatMap(path => found(readFileSync(join(folder, path), 'utf8'), /\b[A-Z][a-z]+[A-Z]\w+/g))
  const names = found(read('src/features/archive/locations/s3-errors.ts'), /'([A-Z][a-z]+[A-Z]\w+)'/g)
  t.same(
    missing(names, sdk),
    ['InvalidRegionName', 'ObjectLockedByBucketPolicy'],
    'only other services send these',
  )
})

t.test('the lists of commands and flags name what the CLI has', async t => {
  const { commands } = await createProgram({ io: createMemoryIo().io, setExitCode() {} }, () => true)
  const names = commands.map(command => command.name())
  for (const [path, list] of [
    ['cli/main.ts', 'withoutData'],
    ['cli/main.ts', 'actingCommands'],
    ['cli/create-program.ts', 'creatingCommands'],
    ['cli/guidance/short-help.ts', 'firstCommands'],
  ])
    t.same(missing(listIn(path, list), names), [], list)
  const flagsOf = (name: string) =>
    commands[names.indexOf(name)].options.map(option => option.attributeName())
  t.same(missing(listIn('cli/commands/import.ts', 'recordsOnly'), flagsOf('import')), [])
  for (const list of ['historyOnly', 'readModelOnly'])
    t.same(missing(listIn('cli/commands/sql.ts', list), flagsOf('sql')), [], list)
})

t.test('the read guard names only methods that a node serves', async t => {
  const guard = 'node/read-guard.ts'
  const served = found(
    source.replace(read(`src/${guard}`), ''),
    /'((?:cluster|aggregate|controller|log|feed)\.\w+)'/g,
  )
  const names = served.flatMap(method => [method, method.split('.')[1]])
  t.same(missing(listIn(guard, 'openKernelMethods'), names), [])
  t.same(missing(listIn(guard, 'closedWhenMistaken'), listIn(guard, 'openCalls')), [])
})

t.test('no question can take the name of a route that manages its query', async t => {
  const routes = found(source, /\/v1\/queries\/:name\/([a-z]+)'/g)
  t.ok(routes.includes('sql'))
  t.same(missing(routes, listIn('readers/query/define-query.ts', 'reservedQuestions')), [])
})
