// Assertions for internal invariants. They stay enabled in production, so a node that violates one stops.

/** Indicates a bug in glyn-node. Never catch it to continue: the process exits with the message. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

/** Throws an {@link InvariantError} unless `condition` holds. Pass a function if the message is expensive to build. */
export function invariant(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new InvariantError(typeof message === 'string' ? message : message())
}
