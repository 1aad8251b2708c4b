// Runs once in a process, before its first mesh: patches further copies of `@libp2p/utils`, and checks that the patches
// fit the installed versions.
import type * as Utils from '@libp2p/utils'
import type { Clock } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import { checkVersions } from './check-versions.ts'
import { findPatchedPackages, type PatchedPackage } from './patched-packages.ts'
import { type CreateTestedMesh, runSelfTest } from './self-test.ts'
import { directStreams } from './streams.ts'
import { steadyTimeouts } from './timeouts.ts'

let preparing: Promise<readonly string[]> | undefined

/** Throws INVALID_CONFIGURATION if the patches do not fit. The next call then checks again. */
export async function preparePatches(createMesh: CreateTestedMesh, clock: Clock, log: Log): Promise<void> {
  preparing ??= prepare(createMesh, clock).catch((error: unknown) => {
    preparing = undefined
    throw error
  })
  const untested = await preparing
  if (untested.length > 0)
    log.info(
      { packages: untested },
      'mesh: libp2p differs from the tested versions, and passed the self-test',
    )
}

async function prepare(createMesh: CreateTestedMesh, clock: Clock): Promise<readonly string[]> {
  const packages = findPatchedPackages()
  const untested = await checkVersions(packages, async () => {
    await patchOtherCopies(packages)
    await runSelfTest(createMesh, clock)
  })
  if (untested.length === 0) await patchOtherCopies(packages)
  return untested
}

async function patchOtherCopies(packages: readonly PatchedPackage[]): Promise<void> {
  for (const { otherCopyUrl } of packages) {
    if (otherCopyUrl === undefined) continue
    const utils = (await import(otherCopyUrl)) as typeof Utils
    steadyTimeouts(utils)
    directStreams(utils)
  }
}
