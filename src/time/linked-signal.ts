// Combines abort signals. Node.js keeps a result of `AbortSignal.any` in a global set while it has a listener. A
// simulated node that crashes aborts nothing, so that set would retain its whole cluster. A linked signal is retained
// only by its sources.

type Sources = readonly (AbortSignal | undefined)[]

export interface LinkedSignal {
  /** Aborts with the reason of the first source that aborts. */
  readonly signal: AbortSignal
  /** Stops following the sources. Without this call, they retain the signal until one of them aborts. */
  readonly unlink: () => void
}

/** Prefer {@link withLinkedSignal}, which cannot forget to unlink. */
export function linkSignal(sources: Sources): LinkedSignal {
  const controller = new AbortController()
  const unlink = (): void => {
    for (const source of sources) source?.removeEventListener('abort', follow)
  }
  const follow = (): void => {
    const aborted = sources.find(source => source?.aborted)
    if (aborted === undefined) return
    unlink()
    controller.abort(aborted.reason)
  }
  for (const source of sources) source?.addEventListener('abort', follow)
  follow()
  return { signal: controller.signal, unlink }
}

/**
 * Runs the action with a signal that follows the sources until the action has settled. A failure aborts the signal,
 * because it may leave parallel work behind, as in `Promise.all`.
 */
export async function withLinkedSignal<Result>(
  sources: Sources,
  action: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const failed = new AbortController()
  const { signal, unlink } = linkSignal([...sources, failed.signal])
  try {
    return await action(signal)
  } catch (error) {
    failed.abort(error)
    throw error
  } finally {
    unlink()
  }
}

const followers = new WeakMap<AbortSignal, Set<() => void>>()

function notifyFollowers(this: AbortSignal): void {
  for (const follower of followers.get(this) ?? []) follower()
}

/**
 * Calls `follower` when the signal aborts, or at once if it has. Returns a function that ends this. Node.js searches all
 * listeners of a signal to add or remove one, so the thousands of calls of a batch share one listener here.
 */
export function followAbort(signal: AbortSignal | undefined, follower: () => void): () => void {
  if (signal?.aborted === true) follower()
  if (signal === undefined || signal.aborted) return () => {}
  const all = followers.getOrInsertComputed(signal, () => new Set())
  if (all.size === 0) signal.addEventListener('abort', notifyFollowers)
  all.add(follower)
  return () => {
    all.delete(follower)
    if (all.size === 0) signal.removeEventListener('abort', notifyFollowers)
  }
}
