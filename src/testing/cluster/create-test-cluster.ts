// The entry to the test cluster. The code of the node is loaded only when a test creates a cluster.
import { assertNodeVersion } from '../../platform/version.ts'
import type { TestCluster, TestClusterOptions } from './test-cluster.ts'

/**
 * Starts one or three nodes that run your application on virtual time. They open no sockets and write no files. Resolves when the cluster is
 * complete and idle. Throws INVALID_ARGUMENT, or PLUGIN_FAILED for a file of the config directory that does not load.
 */
export async function createTestCluster<Size extends 1 | 3 = 1>(
  options: TestClusterOptions<Size> = {},
): Promise<TestCluster<Size>> {
  assertNodeVersion()
  const { startTestCluster } = await import('./start-test-cluster.ts')
  return (await startTestCluster(options)) as TestCluster<Size>
}
