// Which versions of libp2p the patches accept. test/package/overrides.system.ts runs changed packages for real.

import { mkdirSync, readFileSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createLibp2pMesh } from '../../src/mesh/libp2p/libp2p-mesh.ts'
import { checkVersions } from '../../src/mesh/libp2p/patches/check-versions.ts'
import { internalsOf } from '../../src/mesh/libp2p/patches/internals.ts'
import { findPatchedPackages, patchedNames } from '../../src/mesh/libp2p/patches/patched-packages.ts'
import { type CreateTestedMesh, runSelfTest } from '../../src/mesh/libp2p/patches/self-test.ts'
import { systemClock } from '../../src/platform/system-clock.ts'
import { needsJunctions } from '../support/platforms.ts'

const yamux = (version: string | undefined) => [{ name: '@libp2p/yamux', version, testedVersion: '8.0.3' }]
const mustNotRun = () => Promise.reject(new Error('the self-test ran'))

t.test('package.json pins the patched packages, and lets users update all others', async t => {
  const { dependencies } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
  const pinned = Object.keys(dependencies).filter(name => !dependencies[name].startsWith('^'))
  t.strictSame(pinned.sort(), [...patchedNames].sort())
  const found = findPatchedPackages()
  t.equal(found.length, patchedNames.length)
  for (const { name, version, testedVersion } of found) t.equal(version, testedVersion, name)
})

t.test('the tested versions need no self-test', async t => {
  t.strictSame(await checkVersions(yamux('8.0.3'), mustNotRun), [])
})

t.test('another major version is refused', async t => {
  await t.rejects(checkVersions(yamux('9.0.0'), mustNotRun), {
    code: 'INVALID_CONFIGURATION',
    message:
      "glyn-node's libp2p patches do not fit @libp2p/yamux 9.0.0 (tested: 8.0.3): the major version differs. " +
      'Install the tested version (see "overrides" or "resolutions" in your package.json), or upgrade glyn-node.',
  })
})

t.test('any other version is accepted only if it passes the self-test', async t => {
  t.strictSame(await checkVersions(yamux('8.1.0'), async () => {}), ['@libp2p/yamux 8.1.0 (tested: 8.0.3)'])
  for (const version of ['8.0.2', '8.0.4', '8.1.0', undefined]) {
    await t.rejects(checkVersions(yamux(version), mustNotRun), {
      code: 'INVALID_CONFIGURATION',
      message: `@libp2p/yamux ${version ?? 'of an unknown version'} (tested: 8.0.3): the self-test ran.`,
    })
  }
})

t.test('a member that is missing or has another type is named', async t => {
  const members = { send: 'function', buffer: 'object' } as const
  const fitting = { send() {}, buffer: {} }
  t.equal(internalsOf('a stream', fitting, members), fitting)
  for (const value of [undefined, {}, { ...fitting, send: 1 }])
    t.throws(() => internalsOf('a stream', value, members), { message: 'a stream has no function "send"' })
  t.throws(() => internalsOf('a stream', { ...fitting, buffer: null }, members), /no object "buffer"/)
})

t.test(
  'a copy of @libp2p/utils that only another package sees is found, also behind a link',
  needsJunctions(),
  async t => {
    const folder = realpathSync(t.testdir())
    const write = (path: string, manifest: object): string => {
      mkdirSync(join(folder, path), { recursive: true })
      writeFileSync(join(folder, path, 'package.json'), JSON.stringify(manifest))
      return join(folder, path)
    }
    const root = write('glyn-node', { dependencies: { '@libp2p/utils': '7.4.6', '@libp2p/tcp': '11.0.30' } })
    write('glyn-node/node_modules/@libp2p/utils', { version: '7.4.6' })
    // This is the layout of pnpm.
    const tcp = write('store/node_modules/@libp2p/tcp', { version: '11.0.31' })
    symlinkSync(tcp, join(root, 'node_modules/@libp2p/tcp'), 'junction')
    const exports = { '.': { import: './main.js' } }
    const other = write('store/node_modules/@libp2p/utils', { version: '7.5.0', exports })
    const found = findPatchedPackages(root)
    t.match(
      found.find(({ name }) => name === '@libp2p/tcp'),
      { version: '11.0.31', testedVersion: '11.0.30' },
    )
    const otherCopyUrl = pathToFileURL(join(other, 'main.js')).href
    t.strictSame(
      found.filter(one => one.version === '7.5.0'),
      [{ name: '@libp2p/utils', version: '7.5.0', testedVersion: '7.4.6', otherCopyUrl }],
    )
  },
)

t.test('the installed libp2p passes the self-test', t =>
  t.resolves(runSelfTest(createLibp2pMesh, systemClock)),
)

t.test('the self-test notices corrupted data', async t => {
  const corrupting: CreateTestedMesh = async init => {
    const mesh = await createLibp2pMesh(init)
    return { ...mesh, send: (peer, channel, frame) => mesh.send(peer, channel, frame.toReversed()) }
  }
  await t.rejects(runSelfTest(corrupting, systemClock), /arrived corrupted/)
})
