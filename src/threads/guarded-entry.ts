// The first module of every `GuardedWorker`. It installs the guard before the thread's own code can load an addon.
import { installGuard } from './guarded-worker.ts'

await import(installGuard().moduleUrl)
