// Checked access to the private members of libp2p. A cast alone would let a patch do nothing, or corrupt a connection,
// after a member has been renamed.

/** The expected `typeof` of each member. */
type Members<Internals> = {
  readonly [Name in keyof Internals]-?: 'function' | 'object' | 'number' | 'string' | 'boolean'
}

let mismatch: Error | undefined

/**
 * Returns `value` with the type of its internals. Throws if a member is missing or has another type. `what` names the
 * value and its package for the message.
 */
export function internalsOf<Internals>(what: string, value: unknown, members: Members<Internals>): Internals {
  for (const [name, type] of Object.entries(members)) {
    const member = (value as Readonly<Record<string, unknown>> | null | undefined)?.[name]
    if (typeof member === type && member !== null) continue
    mismatch = new Error(`${what} has no ${type} "${name}"`)
    throw mismatch
  }
  return value as Internals
}

/**
 * Returns the latest error of {@link internalsOf}. libp2p swallows an error that is thrown while it accepts a
 * connection, and the dialler sees only a reset.
 */
export const latestMismatch = (): Error | undefined => mismatch
