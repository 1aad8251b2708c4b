// Implements `npm run windows`: packs the package, and runs the user's journey with it under Wine.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { pack, sharedInstallation } from '../manual/support/installation.ts'
import { checkout } from '../support/test-files.ts'
import { type Bed, BedError, defaultNodeVersion, prepareBed } from './bed.ts'
import { steps } from './journey.ts'
import { runScript, runUnderWine } from './wine.ts'

const npmTimeoutMs = 600_000
/** The folder below C:\work that holds all projects. */
const home = 'Zoë Müller'

const usage = `Usage: npm run windows -- [--node <release>] [--keep] [<step>]...
  <step>            one of ${Object.keys(steps).join(', ')} (default: all)
  --node <release>  the release of node.exe (default: ${defaultNodeVersion})
  --keep            keep the projects and their data`

await runScript(async () => {
  const { values, positionals } = parseArgs({
    options: { node: { type: 'string' }, keep: { type: 'boolean' }, help: { type: 'boolean', short: 'h' } },
    allowPositionals: true,
  })
  if (values.help) {
    process.stdout.write(`${usage}\n`)
    return 0
  }
  const unknown = positionals.find(name => !Object.hasOwn(steps, name))
  if (unknown !== undefined) throw new BedError(`${unknown} is not a step.\n${usage}`)

  const bed = prepareBed(values.node)
  const work = mkdtempSync(join(tmpdir(), 'glyn-windows-'))
  process.once('exit', () => {
    if (values.keep) process.stdout.write(`The projects are kept in ${work}.\n`)
    else rmSync(work, { recursive: true, force: true })
  })
  process.stdout.write('Packing the package, and downloading its dependencies for Windows.\n')
  const registry = await install(bed, work, await writeTarball(work))
  const command = ['node.exe', String.raw`C:\checkout\test\windows\journey.ts`, home, ...positionals]
  return await runUnderWine(bed, command, {
    folders: { work, checkout },
    variables: [
      String.raw`npm_config_cache=C:\work\npm-cache`,
      'npm_config_offline=true',
      // The registry is part of each key in the cache.
      `npm_config_registry=${registry}`,
    ],
  })
})

/** Puts the tarball where the README expects it, and returns its path. */
async function writeTarball(work: string): Promise<string> {
  const { version } = readManifest('package.json')
  const tarball = join(work, home, 'glyn-node', `glyn-node-${version}.tgz`)
  mkdirSync(join(tarball, '..'), { recursive: true })
  if (process.env['INSTALLATION_UNDER_TEST'] === undefined) await pack(join(work, 'sources'), tarball)
  else cpSync((await sharedInstallation()).tarball, tarball)
  return tarball
}

/**
 * Installs the package for the steps that do not install it themselves, which is many times faster outside Wine. That also
 * fills the cache for the bed's npm, which has no network. Returns the URL of the registry.
 */
async function install(bed: Bed, work: string, tarball: string): Promise<string> {
  const cwd = join(work, home, 'installed')
  const npm = (...args: string[]) =>
    promisify(execFile)(process.execPath, [join(bed.node, 'node_modules/npm/bin/npm-cli.js'), ...args], {
      cwd,
      timeout: npmTimeoutMs,
    })
  mkdirSync(cwd)
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ private: true, type: 'module' }))
  const forWindows = ['--os=win32', '--cpu=x64', '--ignore-scripts', '--no-bin-links']
  const flags = [...forWindows, '--no-audit', '--no-fund', `--cache=${join(work, 'npm-cache')}`]
  await npm('install', tarball, ...flags)
  // `init` adds these tools, in the versions of this example. They change the versions of other packages, and npx needs the former ones.
  const versions = readManifest('examples/minimal/package.json').devDependencies
  await npm('install', ...['typescript', '@types/node'].map(name => `${name}@${versions[name]}`), ...flags)
  return (await npm('config', 'get', 'registry')).stdout.trim()
}

function readManifest(path: string) {
  return JSON.parse(readFileSync(join(checkout, path), 'utf8'))
}
