// Bundles the page and serves its static files, as any front-end tool could. No request to the node passes through here.
import { join } from 'node:path'
import { context } from 'esbuild'

export async function servePage(
  nodeUrl: string,
  port: number,
): Promise<{ url: string; close(): Promise<void> }> {
  const web = join(import.meta.dirname, 'web')
  const bundler = await context({
    entryPoints: [join(web, 'main.tsx')],
    outdir: web,
    write: false,
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    define: { NODE_URL: JSON.stringify(nodeUrl) },
  })
  try {
    // This reports a missing package at once, and not only in the browser.
    await bundler.rebuild()
    const served = await bundler.serve({ servedir: web, host: '127.0.0.1', port })
    return { url: `http://127.0.0.1:${served.port}`, close: () => bundler.dispose() }
  } catch (error) {
    await bundler.dispose()
    throw error
  }
}
