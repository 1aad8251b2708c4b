// The package runs whatever is in the user's node_modules, so a version that `overrides` puts there takes effect. The
// libp2p patches accept such a version only if they fit it.
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { buildPackage } from '../support/build-package.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

const modules = join(import.meta.dirname, '../../node_modules')
const folder = mkdtempSync(join(tmpdir(), 'glyn-overrides-'))
t.teardown(() => rmSync(folder, { recursive: true, force: true }))
t.setTimeout(300_000)
const built = join(folder, 'built')
buildPackage(built)

interface Override {
  /** Defaults to the next minor version. */
  readonly version?: string
  /** Rewrites each JavaScript file of the package. */
  readonly edit?: (code: string) => string
}

/** Creates a project with the package in it. An overridden dependency is a changed copy, and the others are links. */
function install(overrides: Readonly<Record<string, Override>>): string {
  // Each project replaces the last one, because the compile cache knows files by their paths.
  const project = join(folder, 'project')
  rmSync(project, { recursive: true, force: true })
  const installed = join(project, 'node_modules')
  cpSync(built, join(installed, 'glyn-node'), { recursive: true })
  const names = readdirSync(modules).flatMap(name => {
    if (!name.startsWith('@')) return name.startsWith('.') ? [] : [name]
    mkdirSync(join(installed, name))
    return readdirSync(join(modules, name)).map(inner => `${name}/${inner}`)
  })
  for (const name of names) {
    const override = overrides[name]
    if (override === undefined) symlinkSync(join(modules, name), join(installed, name), 'junction')
    else copyChanged(join(modules, name), join(installed, name), override)
  }
  return project
}

