// Builds `glyn-node/client`: one small file without imports, which a page can also load without a bundler. `glyn-node/react`
// is built in the same way, and imports only React.
import { join } from 'node:path'
import { minify } from '@swc/core'
import { type BuildOptions, build } from 'esbuild'
import { clientEntryPoint, reactEntryPoint } from '../src/core/entry-points.ts'

export const forBrowsers = {
  absWorkingDir: join(import.meta.dirname, '..'),
  bundle: true,
  // With this platform, an import of one of Node's modules fails the build.
  platform: 'browser',
  format: 'esm',
  target: 'es2022',
  minify: true,
  write: false,
  metafile: true,
  logLevel: 'warning',
} satisfies BuildOptions

/** Returns the code, and the paths of the source files that it was built from. */
export async function buildClient(): Promise<{ readonly code: string; readonly inputs: readonly string[] }> {
  const { outputFiles, metafile } = await build({
    ...forBrowsers,
    entryPoints: [`src/${clientEntryPoint}.ts`],
  })
  // Unlike esbuild, swc inlines functions and drops unused computed constants, which saves about 5%.
  const options = { module: true, ecma: 2022, compress: { passes: 2 }, mangle: true } as const
  const { code } = await minify(outputFiles.map(({ text }) => text).join(''), options)
  return { code, inputs: Object.keys(metafile.inputs) }
}

/** Like {@link buildClient}, for `glyn-node/react`. */
export async function buildReact(): ReturnType<typeof buildClient> {
  const { outputFiles, metafile } = await build({
    ...forBrowsers,
    entryPoints: [`src/${reactEntryPoint}.ts`],
    external: ['react'],
    // Frameworks with server components need this directive in a module with hooks.
    banner: { js: '"use client";' },
  })
  return { code: outputFiles.map(({ text }) => text).join(''), inputs: Object.keys(metafile.inputs) }
}
