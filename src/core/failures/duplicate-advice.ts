// What a node says when another process has its identity. It advises no deletion, because this node may be the original.
export const duplicateAdvice = {
  what: (address: string): string =>
    `another process at ${address} has the identity of this node, so one of them runs on a copy of the other's data directory`,
  todo: 'keep both directories, and run only the original; see docs/runbooks/data-directory.md#a-copied-data-directory',
}
