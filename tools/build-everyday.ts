// Builds the everyday commands a second time, into one CommonJS file, which `bin/glyn-node.js` runs for them. In the main
// build they are spread over sixty chunks, and loading those costs more than the command itself.
// A process loads either this file or the chunks, so no class exists twice. These commands load no application code.
import { basename, join } from 'node:path'
import { type BuildOptions, build, type Plugin } from 'esbuild'
import everydayCommands from '../bin/everyday-commands.json' with { type: 'json' }

/** Leaves out the imports that an everyday command without a peer never reaches. */
const withoutUnreached: Plugin = {
  name: 'without-unreached',
  setup({ onResolve }) {
    onResolve({ filter: /\/start-peer-client\.ts$/ }, () => ({ external: true }))
    onResolve({ filter: /^\.\/commands\// }, ({ path, importer }) =>
      basename(importer) === 'command-groups.ts' && !everydayCommands.includes(basename(path, '.ts'))
        ? { external: true }
        : undefined,
    )
  },
}

export async function buildEveryday(outdir: string, options: BuildOptions): Promise<void> {
  await build({
    ...options,
    entryPoints: ['src/cli/main.ts'],
    outfile: join(outdir, 'cli/everyday.cjs'),
    // An ES module would import all packages at its start, including those of modules that load lazily.
    format: 'cjs',
    define: { 'import.meta.url': 'importMetaUrl' },
    banner: { js: `'use strict';const importMetaUrl = require('node:url').pathToFileURL(__filename).href;` },
    plugins: [withoutUnreached],
  })
}
