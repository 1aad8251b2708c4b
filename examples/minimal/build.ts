// Bundles the page into web/public/app.js. With `dev`, it does so after each change, and also runs the node.
import { type BuildOptions, build, context } from 'esbuild'

const page: BuildOptions = {
  entryPoints: ['web/app.tsx'],
  outdir: 'web/public',
  bundle: true,
  logLevel: 'warning',
  // A linked checkout of glyn-node would otherwise add its own copy of React.
  alias: { react: 'react' },
}

if (process.argv[2] === 'dev') {
  const bundler = await context({ ...page, sourcemap: 'inline' })
  await bundler.watch()
  // The executable reads the arguments of this process, so this runs `glyn-node dev`.
  await import(new URL('bin/glyn-node.js', import.meta.resolve('glyn-node/package.json')).href)
} else {
  await build({ ...page, minify: true })
}
