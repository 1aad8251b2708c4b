// The table of tools/README.md that lists our reliances on the private parts of other software.
import { existsSync, globSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import Sqlite from 'better-sqlite3'
import t from 'tap'
import { testedSqlite } from '../../src/plugin/tested-sqlite.ts'
import { checkout } from '../support/test-files.ts'

const read = (path: string): string => readFileSync(join(checkout, path), 'utf8')
const pathsIn = (cell = ''): string[] => [...cell.matchAll(/`(.*?)`/g)].map(([, path = '']) => path)

const [, section = ''] = read('tools/README.md').split(/^## Private parts.*$/m)
const [, , ...lines] = /(^\|.*\n)+/m.exec(section)?.[0].trim().split('\n') ?? []
const rows = lines.map(line => {
  const [, owner, , code, , tests] = line.split('|')
  return { owner, code: pathsIn(code), tests: pathsIn(tests) }
})

t.test('each row names its code and a test, and those files exist', async t => {
  t.not(rows.length, 0)
  const isTest = (path: string): boolean => /^test\/.*\.(test|slow|system|long|edge)\.ts$/.test(path)
  const incomplete = rows.filter(
    ({ code, tests }) => code.length === 0 || tests.length === 0 || !tests.every(isTest),
  )
  t.strictSame(incomplete, [])
  const paths = rows.flatMap(({ code, tests }) => [...code, ...tests])
  t.strictSame(
    paths.filter(path => !existsSync(join(checkout, path))),
    [],
  )
})

t.test('a file that looks as if it used private parts is in the table', async t => {
  const signs =
    /\binternalsOf\b|setFlagsFromString|process\.dlopen|loadExtension|\._[a-z]|'_\w+' in |DO_NOT_USE|@tapjs/
  const listed = rows.flatMap(({ code }) => code)
  const users = globSync(['src/**/*.{ts,tsx}', 'tools/*.ts', 'test/support/*.ts'], { cwd: checkout })
    .map(file => file.replaceAll('\\', '/'))
    .filter(file => signs.test(read(file).replaceAll('_glyn._udp', '')))
  t.ok(users.includes('src/plugin/guard-sqlite.ts'))
  t.strictSame(
    users.filter(file => !listed.some(path => file.startsWith(path))),
    [],
  )
})

t.test('the SQLite that needs no self-test is the one that the tests run on', async t => {
  const db = new Sqlite(':memory:')
  t.teardown(() => db.close())
  t.strictSame(testedSqlite, {
    driver: createRequire(import.meta.url)('better-sqlite3/package.json').version,
    library: db.prepare('select sqlite_version()').pluck().get(),
  })
  const named = read('docs/operate/upgrading.md').match(
    /(?<=version other than |install better-sqlite3 )[\d.]+\d/g,
  )
  t.strictSame(named, [testedSqlite.driver, testedSqlite.driver], 'the manual names it')
})
