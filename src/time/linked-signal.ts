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
