// Load this file with `--import` to make Linux refuse what Windows refuses. `npm run windows` runs the real node.exe.
// - A file that this process has open cannot be deleted, renamed or replaced. Windows enforces that for SQLite's files.
// - A directory cannot be synced, because FlushFileBuffers needs a writable handle.
// - Every file has the permissions 0666.
// - A socket has no path, but a name that starts with \\.\pipe\.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import { resolve } from 'node:path'
import threads from 'node:worker_threads'

const refused = (code: string, text: string): Error => Object.assign(new Error(`${code}: ${text}`), { code })

Object.defineProperty(process, 'platform', { value: 'win32' })
const { dlopen } = process
process.dlopen = (module, file, ...flags) =>
  dlopen(module, file.replace(/win32-(?=\w+\.node$)/, 'linux-'), ...flags)

function refuseOpen(paths: readonly unknown[]): void {
  const open = fs.readdirSync('/proc/self/fd').flatMap(descriptor => {
    try {
      return fs.readlinkSync(`/proc/self/fd/${descriptor}`)
    } catch {
      // The descriptor of the listing itself is already closed.
      return []
    }
  })
  for (const path of paths.filter(path => typeof path === 'string').map(path => resolve(path)))
    if (open.some(file => file === path || file.startsWith(`${path}/`)))
      throw refused('EBUSY', `resource busy or locked, ${path}`)
}

for (const name of ['unlink', 'rm', 'rename']) {
  const [sync, promising] = [fs[`${name}Sync`], fs.promises[name]]
  fs[`${name}Sync`] = (...args) => {
    refuseOpen(args)
    return sync(...args)
  }
  fs.promises[name] = async (...args) => {
    refuseOpen(args)
    return await promising(...args)
  }
}

const { statSync } = fs
fs.statSync = (...args) => {
  const found = statSync(...args)
  if (typeof found?.mode === 'number') found.mode |= 0o666
  return found
}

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
