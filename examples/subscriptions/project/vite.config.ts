// The page is static, and calls the node at NODE_URL directly. Without that variable, it calls its own origin.
import react from '@vitejs/plugin-react'
import { defineConfig } from 'vite'

export default defineConfig({
  root: 'web',
  plugins: [react()],
  define: { NODE_URL: JSON.stringify(process.env['NODE_URL'] ?? '/') },
  // A linked checkout of glyn-node has its own copy of React.
  resolve: { dedupe: ['react', 'react-dom'] },
  server: {
    host: '127.0.0.1',
    port: Number(process.env['PORT'] ?? 3000),
    // By default, Vite would also serve the node's data directory.
    fs: { allow: ['.', '../node_modules'] },
  },
  build: { outDir: '../dist', emptyOutDir: true },
})
