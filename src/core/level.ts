// The level of a cluster says what every member can read. Releases mix while a cluster is upgraded, and one may be stepped back:
// until all members understand more, nothing is written that the oldest release among them cannot read. The controller's log
// holds the level; it only rises (see `cluster/raise-level.ts`). As the cluster version of etcd and CockroachDB.
import { GlynError } from './errors.ts'

/** What the first release, 0.1.0, reads. It knows of no levels: whoever says nothing understands this one. */
export const firstLevel = 1

/** Members that understand this level record whether they offload old events, and place replicas accordingly (`cluster/full-copy.ts`). */
export const levelForFullCopies = 5

/** Of whatever may have been said or written by the first release. */
export const levelOf = ({ level }: { readonly level?: number }): number => level ?? firstLevel

export interface ReleaseLevels {
  /** The highest level that the release understands. */
  readonly understood: number
  /** The highest one that anything needs which it writes. The cluster is raised no further: that would shut out older releases for nothing. */
  readonly needed: number
  /** Members can go back for this long after the last one was upgraded: a fault of a new release shows in its first hour. */
  readonly wayBackMs: number
}

/**
 * The first change after a release that needs a gate raises `needed` to `understood`; later ones share that level until the next
 * release, whose `understood` is one higher. CONTRIBUTING.md lists the releases with their levels.
 */
export const thisRelease: ReleaseLevels = { understood: 5, needed: 4, wayBackMs: 3_600_000 }

/** For whoever is shut out because its release is older than what was written. */
export function releaseTooOld(
  who: string,
  { level, understood }: { readonly level: number; readonly understood: number },
): GlynError {
  return new GlynError(
    'STORE_FORMAT',
    `${who} runs a release that reads level ${understood}, and the cluster has written level ${level} since all of its members were ` +
      'upgraded: start it with the release of the other members, or a newer one. Its data directory stays as it is',
    { details: { level, understood } },
  )
}
