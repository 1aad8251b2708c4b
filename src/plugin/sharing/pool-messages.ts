// The messages between the pool and one of its threads. `id` identifies a plugin, and is also the scope of its modules.
import type { KeptCode } from '../resolve-hook.ts'
import type { PluginLoad } from '../start-thread.ts'
import type { Output } from '../thread-output.ts'

export type ToPoolThread =
  | { readonly type: 'add'; readonly id: number; readonly load: PluginLoad }
  | { readonly type: 'message'; readonly id: number; readonly message: unknown }
  /** The thread answers in its `ThreadActivity`, which does not wake the main thread. */
  | { readonly type: 'ping' }

export interface LoadedCode {
  readonly code: KeptCode
  /** See `unscopedFileOf`. */
  readonly unscopedFile: string | null
}

export type FromPoolThread =
  | { readonly type: 'message'; readonly id: number; readonly message: unknown }
  | { readonly type: 'output'; readonly id: number; readonly output: Output }
  /** Precedes the plugin's own report that it has loaded. */
  | ({ readonly type: 'loaded'; readonly id: number } & LoadedCode)
  /** `isReusable` means that the thread has no active timer or connection left, and uses little memory. */
  | { readonly type: 'closed'; readonly id: number; readonly isReusable: boolean }
