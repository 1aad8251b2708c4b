// The first module of every `GuardedWorker`. It installs the guard before the thread's own code can load an addon.
import { registerHooks } from 'node:module'
import { resolveOwnChunk } from '../core/entry-points.ts'
import { installGuard } from './guarded-worker.ts'

const hooks = registerHooks({
  resolve: (name, context, next) => resolveOwnChunk(name, context.parentURL) ?? next(name, context),
})
await import(installGuard().moduleUrl)
hooks.deregister()
