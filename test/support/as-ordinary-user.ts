// File permissions do not apply to root, so tests of them give up root's privileges for a moment.

export const ordinaryUser = 65_534

/** The action must not load modules, because that user may be unable to read the checkout. */
export async function asOrdinaryUser<Result>(action: () => Result | Promise<Result>): Promise<Result> {
  if (process.geteuid?.() !== 0) return await action()
  process.seteuid?.(ordinaryUser)
  try {
    return await action()
  } finally {
    process.seteuid?.(0)
  }
}
