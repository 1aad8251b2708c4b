// Maps stack traces from the installed package's bundles to source positions. The build puts a source map next to each
// file, which is read only when a stack trace is shown.
import { readFileSync } from 'node:fs'
import { SourceMap, type SourceMapPayload } from 'node:module'
import { fileURLToPath } from 'node:url'
import { ownFileUrl } from '../../core/entry-points.ts'

/** The same stack trace with `src/core/errors.ts:103:5` in place of `file:///…/dist/chunks/chunk-4RV6B6BN.js:21:9`. */
export function withSourcePositions(stack: string): string {
  const maps = new Map<string, SourceMap | null>()
  // The frames of a CommonJS file have a path instead of a URL.
  const everyday = ownFileUrl('cli/everyday.cjs')
  const withUrls = stack.replaceAll(fileURLToPath(everyday), () => everyday.href)
  return withUrls.replace(/(file:\/\/\S+?\.c?js):(\d+):(\d+)/g, (position, url: string, line, column) => {
    // Only the package's own bundles are mapped. A checkout has none.
    if (!url.startsWith(ownFileUrl('').href)) return position
    if (!maps.has(url)) maps.set(url, readMap(url))
    const map = maps.get(url)
    if (!map) return position
    const origin = map.findOrigin(Number(line), Number(column))
    if (!('fileName' in origin)) return position
    const source = origin.fileName.replace(/^.*\/(?=src\/)/, '')
    return `${source}:${origin.lineNumber}:${origin.columnNumber}`
  })
}

/** Returns null if the map is gone, as when the next release has been installed over a running node. */
function readMap(url: string): SourceMap | null {
  try {
    return new SourceMap(JSON.parse(readFileSync(new URL(`${url}.map`), 'utf8')) as SourceMapPayload)
  } catch {
    return null
  }
}
