// Load this file with `--import` to emulate the Windows behavior that matters to a node. A directory cannot be synced,
// because FlushFileBuffers needs a writable handle. A socket has no path, but a name that starts with \\.\pipe\.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import threads from 'node:worker_threads'

const refused = (code: string, text: string): Error => Object.assign(new Error(`${code}: ${text}`), { code })

const { fsyncSync } = fs
fs.fsyncSync = file => {
  if (fs.fstatSync(file).isDirectory()) throw refused('EPERM', 'operation not permitted, fsync')
  fsyncSync(file)
}

const { listen } = net.Server.prototype
net.Server.prototype.listen = function (this: net.Server, ...init: unknown[]): net.Server {
  const path = (init[0] as { readonly path?: unknown } | null)?.path
  if (typeof path === 'string' && !path.startsWith('\\\\.\\pipe\\')) {
    setImmediate(() => this.emit('error', refused('EACCES', `permission denied ${path}`)))
    return this
  }
  return (listen as (...init: unknown[]) => net.Server).apply(this, init)
} as typeof listen

// A node starts its threads without preloads.
threads.Worker = class extends threads.Worker {
  constructor(file, options = {}) {
    super(file, { ...options, execArgv: [...(options.execArgv ?? []), `--import=${import.meta.url}`] })
  }
}
syncBuiltinESMExports()
