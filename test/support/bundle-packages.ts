// The packages that tests load, a file for each instead of a thousand modules: a test process is there in half the time. See
// test-process.ts, which gives them to the tests.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'

/** Those that cost the most. Only ES modules: the names that another one exports are known to Node, but not to the bundler. */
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

/** In `folder`, `@libp2p/tcp` is `@libp2p+tcp.js`. What they share is in `chunks`, so that each module is loaded once. */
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
    external: ['@opentelemetry/api', 'react', 'react-element-to-jsx-string'],
    platform: 'node',
    format: 'esm',
    target: 'node22.18',
    // CommonJS packages call it for the modules of Node.
    banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
    logLevel: 'warning',
  })
}
