// Replaces the disks of three real nodes and rotates their secret, as the manual says.
import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { askInWords, type RealNode, repository, settled } from '../e2e/real-node.ts'
import { secretPasses } from '../support/secret-passes.ts'

/** Returns the flags for the example's aggregates without its queries, whose threads would slow down each start. */
export function withoutQueries(folder: string): string[] {
  mkdirSync(join(folder, 'config'))
  symlinkSync(join(repository, 'config/aggregates'), join(folder, 'config/aggregates'))
  return ['--config', join(folder, 'config')]
}

/**
 * Restarts each node in each pass of a rotation. To save starts, each also loses its disk in the first pass. After each
 * start, it yields the node's index and its `--secret-file`.
 */
export async function* repairEach(cluster: {
  /** Each new process replaces its predecessor in this list. */
  readonly nodes: RealNode[]
  /** Has the current secret in `old.key`. */
  readonly folder: string
  /** Starts a node with its usual flags, and with these for the secret. */
  start(index: number, secretFlags: readonly string[]): Promise<RealNode>
}) {
  const { nodes, folder, start } = cluster
  await askInWords(['keygen', join(folder, 'new.key')])
  for (const pass of secretPasses) {
    const [secret, next] = pass.map(name => join(folder, `${name}.key`))
    const losesDisk = pass === secretPasses[0]
    for (const [index, { kill, dataDir, ready }] of nodes.entries()) {
      await kill(losesDisk ? 'SIGKILL' : 'SIGTERM')
      if (losesDisk) rmSync(dataDir, { recursive: true })
      nodes[index] = await start(index, [
        '--secret-file',
        secret,
        ...(next ? ['--next-secret-file', next] : []),
      ])
      if (losesDisk) {
        // The cluster would do this after half a minute.
        await askInWords(['members', 'remove', ready.peerId, '--yes', '--data-dir', dataDir])
        await settled(nodes[index], 3)
      }
      yield {
        index,
        secret,
        after: `member ${index} has ${losesDisk ? 'lost its disk' : `restarted with ${pass}`}`,
      }
    }
  }
}
