// The releases of the process managers in a simulation, and their validation.
import { GlynError } from '../../../core/errors.ts'
import { versionOf } from '../../../readers/process/define-migrations.ts'
import { type AnyProcess, checkProcess } from '../../../readers/process/define-process.ts'

/** The process managers of one release. */
export type ProcessRelease = readonly AnyProcess[]

/** Throws INVALID_ARGUMENT unless each later release has the same process managers, at no lower version. */
export function checkReleases(first: ProcessRelease | undefined, later: readonly ProcessRelease[]): void {
  const refuse = (why: string): never => {
    throw new GlynError('INVALID_ARGUMENT', `simulate: ${why}`)
  }
  if (first === undefined) refuse('releases needs `processes`, which is the first release')
  if (!Array.isArray(later) || !later.every(release => Array.isArray(release)))
    refuse('releases must be a list of lists of process managers, such as [[billingV2]]')
  const namesOf = (release: ProcessRelease): string =>
    release
      .map(({ name }) => name)
      .sort()
      .join(', ')
  let before = first ?? []
  for (const [index, release] of later.entries()) {
    for (const process of release) checkProcess(process)
    if (namesOf(release) !== namesOf(before))
      refuse(
        `releases[${index}] has [${namesOf(release)}]; allowed: the same process managers, [${namesOf(before)}]`,
      )
    for (const process of release) {
      const [version, least] = [versionOf(process), versionIn(before, process.name)]
      if (version < least)
        refuse(`releases[${index}] has version ${version} of ${process.name}; allowed: ${least} or more`)
    }
    before = release
  }
}

export const versionIn = (release: ProcessRelease | undefined, process: string): number =>
  versionOf(release?.find(({ name }) => name === process) ?? {})
