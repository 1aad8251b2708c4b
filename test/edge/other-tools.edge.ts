// The packed package with real package managers, and with a real SDK of OpenTelemetry. It installs them from the registry.
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { sharedInstallation } from '../manual/support/installation.ts'
import { createFolder } from '../support/memory-io.ts'
import '../support/state-folder.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const timeout = 900_000
t.setTimeout(4 * timeout)
const { modules } = await sharedInstallation()
const tools = await createFolder(t)
const quiet = ['--prefer-offline', '--no-audit', '--no-fund']

/** A PATH without Python and without a compiler, as in a slim image. */
const slim = join(tools, 'slim')
mkdirSync(slim)
for (const name of ['sh', 'env', 'sed', 'dirname', 'uname', 'readlink', 'node', 'npm']) {
  const found = process.env['PATH'].split(delimiter).map(folder => join(folder, name))
  symlinkSync(realpathSync(found.find(existsSync)), join(slim, name))
}
const { PYTHON: _, NODE_GYP_FORCE_PYTHON: __, ...inherited } = process.env
const env = { ...inherited, PATH: [slim, join(tools, 'node_modules/.bin')].join(delimiter) }

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(...withoutTapHooks(program, args), {
    cwd,
    env,
    timeout,
  }).catch(
    // pnpm and yarn report their errors on stdout, which the message leaves out.
    error => Promise.reject(new Error(`${error.message}\n${error.stdout}`)),
  )
  return stdout
}

const edit = (file: string, fields: object): void =>
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...fields }))

/** The project of `init`, which takes the package from the tarball. */
async function createProject(t: Test, ...flags: string[]): Promise<string> {
  const project = await createFolder(t)
  await run(project, 'node', join(modules, 'glyn-node/bin/glyn-node.js'), 'init', ...flags)
  writeFileSync(
    join(project, 'use.js'),
    `import { createNode } from 'glyn-node'
    const say = (fields, text) => text.includes('self-test') && console.log(text, fields.packages.join())
    const log = { debug() {}, info: say, warn() {}, error() {}, child: () => log }
    const node = await createNode({ topic: 'tools', configDirectory: 'config', dataDirectory: null, log })
    console.log((await node.execute('bank_account', crypto.randomUUID(), { type: 'OpenAccount', data: {} })).type)
    await node.close()`,
  )
  return project
}

writeFileSync(join(tools, 'package.json'), '{}')
await promisify(execFile)(
  ...withoutTapHooks('npm', ['install', 'pnpm@12', '@yarnpkg/cli-dist@4', ...quiet]),
  {
    cwd: tools,
  },
)
/** No newer release exists while the pinned one is current, so the override is an older one. */
const yamux = '8.0.3'
const overridden = new RegExp(`passed the self-test @libp2p/yamux ${yamux} .*accepted`, 's')

t.test('a new project installs from its lock file without Python', { timeout }, async t => {
  const project = await createProject(t)
  edit(join(project, 'package.json'), { overrides: { '@libp2p/yamux': yamux } })
  await run(project, 'npm', 'install', '--package-lock-only', ...quiet)
  await run(project, 'npm', 'ci', ...quiet)
  t.match(await run(project, 'node', 'use.js'), overridden)
})

t.test('pnpm installs a new project, and takes an override from its workspace file', { timeout }, async t => {
  const project = await createProject(t)
  await run(project, 'pnpm', 'install')
  writeFileSync(join(project, 'pnpm-workspace.yaml'), `overrides: { "@libp2p/yamux": ${yamux} }\n`, {
    flag: 'a',
  })
  await run(project, 'pnpm', 'install', '--no-frozen-lockfile')
  t.match(await run(project, 'pnpm', 'why', '@libp2p/yamux'), yamux)
  t.match(await run(project, 'node', 'use.js'), overridden)
})

t.test("under yarn's default linker a node names the setting, with which it starts", { timeout }, async t => {
  const project = await createProject(t)
  // yarn refuses releases that it considers too young, so the program takes the package that npm has installed.
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }')
  const entry = JSON.stringify(pathToFileURL(join(modules, 'glyn-node/dist/index.js')))
  const program = join(project, 'use.js')
  writeFileSync(program, readFileSync(program, 'utf8').replace("'glyn-node'", entry))
  await run(project, 'yarn', 'install', '--no-immutable')
  await t.rejects(run(project, 'yarn', 'node', 'use.js'), /Add `nodeLinker: node-modules` to .yarnrc.yml/)
  writeFileSync(join(project, '.yarnrc.yml'), 'nodeLinker: node-modules\n')
  await run(project, 'yarn', 'install', '--no-immutable')
  t.match(await run(project, 'yarn', 'node', 'use.js'), 'accepted')
})

t.test('an SDK that has its own, older copy of the API gets the spans', { timeout }, async t => {
  const project = await createProject(t)
  symlinkSync(modules, join(project, 'node_modules'))
  const sdk = join(project, 'sdk')
  mkdirSync(sdk)
  writeFileSync(join(sdk, 'package.json'), '{}')
  await run(sdk, 'npm', 'install', '@opentelemetry/api@1.4.1', '@opentelemetry/sdk-trace-node@2', ...quiet)
  writeFileSync(
    join(sdk, 'tracing.mjs'),
    `import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'
    const onEnd = span => console.log(span.name, span.parentSpanContext === undefined ? 'root' : 'child')
    new NodeTracerProvider({ spanProcessors: [{ onStart() {}, onEnd }] }).register()`,
  )
  const output = await run(project, 'node', '--import', './sdk/tracing.mjs', 'use.js')
  t.match(output, /^decide OpenAccount child$.*^execute OpenAccount root$/ms)
})
