// What users install: the packed tarball in an empty directory, without the sources around it. To pack also makes the API
// reference, and that fails when an export has no docstring, or speaks of a type that is not exported.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type BuildOptions, build } from 'esbuild'
import t from 'tap'
import { anyIn, anyInTypes } from '../package/any-in-types.ts'
import { runTutorial } from '../package/run-tutorial.ts'
import { postgresIsMissing, startPostgres } from '../support/postgres-server.ts'
import { snippetsOf } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { eventually } from './real-node.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const tools = join(root, 'node_modules', '.bin')
const run = (file: string, args: readonly string[], options: { readonly cwd: string }) =>
  promisify(execFile)(...withoutTapHooks(file, args), options)
const readyTimeoutMs = 60_000

/** What `npm pack` reads, and what `prepack` needs to build. */
const packed = [
  'package.json',
  'bin',
  'src',
  'config',
  'deploy',
  'docs',
  'examples',
  'proto',
  'tsconfig.json',
  'tsconfig.build.json',
  join('tools', 'build.ts'),
  join('tools', 'build-client.ts'),
  join('tools', 'hide-prepare.ts'),
]
const alsoPacked = ['README.md', 'LICENSE', 'CHANGELOG.md']

/** Packs a copy, because building writes `dist`, which a node of the checkout may be running from. */
async function pack(folder: string): Promise<string> {
  mkdirSync(folder)
  for (const name of [...packed, ...alsoPacked]) {
    if (existsSync(join(root, name))) cpSync(join(root, name), join(folder, name), { recursive: true })
  }
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  const generator = join('tools', 'api-docs')
  mkdirSync(join(folder, generator), { recursive: true })
  for (const name of ['package.json', 'typedoc.json'])
    cpSync(join(root, generator, name), join(folder, generator, name))
  symlinkSync(join(root, generator, 'node_modules'), join(folder, generator, 'node_modules'))
  await run('npm', ['pack', '--loglevel=error'], { cwd: folder })
  const tarball = readdirSync(folder).find(name => name.endsWith('.tgz'))
  if (tarball === undefined) throw new Error(`npm pack made no tarball in ${folder}`)
  return join(folder, tarball)
}

function readyLine(child: ChildProcess, log: () => string): Promise<Record<string, unknown>> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(new Error(`not ready in ${readyTimeoutMs} ms:\n${log()}`))
    }, readyTimeoutMs)
    child.once('exit', code => {
      clearTimeout(timer)
      reject(new Error(`it ended with ${code} before it was ready:\n${log()}`))
    })
    if (child.stdout === null) throw new Error('the child has no stdout')
    createInterface({ input: child.stdout }).once('line', line => {
      clearTimeout(timer)
      resolve(JSON.parse(line) as Record<string, unknown>)
    })
  })
}

// Five minutes as a rule, and three times as long on a slow machine. tap starts files in the order of their names, and this one must
// not be among the last.
t.setTimeout(1_600_000)

t.test('any is found in declarations where it is', async t => {
  t.strictSame(anyIn('export type A = Map<string, any>'), ['export type A = Map<string, any>'])
  t.strictSame(anyIn('f(a: any): void;'), ['f(a: any): void;'])
  t.strictSame(anyIn("/** for any of them */\ndeclare const any: 'any';\nx.any; anything: string"), [])
})

