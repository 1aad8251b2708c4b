// A node on virtual time normally keeps its read models in memory, and rebuilds them at each start.
import type { Test } from 'tap'
import type { ReplacePorts } from '../../../src/testing/cluster/virtual-world.ts'
import { directoryOf } from '../../support/directory-of.ts'

/** Ports that keep the read models in a real folder, so that queries resume from their checkpoints after a restart. */
export function readModelsOnDisk(t: Test): ReplacePorts {
  const path = directoryOf(t)
  return ports => ({ openDirectory: async request => ({ ...(await ports.openDirectory(request)), path }) })
}
