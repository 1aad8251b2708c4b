// The version of this package and the Node.js version that it requires, from package.json.
import { existsSync, readFileSync } from 'node:fs'
import { ownFileUrl } from '../core/entry-points.ts'
import { GlynError } from '../core/errors.ts'

interface Manifest {
  readonly name: string
  readonly version: string
  readonly engines: { readonly node: string }
}

/**
 * Throws if this code was bundled into another file, where it would find neither the manifest nor its thread scripts.
 */
function readManifest(): Manifest {
  const file = ownFileUrl('../package.json')
  const manifest = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Manifest) : undefined
  if (manifest?.name === 'glyn-node') return manifest
  throw new GlynError(
    'INVALID_CONFIGURATION',
    "glyn-node cannot run from a bundle: mark the package as external in your bundler (esbuild: external: ['glyn-node'])",
  )
}

const { version, engines } = readManifest()

export const packageVersion: string = version

/** The minimum Node.js version, such as `22.18`. */
export const nodeVersionMin: string = engines.node.replace(/^\D+| .*/g, '')

/**
 * Node.js 23 began before 22.18, and got module hooks in 23.5, and type stripping and Node-API 10 in 23.6.
 * `bin/glyn-node.js` repeats this rule, because it cannot import this file.
 */
const minorMinOf23 = 6

/** Names the supported versions to a user of this one. */
export const allowedNodeVersions = (found: string): string =>
  `${nodeVersionMin} or newer${found.startsWith('23.') ? `, except 23.0 to 23.${minorMinOf23 - 1}, which lack type stripping` : ''}`

export function isNodeNewEnough(found: string): boolean {
  const [major = 0, minor = 0] = found.split('.').map(Number)
  const [majorMin = 0, minorMin = 0] = nodeVersionMin.split('.').map(Number)
  if (major === 23) return minor >= minorMinOf23
  return major > majorMin || (major === majorMin && minor >= minorMin)
}

/** Describes a bug of this Node.js that the application can still meet, and names a release without it. Null if none is known. */
export function findNodeBug(found: string = process.versions.node): { what: string; todo: string } | null {
  const [major = 0, minor = 0] = found.split('.').map(Number)
  // nodejs/node#56645 is fixed in 24.20, and was still reported for 26.3.
  const isAffected =
    major === 23 || major === 25 || (major === 24 && minor < 20) || (major === 26 && minor <= 3)
  if (process.platform !== 'win32' || !isAffected) return null
  return {
    what: `Node.js ${found} can crash on Windows when a process exits, and then reports a wrong exit code`,
    todo: 'install Node.js 24.21 or a later 24',
  }
}

/**
 * Throws INVALID_CONFIGURATION for an older Node.js, on which later modules fail to link and SQLite crashes the process
 * silently.
 */
export function assertNodeVersion(found: string = process.versions.node): void {
  if (isNodeNewEnough(found)) return
  const error = new GlynError(
    'INVALID_CONFIGURATION',
    `this is Node.js ${found} (${process.execPath}); allowed: ${allowedNodeVersions(found)}`,
  )
  // This error is usually uncaught, and its stack trace would help no one.
  error.stack = `${error.name}: ${error.message}`
  throw error
}