t.test('the packed tarball works in an empty directory', async t => {
  // Outside of the checkout: nothing may be found in a node_modules further up.
  const folder = mkdtempSync(join(tmpdir(), 'glyn-pack-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const tarball = await pack(join(folder, 'packed'))
  const home = join(folder, 'home')
  mkdirSync(home)
  writeFileSync(join(home, 'package.json'), JSON.stringify({ name: 'home', private: true, type: 'module' }))
  await run('npm', ['install', tarball, '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'], {
    cwd: home,
  })
  const installed = join(home, 'node_modules', 'glyn-node')
  const executable = join(home, 'node_modules', '.bin', 'glyn-node')
  const glyn = (...args: string[]) => run(executable, args, { cwd: home })

  await t.test('it holds what is needed to run, and neither sources nor tests', async t => {
    const names = readdirSync(installed).sort()
    const wanted = ['bin', 'config', 'deploy', 'dist', 'docs', 'examples', 'package.json', 'proto']
    t.strictSame(names, [...wanted, ...alsoPacked.filter(name => existsSync(join(root, name)))].sort())
  })

  await t.test('links of its pages lead to what is there', async t => {
    const pages = ['README.md', ...readdirSync(join(installed, 'docs')).map(name => join('docs', name))]
    for (const page of pages.filter(name => name.endsWith('.md'))) {
      const text = readFileSync(join(installed, page), 'utf8')
      for (const [, target = ''] of text.matchAll(/(?:\]\(|src=")([^)#\s"]+)/g))
        if (!/^[a-z]+:/.test(target))
          t.ok(existsSync(join(installed, dirname(page), target)), `${page}: ${target}`)
    }
  })

  await t.test('its API reference has every export', async t => {
    const reference = join(installed, 'docs', 'api')
    for (const name of ['createNode', 'connect', 'defineAggregate', 'reject', 'defineQuery']) {
      const file = join(reference, 'index', 'functions', `${name}.md`)
      t.ok(existsSync(file) && readFileSync(file, 'utf8').includes('## Returns'), name)
    }
    t.ok(existsSync(join(reference, 'testing', 'functions', 'given.md')))
    const execute = readFileSync(join(reference, 'index', 'interfaces', 'GlynNode.md'), 'utf8')
    t.match(execute, /Sends a command and waits until its outcome is durable/)
  })

  await t.test('no exported type has any in it', async t => {
    const entries = ['index.d.ts', join('testing', 'index.d.ts')].map(name => join(installed, 'dist', name))
    const { files, found } = anyInTypes(entries)
    t.ok(files > 50, `${files} files`)
    t.strictSame(found, [])
  })

  await t.test('the executable says its version', async t => {
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
    const { stdout } = await run('npx', ['--no-install', 'glyn-node', '--version'], { cwd: home })
    t.equal(stdout.trim(), version)
  })

  await t.test('its JavaScript has each module once, and no code of other packages', async t => {
    const dist = join(installed, 'dist')
    const files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter(name =>
      name.endsWith('.js'),
    )
    const having = (text: string) =>
      files.filter(name => readFileSync(join(dist, name), 'utf8').includes(text))
    t.equal(having('GlynError = class extends Error').length, 1, 'a plugin throws what its node knows')
    // esbuild starts each module with a comment that names its file.
    t.ok(having('\n// src/').length > 0)
    t.strictSame(
      files.filter(name => /^\/\/ \S*node_modules\//m.test(readFileSync(join(dist, name), 'utf8'))),
      [],
    )
  })

  await t.test('the library is imported by its name', async t => {
    const script =
      "import { GlynError, defineAggregate } from 'glyn-node'; console.log(typeof GlynError, typeof defineAggregate)"
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script], { cwd: home })
    t.equal(stdout.trim(), 'function function')
  })

  await t.test('CommonJS, and bundles that leave it out; one that does not is told so', async t => {
    const program = "import { defineAggregate } from 'glyn-node'; console.log(typeof defineAggregate)"
    const { stdout } = await run(
      process.execPath,
      ['--eval', "console.log(typeof require('glyn-node').reject)"],
      {
        cwd: home,
      },
    )
    t.equal(stdout.trim(), 'function')
    const bundle = async (file: string, options: BuildOptions): Promise<string> => {
      const stdin = { contents: program, resolveDir: home }
      const outfile = join(home, 'bundles', 'out', file)
      await build({ stdin, outfile, bundle: true, platform: 'node', logLevel: 'silent', ...options })
      return await run(process.execPath, [outfile], { cwd: home }).then(
        ended => ended.stdout.trim(),
        (error: { readonly stderr: string }) => error.stderr,
      )
    }
    const external = ['glyn-node']
    t.equal(await bundle('module.mjs', { format: 'esm', external }), 'function')
    t.equal(await bundle('common.cjs', { format: 'cjs', external }), 'function')
    t.match(await bundle('all.mjs', { format: 'esm' }), /mark the package as external in your bundler/)
  })

  await t.test('the schemas of what travels on the topic are found by name', async t => {
    const script =
      "import { readFileSync } from 'node:fs'; for (const name of ['pubsub/topic-message', 'store/record']) console.log(/package (.*);/.exec(readFileSync(new URL(import.meta.resolve('glyn-node/proto/' + name + '.proto')), 'utf8'))[1])"
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script], { cwd: home })
    t.equal(stdout, 'glyn.pubsub\nglyn.store\n')
  })

  await t.test('the simulator comes with it', async t => {
    const script =
      "import { simulate } from 'glyn-node/testing'; const { ok, violation } = await simulate({ seed: 1, nodes: 3, seconds: 1 }); console.log(ok, violation)"
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script], { cwd: home })
    t.equal(stdout.trim(), 'true null')
  })

  await t.test('its types resolve, and say no where they must', async t => {
    const lines = [
      "import { defineAggregate, defineQuery, GlynError, reject, type EventEnvelope, type Outcome } from 'glyn-node'",
      "type Counted = { readonly type: 'Counted'; readonly data: { readonly by: number } }",
      "export const error: GlynError = new GlynError('UNAVAILABLE', 'later')",
      'export const said = (outcome: Outcome<Counted>): number | undefined =>',
      "  outcome.type === 'accepted' ? outcome.events[0]?.data.by : undefined",
      'export const of = (envelope: EventEnvelope<Counted>): number => envelope.data.by',
      'export const totals = defineQuery<Counted>({',
      "  name: 'totals', version: 1,",
      "  init: db => { db.exec('create table if not exists totals (id text primary key, total real)') },",
      "  handle(id, events, { db }) { for (const { data } of events) db.prepare('select ?').run(data.by, id) },",
      '})',
      "export const counter = defineAggregate<number, { readonly type: 'Count'; readonly data: { readonly by: number } }, Counted>({",
      "  type: 'counter', emptyState: 0,",
      "  handle: (_, { data }) => data.by > 0 ? { type: 'Counted', data } : reject('not_positive', 'by must be positive'),",
      '  apply: (state, event) => state + event.data.by,',
      '})',
      "import { simulate, type SimulateReport } from 'glyn-node/testing'",
      'export const report: Promise<SimulateReport> = simulate({',
      "  seed: 1, aggregates: [counter], faults: ['crash'],",
      "  async workload({ dice, execute }) { await execute('counter', dice.pick(['a']), { type: 'Count', data: { by: 1 } }) },",
      "  invariants: [{ name: 'it counts', check: ({ states }) => states<number>('counter').size > 1 ? 'too many' : null }],",
      '})',
      '// @ts-expect-error: there is no such code',
      "new GlynError('NO_SUCH_CODE', 'text')",
    ]
    writeFileSync(join(home, 'check.ts'), `${lines.join('\n')}\n`)
    const compilerOptions = {
      strict: true,
      exactOptionalPropertyTypes: true,
      noEmit: true,
      target: 'es2024',
      module: 'nodenext',
      moduleResolution: 'nodenext',
      types: [],
      // What our own declarations name must be there too.
      skipLibCheck: false,
    }
    writeFileSync(join(home, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['check.ts'] }))
    const { stdout } = await run(join(tools, 'tsc'), ['-p', '.'], { cwd: home }).catch(
      (error: { readonly stdout: string }) => error,
    )
    t.equal(stdout, '')
  })

  await t.test('nodes of a program run on each kind of store', async t => {
    const database = postgresIsMissing() === null ? await startPostgres() : null
    t.teardown(() => database?.stop())
    const stores = [`sharedSqliteStore({ path: 'shared.db' })`]
    if (database !== null) stores.push(`postgresStore({ connectionString: '${database.connectionString}' })`)
    const script = `
      import { createNode, defineAggregate, postgresStore, sharedSqliteStore } from 'glyn-node'
      const counter = {
        type: 'counter',
        emptyState: 0,
        handle: () => ({ type: 'Counted', data: {} }),
        apply: state => state + 1,
      }
      async function count(definition, options) {
        const node = await createNode({ topic: 'pack', aggregates: [defineAggregate(definition)], ...options })
        await node.execute('counter', 'a', { type: 'Count', data: {} })
        console.log((await node.loadAggregate('counter', 'a')).state)
        await node.close()
      }
      await count({ ...counter, subject: () => 'ann' }, { dataDirectory: 'encrypted' })
      for (const store of [${stores}]) await count(counter, { dataDirectory: null, store })`
    writeFileSync(join(home, 'stores.js'), script)
    const { stdout } = await run(process.execPath, ['stores.js'], { cwd: home })
    t.equal(stdout, '1\n'.repeat(1 + stores.length))
  })

  await t.test('docs/tutorial.md', async t => {
    // Each takes as long as all the rest.
    t.jobs = 2
    for (const version of ['22', '24']) {
      void t.test(`on Node.js ${version}`, async t => {
        const place = join(folder, `tutorial-${version}`)
        mkdirSync(join(place, 'node'), { recursive: true })
        writeFileSync(join(place, 'node', 'package.json'), '{ "allowScripts": { "node": true } }')
        await run('npm', ['install', `node@${version}`, '--prefer-offline'], { cwd: join(place, 'node') })
        const bin = join(place, 'node', 'node_modules', 'node', 'bin')
        t.match((await run(join(bin, 'node'), ['--version'], { cwd: place })).stdout, `v${version}.`)
        await runTutorial(t, { folder: place, tarball, bin })
      })
    }
  })

  await t.test('init, start, a command, queries, a handler, a backup', async t => {
    await glyn('init', 'app')
    // With the settings that TypeScript itself proposes.
    const tsc = (...args: string[]) =>
      run(join(tools, 'tsc'), args, { cwd: join(home, 'app') }).catch(
        (error: { readonly stdout: string }) => error,
      )
    await tsc('--init')
    t.equal((await tsc('--noEmit')).stdout, '')
    mkdirSync(join(home, 'app', 'config', 'handlers'))
    const handler = `import { defineHandler } from 'glyn-node'
      export default defineHandler({ name: 'greeter', filter: {}, handle: ({ type }) => console.log('seen:', type) })`
    writeFileSync(join(home, 'app', 'config', 'handlers', 'greeter.ts'), handler)
    const query = `import { defineQuery } from 'glyn-node'
      export default defineQuery({ name: 'broken', filter: {}, init() {}, handle() { throw new Error('on purpose') } })`
    writeFileSync(join(home, 'app', 'config', 'queries', 'broken.ts'), query)
    const args = ['start', '--json', '--topic', 'pack', '--config', 'app/config', '--data-dir', 'data']
    args.push('--http', '127.0.0.1:0')
    const node = spawn(...withoutTapHooks(executable, args), {
      cwd: home,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let log = ''
    node.stderr.on('data', chunk => (log += String(chunk)))
    const ended = new Promise<number | null>(resolve => node.once('exit', code => resolve(code)))
    t.teardown(() => node.kill('SIGKILL'))
    const ready = await readyLine(node, () => log)
    t.match(ready, { event: 'ready' })
    t.match(await (await fetch(String(ready['http']))).text(), /^<!doctype html>/, 'with the dashboard')
    const send = ['send-command', 'bank_account', 'acc-1']
    await glyn(...send, 'OpenAccount', '--json')
    const { stdout } = await glyn(...send, 'DepositMoney', 'amount:=100', '--json')
    t.match(JSON.parse(stdout), { type: 'accepted', sequence: 2 })
    const state = await glyn('state', 'bank_account', 'acc-1', '--json')
    t.match(JSON.parse(state.stdout), { state: { balance: 100 } })
    const { token } = JSON.parse(stdout) as { readonly token: string }
    const balance = await glyn('query', 'balance', 'get', 'id=acc-1', '--after', token, '--json')
    t.match(JSON.parse(balance.stdout), { amount: 100 })
    t.match((await glyn('sql', 'balance', 'select amount from balance')).stdout, /^100$/m)
    // README.md, as it is printed.
    const lines = snippetsOf('README.md').flatMap(({ text }) => text.split('\n'))
    const first = lines.filter(line =>
      /^npx glyn-node (send-command|state|events|query) (?!.*--data-dir)/.test(line),
    )
    t.ok(first.length >= 6)
    for (const line of first) await run('sh', ['-c', line.replaceAll('acc-1', 'acc-2')], { cwd: home })
    await glyn('backup', 'saved.glyn')
    t.ok(existsSync(join(home, 'saved.glyn')))
    await eventually(async () => log.includes('seen: AccountOpened'), 'the handler runs')
    await eventually(async () => log.includes('on purpose'), 'the failure of the query is in the log')
    t.match(log, /\(src\/readers\/query\/[a-z/-]+\.ts:\d+:\d+\)/, 'stack traces name the source')
    node.kill('SIGTERM')
    t.equal(await ended, 0)
  })
})
