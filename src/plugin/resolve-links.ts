// Node caches the targets of symbolic links for the life of a thread. After a link has been redirected, a reload would therefore
// read the old files, or fail because they are gone.
import { realpathSync } from 'node:fs'
import type { ResolveFnOutput } from 'node:module'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { mountedPath } from '../machine/volume-versions.ts'

const preservesLinks = /--preserve-symlinks(?!-)/.test(`${process.execArgv} ${process.env['NODE_OPTIONS']}`)
/** Until then, the cache cannot be wrong. Afterwards it can, even for a path that no longer has a link. */
let hasSeenLink = false

/**
 * Returns the real path by which a file of code is known. The links within a ConfigMap do not count, so that `../` reaches the
 * folder beside the mount, and the path outlasts an update. Throws if the file cannot be reached.
 */
export const realCodePath = (file: string): string => mountedPath(realpathSync(file))

/** Resolves an import with `resolve`, and corrects the result if it is not the file that the path leads to now. */
export function resolveLinksAfresh(
  specifier: string,
  parent: string | undefined,
  resolve: () => ResolveFnOutput,
): ResolveFnOutput {
  const isPath = /^(file:|\.{0,2}\/).*\.(ts|m?js|json)([?#]|$)/.test(specifier)
  const url = isPath && !preservesLinks ? realUrlOf(new URL(specifier, parent)) : null
  if (url === null || !hasSeenLink) {
    const resolved = resolve()
    if (!/^file:.*\/\.\./.test(resolved.url)) return resolved
    return { ...resolved, url: mountedUrl(fileURLToPath(resolved.url), new URL(resolved.url)) }
  }
  try {
    return { ...resolve(), url }
  } catch {
    // The file exists, so only the cached target is missing.
    return { url, shortCircuit: true }
  }
}

/** Returns null if the file cannot be reached, which Node then reports. */
function realUrlOf(url: URL): string | null {
  try {
    const path = fileURLToPath(url)
    const realPath = realpathSync(path)
    hasSeenLink ||= realPath !== path
    return mountedUrl(realPath, url)
  } catch {
    return null
  }
}

const mountedUrl = (realPath: string, { search, hash }: URL): string =>
  `${pathToFileURL(mountedPath(realPath)).href}${search}${hash}`
