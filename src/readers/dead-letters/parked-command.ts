// Returns the CLI command that lists a reader's parked events. Each is spelled out, so that a test can check that it
// exists.

export function parkedCommand(kind: string, name: string): string {
  if (kind === 'process') return `glyn-node processes refused ${name}`
  return kind === 'consumer' ? `glyn-node consumers parked ${name}` : `glyn-node handlers parked ${name}`
}
