// A directory for a test whose processes or threads write to it until the teardown stops them.

export interface TestWithDirectory {
  testdir(): string
  teardown(action: () => Promise<void>): void
}

/**
 * Returns `t.testdir()`, and ensures that it is removed after all teardowns. If the first teardown were added after the
 * directory is created, tap would remove the directory while it is still in use.
 */
export function directoryOf(t: TestWithDirectory): string {
  t.teardown(() => Promise.resolve())
  return t.testdir()
}
