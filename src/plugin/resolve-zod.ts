// Resolves the imports among the hundred files of zod without the disk. Each thread that imports an aggregate loads them all.
import type { ResolveFnOutput } from 'node:module'

/** The folder of the zod that this thread has last imported as an ES module. All `.js` files in it have that format. */
let folder: string | undefined

export function noteZod({ url, format }: ResolveFnOutput): void {
  if (format === 'module' && url.endsWith('/node_modules/zod/index.js'))
    folder = url.slice(0, -'index.js'.length)
}

/** Returns undefined for any other import. */
export function resolveInsideZod(specifier: string, parent: string | undefined): ResolveFnOutput | undefined {
  if (folder === undefined || !parent?.startsWith(folder) || !/^\.\.?\/.*\.js$/.test(specifier))
    return undefined
  return { url: new URL(specifier, parent).href, format: 'module', shortCircuit: true }
}
