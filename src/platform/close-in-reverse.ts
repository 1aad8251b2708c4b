// Closes resources in the reverse order of opening, even if some of them fail to close.

/** Empties the list. Throws the first failure after every closer has run. */
export async function closeInReverse(closers: (() => Promise<void> | void)[]): Promise<void> {
  const failures: unknown[] = []
  for (const close of closers.splice(0).reverse()) {
    try {
      await close()
    } catch (error) {
      failures.push(error)
    }
  }
  if (failures.length > 0) throw failures[0]
}
