// Decides whether the patches may run on the installed libp2p. Users must be able to install a security fix before we
// release, so an untested version is not refused outright: it has to pass a self-test.
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { PatchedPackage } from './patched-packages.ts'

/**
 * Returns a description of each untested version, after `selfTest` has passed with them. The self-test does not run if
 * all versions are the tested ones. Throws INVALID_CONFIGURATION for another major version, or if the self-test fails.
 */
export async function checkVersions(
  packages: readonly PatchedPackage[],
  selfTest: () => Promise<void>,
): Promise<readonly string[]> {
  const untested = packages.filter(({ version, testedVersion }) => version !== testedVersion)
  if (untested.length === 0) return []
  const otherMajors = untested.filter(
    ({ version, testedVersion }) => version !== undefined && majorOf(version) !== majorOf(testedVersion),
  )
  if (otherMajors.length > 0) throw refusal(otherMajors, 'the major version differs')
  try {
    await selfTest()
  } catch (cause) {
    throw refusal(untested, messageOf(cause), { cause })
  }
  return describe(untested)
}

const majorOf = (version: string): number => Number.parseInt(version, 10)

const describe = (packages: readonly PatchedPackage[]): string[] => [
  ...new Set(
    packages.map(
      ({ name, version = 'of an unknown version', testedVersion }) =>
        `${name} ${version} (tested: ${testedVersion})`,
    ),
  ),
]

const refusal = (packages: readonly PatchedPackage[], reason: string, options?: ErrorOptions): GlynError =>
  new GlynError(
    'INVALID_CONFIGURATION',
    `glyn-node's libp2p patches do not fit ${describe(packages).join(', ')}: ${reason}. ` +
      'Install the tested version (see "overrides" or "resolutions" in your package.json), or upgrade glyn-node.',
    options,
  )
