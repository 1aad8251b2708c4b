// The page calls its own origin. To host it elsewhere, build it with the node's address in NODE_URL, and list the page's
// origin under `origins` in config/users.ts. dev.ts adds the paths that Vite forwards to the node.
import react from '@vitejs/plugin-react'
import { defineConfig } from 'vite'

export default defineConfig(({ command }) => ({
  root: 'web',
  plugins: [react()],
  define: { NODE_URL: JSON.stringify(process.env['NODE_URL'] ?? ''), IS_DEVELOPMENT: command === 'serve' },
  // A linked checkout of glyn-node has its own copy of React.
  resolve: { dedupe: ['react', 'react-dom'] },
  server: {
    host: '127.0.0.1',
    port: Number(process.env['PORT'] ?? 3000),
    // By default, Vite would also serve the node's data directory.
    fs: { allow: ['.', '../node_modules'] },
  },
  build: { outDir: '../dist', emptyOutDir: true },
}))
