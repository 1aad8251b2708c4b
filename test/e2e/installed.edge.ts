// What users install: the packed tarball in an empty directory, without the sources around it. To pack also makes the API
// reference, and that fails when an export has no docstring, or speaks of a type that is not exported.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type BuildOptions, build } from 'esbuild'
import t from 'tap'
import { sharedInstallation } from '../manual/support/installation.ts'
import { createProject } from '../manual/support/project.ts'
import { anyIn, anyInTypes } from '../package/any-in-types.ts'
import { postgresIsMissing, startPostgres } from '../support/postgres-server.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { eventually } from './real-node.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const tools = join(root, 'node_modules', '.bin')
const run = (file: string, args: readonly string[], options: { readonly cwd: string }) =>
  promisify(execFile)(...withoutTapHooks(file, args), options)
const readyTimeoutMs = 60_000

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

t.setTimeout(900_000)

t.test('any is found in declarations where it is', async t => {
  t.strictSame(anyIn('export type A = Map<string, any>'), ['export type A = Map<string, any>'])
  t.strictSame(anyIn('f(a: any): void;'), ['f(a: any): void;'])
  t.strictSame(anyIn("/** for any of them */\ndeclare const any: 'any';\nx.any; anything: string"), [])
})

t.test('the packed tarball works in an empty directory', async t => {
  const { folder: home } = await createProject(t)
  const installed = realpathSync(join(home, 'node_modules', 'glyn-node'))
  const executable = join(home, 'node_modules', '.bin', 'glyn-node')
  const glyn = (...args: string[]) => run(executable, args, { cwd: home })

  await t.test('it holds what is needed to run, and neither sources nor tests', async t => {
    const names = readdirSync(installed).sort()
    const wanted = ['bin', 'config', 'deploy', 'dist', 'docs', 'examples', 'package.json', 'proto']
    t.strictSame(names, ['CHANGELOG.md', 'LICENSE', 'README.md', ...wanted])
  })

  await t.test('links of its pages lead to what is there', async t => {
    const pages = ['README.md', ...globSync('docs/**/*.md', { cwd: installed, exclude: ['docs/api'] })]
    for (const page of pages) {
      // The files that an example names belong to the reader's project.
      const text = readFileSync(join(installed, page), 'utf8').replaceAll(/^ *```[\s\S]*?^ *```$/gm, '')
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
    t.ok(existsSync(join(reference, 'react', 'functions', 'useAnswer.md')))
    const execute = readFileSync(join(reference, 'index', 'interfaces', 'GlynNode.md'), 'utf8')
    t.match(execute, /Sends a command and waits until its outcome is durable/)
  })

  await t.test('no exported type of a correct definition has any in it', async t => {
    const entries = ['index.d.ts', join('testing', 'index.d.ts')].map(name => join(installed, 'dist', name))
    const { files, found } = anyInTypes(entries)
    t.ok(files > 50, `${files} files`)
    // These apply only to a definition that has a compile error, so that the mistake causes no further errors.
    const afterMistakes = [
      'core/aggregate/after-mistake.d.ts',
      'readers/process/workflow/define-workflow.d.ts',
    ]
    t.strictSame(found.map(line => line.split(':')[0]).sort(), afterMistakes)
  })

  await t.test('the executable says its version', async t => {
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
    const { folder } = await sharedInstallation()
    const { stdout } = await run('npx', ['--no-install', 'glyn-node', '--version'], { cwd: folder })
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

  await t.test('the schemas of the topic and the registry are found by name', async t => {
    const script =
      "import { readFileSync } from 'node:fs'; for (const name of ['pubsub/topic-message', 'store/record', 'registry/placement-record']) console.log(/package (.*);/.exec(readFileSync(new URL(import.meta.resolve('glyn-node/proto/' + name + '.proto')), 'utf8'))[1])"
    const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', script], { cwd: home })
    t.equal(stdout, 'glyn.pubsub\nglyn.store\nglyn.registry\n')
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
      await count({ ...counter, subject: () => 'ann', personal: {} }, { dataDirectory: 'encrypted' })
      for (const store of [${stores}]) await count(counter, { dataDirectory: null, store, mdns: false })`
    writeFileSync(join(home, 'stores.js'), script)
    const { stdout } = await run(process.execPath, ['stores.js'], { cwd: home })
    t.equal(stdout, '1\n'.repeat(1 + stores.length))
  })

  await t.test('init, start, a command, queries, a handler, a backup', async t => {
    await glyn('init', 'app')
    // With the tsconfig.json that `init` has written.
    const tsc = (...args: string[]) =>
      run(join(tools, 'tsc'), args, { cwd: join(home, 'app') }).catch(
        (error: { readonly stdout: string }) => error,
      )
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
    await glyn('backup', 'saved.glyn')
    t.ok(existsSync(join(home, 'saved.glyn')))
    await eventually(async () => log.includes('seen: AccountOpened'), 'the handler runs')
    await eventually(async () => log.includes('on purpose'), 'the failure of the query is in the log')
    t.match(log, /\(src\/readers\/query\/[a-z/-]+\.ts:\d+:\d+\)/, 'stack traces name the source')
    node.kill('SIGTERM')
    t.equal(await ended, 0)
  })
})
