// Runs child processes as they run for a user. tap passes its module hooks to every child in NODE_OPTIONS. The hooks
// slow down each process, and some tools cannot load with them.

/** `spawn(...withoutTapHooks(file, args), options)` runs `file` under the spawned pid, without tap's NODE_OPTIONS. */
export function withoutTapHooks(
  file: string,
  args: readonly string[],
): [file: string, args: readonly string[]] {
  // Windows has no `env`. Under `npm test`, test-process.ts has already removed the hooks.
  if (process.platform === 'win32') return [file, args]
  return ['env', ['-u', 'NODE_OPTIONS', file, ...args]]
}