function copyChanged(from: string, to: string, { version, edit }: Override): void {
  cpSync(from, to, { recursive: true })
  const manifest = JSON.parse(readFileSync(join(to, 'package.json'), 'utf8')) as { version: string }
  const [major, minor] = manifest.version.split('.')
  manifest.version = version ?? `${major}.${Number(minor) + 1}.0`
  writeFileSync(join(to, 'package.json'), JSON.stringify(manifest))
  if (edit === undefined) return
  for (const name of readdirSync(to, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.js') || name.includes('node_modules')) continue
    writeFileSync(join(to, name), edit(readFileSync(join(to, name), 'utf8')))
  }
}

function run(project: string, args: readonly string[]) {
  const env = { ...process.env, XDG_CACHE_HOME: join(folder, 'cache') }
  const options = { cwd: project, env, encoding: 'utf8', timeout: 90_000 } as const
  return spawnSync(...withoutTapHooks(process.execPath, args), options)
}

function runScript(project: string, script: string) {
  writeFileSync(join(project, 'main.mjs'), script)
  return run(project, ['main.mjs'])
}

const cli = (project: string, ...args: string[]) =>
  run(project, ['node_modules/glyn-node/bin/glyn-node.js', ...args])

/** The changed package prints its name when it is loaded. */
const announcing = (name: string): Override => ({
  edit: code =>
    `${code}\n;if (!globalThis['${name} ran']) console.log(globalThis['${name} ran'] = 'ran ${name}')\n`,
})
const renaming = (member: string): Override => ({
  edit: code => code.replaceAll(new RegExp(`\\b${member}\\b(?![-/]|\\.js)`, 'g'), `${member}Renamed`),
})
const ranIn = (stdout: string): string[] =>
  [...stdout.matchAll(/^ran (.*)/gm)].map(([, name = '']) => name).sort()

const useNode = `
  import { connect, createNode } from 'glyn-node'
  const say = (fields, text) => text.includes('self-test') && console.log(text, fields.packages.join())
  const log = { debug() {}, info: say, warn() {}, error() {}, child: () => log }
  const node = await createNode({ topic: 'overrides', dataDirectory: 'data', control: true, log })
  const client = await connect('./data')
  console.log('same node:', (await client.status()).node.peerId === (await node.status()).node.peerId)
  await client.close()
  await node.close()`

t.test('changed dependencies take effect, and load only when they are needed', async t => {
  const names = [
    '@libp2p/mdns',
    '@libp2p/yamux',
    '@prometheus-io/client',
    'fastify',
    'libp2p',
    'pg',
    'undici',
  ]
  const project = install(Object.fromEntries(names.map(name => [name, announcing(name)])))
  const { stdout, stderr, status } = runScript(project, useNode)
  t.equal(status, 0, stderr)
  t.match(stdout, 'same node: true')
  t.strictSame(ranIn(stdout), ['@libp2p/yamux', '@prometheus-io/client', 'fastify', 'libp2p', 'undici'])
  t.match(stdout, /passed the self-test libp2p \S+ \(tested: \S+\),@libp2p\/yamux /)

  const imported = runScript(
    project,
    "import { defineQuery } from 'glyn-node'; console.log(typeof defineQuery)",
  )
  t.equal(imported.stdout, 'function\n', 'importing the library loads none of them')
  const help = cli(project, '--help')
  t.match(help.stdout, 'send-command')
  t.strictSame(ranIn(help.stdout), [], 'nor does --help')
  t.strictSame(
    ranIn(cli(project, 'claims', 'bank_account', '--data-dir', 'data').stdout),
    ['undici'],
    'a command with many calls loads only its client',
  )
  t.strictSame(ranIn(cli(project, 'status', '--data-dir', 'data').stdout), [], 'an everyday call needs none')
})

t.test('every copy of @libp2p/utils is patched', async t => {
  // The links lead into the checkout, so libp2p uses the checkout's copy, and glyn-node imports the project's.
  const project = install({ '@libp2p/utils': {} })
  const script = `${useNode}
    import { pathToFileURL } from 'node:url'
    for (const name of ['@libp2p/utils', pathToFileURL(${JSON.stringify(join(modules, '@libp2p/utils/dist/src/index.js'))})]) {
      const { AbstractMessageStream, AdaptiveTimeout } = await import(name)
      const isSteady = new AdaptiveTimeout().getTimeoutSignal().start <= performance.now()
      console.log('patched:', isSteady, String(AbstractMessageStream.prototype.send).includes('sendAtOnce'))
    }`
  const { stdout, stderr } = runScript(project, script)
  t.match(stdout, 'patched: true true\npatched: true true\n', stderr)
})

t.test('a node does not start on a version that the patches do not fit', async t => {
  const cases: readonly (readonly [string, Override, string])[] = [
    ['libp2p', { version: '4.0.0' }, 'the major version differs'],
    ['libp2p', renaming('getAddressesWithMetadata'), 'has no function "getAddressesWithMetadata"'],
    ['@chainsafe/libp2p-gossipsub', renaming('streamsOutbound'), 'has no object "streamsOutbound"'],
    ['@libp2p/kad-dht', renaming('contentFetching'), 'has no object "contentFetching"'],
    ['@libp2p/noise', renaming('decoder'), 'the decoder of @libp2p/noise has no function "lengthDecoder"'],
    ['@libp2p/pnet', renaming('inboundXor'), 'has no object "inboundXor"'],
    ['@libp2p/tcp', renaming('socket'), 'has no object "socket"'],
    ['@libp2p/utils', renaming('sendingData'), 'has no boolean "sendingData"'],
    ['@libp2p/yamux', renaming('sendFrame'), 'has no function "sendFrame"'],
    ['@libp2p/yamux', renaming('recvWindow'), 'has no number "recvWindow"'],
  ]
  for (const [name, override, reason] of cases) {
    const project = install({ [name]: override })
    mkdirSync(join(project, 'config'))
    const { status, stderr } = cli(project, 'start', '--topic', 'overrides')
    t.equal(status, 2, `${name}: exit code`)
    const { msg } = JSON.parse(stderr.trim().split('\n').at(-1) ?? '') as { msg: string }
    t.match(msg, `glyn-node's libp2p patches do not fit ${name} `)
    t.match(msg, `${reason}. Install the tested version`)
  }
})
