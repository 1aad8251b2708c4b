// Bundles each large dependency into one file instead of a thousand modules, which halves the start time of a test
// process. test-process.ts redirects the imports to the bundles.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'

/**
 * The packages that are slowest to load. Only ES modules qualify, because the bundler cannot detect the named exports
 * of CommonJS.
 */
const bundled = [
  'tap',
  'zod',
  'libp2p',
  '@chainsafe/libp2p-gossipsub',
  '@libp2p/crypto/keys',
  '@libp2p/identify',
  '@libp2p/interface',
  '@libp2p/kad-dht',
  '@libp2p/mdns',
  '@libp2p/noise',
  '@libp2p/noise/crypto',
  '@libp2p/peer-id',
  '@libp2p/ping',
  '@libp2p/pnet',
  '@libp2p/tcp',
  '@libp2p/utils',
  '@libp2p/yamux',
  '@multiformats/multiaddr',
  'uint8arraylist',
]

/** This module of tap loads its own version of React, which it finds only from its original folder. */
const leaveInPlace: Plugin = {
  name: 'leave-in-place',
  setup: ({ onResolve }) =>
    onResolve({ filter: /\/react-element-to-jsx-string\.js$/ }, ({ resolveDir, path }) => ({
      path: pathToFileURL(join(resolveDir, path)).href,
      external: true,
    })),
}

/**
 * Writes `@libp2p/tcp` to `<folder>/@libp2p+tcp.js`, and so on. Shared code goes to `chunks`, so that each module is
 * loaded once.
 */
export async function bundlePackages(folder: string): Promise<void> {
  rmSync(folder, { recursive: true, force: true })
  await build({
    entryPoints: Object.fromEntries(bundled.map(name => [name.replaceAll('/', '+'), name])),
    absWorkingDir: join(import.meta.dirname, '../..'),
    outdir: folder,
    bundle: true,
    splitting: true,
    chunkNames: 'chunks/[hash]',
    alias: { 'async-hook-domain': './test/support/light-domain.ts' },
    external: ['@opentelemetry/api'],
    plugins: [leaveInPlace],
    platform: 'node',
    format: 'esm',
    target: 'node22.18',
    // CommonJS packages need `require` for the built-in modules.
    banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
    logLevel: 'warning',
  })
}
