// Runs child processes as they run for a user. tap passes its module hooks to every child in NODE_OPTIONS. The hooks
// slow down each process, and some tools cannot load with them.

/** `spawn(...withoutTapHooks(file, args), options)` runs `file` under the spawned pid, without tap's NODE_OPTIONS. */
export function withoutTapHooks(
  file: string,
  args: readonly string[],
): [file: string, args: readonly string[]] {
  return ['env', ['-u', 'NODE_OPTIONS', file, ...args]]
}
