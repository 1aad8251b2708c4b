// Builds the package into a folder, for tests and benchmarks that start real processes.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'

const checkout = join(import.meta.dirname, '../..')

/** Builds the code that users get. Pass the folder to tests as `PACKAGE_UNDER_TEST`. */
export function buildPackage(folder: string, from = checkout): void {
  copyOtherParts(folder, from)
  const build = [join(from, 'tools/build.ts'), folder]
  const { status } = spawnSync(process.execPath, build, { stdio: ['ignore', 2, 2] })
  if (status !== 0) throw new Error(`node ${build.join(' ')} ended with ${status}`)
}

/**
 * Bundles the dependencies too, unlike the published package. The test suites start hundreds of processes, and each
 * needs about 30% less CPU time this way.
 */
export async function buildQuickPackage(folder: string): Promise<void> {
  copyOtherParts(folder)
  const { buildDist } = await import('../../tools/build.ts')
  await buildDist(folder, {
    packages: 'bundle',
    // Native code cannot be bundled, and few tests use PostgreSQL.
    external: ['better-sqlite3', 'pg'],
    // CommonJS packages need `require` to load Node's built-in modules.
    banner: { js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);" },
  })
}

function copyOtherParts(folder: string, from = checkout): void {
  mkdirSync(folder, { recursive: true })
  for (const part of ['bin', 'config', 'proto', 'package.json'])
    cpSync(join(from, part), join(folder, part), { recursive: true })
}
