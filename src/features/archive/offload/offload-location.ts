// A node that has offloaded events depends on the archive that holds them. It accepts another location only if that is a copy of the archive.

import {
  moveArchive,
  offloadedThrough,
  readClusterSettings,
  readSeenArchive,
  readVerification,
} from '../../../cluster/node-settings.ts'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { quoted } from '../../../machine/shell-syntax.ts'
import type { LocalStore } from '../../../store/store.ts'
import { withHardDeadline } from '../../../time/waiting.ts'
import { type ArchiveReader, ignoreDamage, pathOf, readArchive } from '../format/archive-series.ts'
import type { ReadOnlyStore } from '../locations/read-queue.ts'
import type { VerificationProgress } from '../verification/verification-progress.ts'

/** An unreachable archive delays a start by this much at most. */
const checkMsMax = 15_000

export interface OffloadLocation {
  /** The archive that holds the offloaded events. */
  location(): string
  /** Why the configured archive is rejected, or null if it is the same archive or a copy. */
  problem(): string | null
  /** Examines the configured archive again while there is a problem. */
  recheck(): Promise<void>
  /** Throws INVALID_ARGUMENT if the configured archive can be read and lacks the events. An unreachable one only gets a warning. */
  checkAtStart(): Promise<void>
}

export function trackOffloadLocation(init: {
  readonly archive: ReadOnlyStore
  readonly store: LocalStore
  readonly clock: Clock
  readonly log: Log
  readonly closed: AbortSignal
}): OffloadLocation {
  const { archive, store, clock, log, closed } = init
  let location = archive.location
  let problem: string | null = null

  /** A gap that the original is known to have does not make a copy incomplete. */
  async function hasNewGap(reader: ArchiveReader): Promise<boolean> {
    const verification = readVerification<VerificationProgress>(store)
    const known = verification?.location === location ? verification.damaged : []
    const path = await pathOf(reader).catch(ignoreDamage)
    if (path === null) return true
    for (const { series, number } of path)
      for (const { first, last } of await reader.objects(series).gaps(number))
        if (!known.some(at => at.series === series && first <= at.number && at.number <= last)) return true
    return false
  }

  async function hasOffloaded(signal: AbortSignal): Promise<boolean> {
    const reader = await readArchive(archive, readClusterSettings(store)?.clusterId ?? '', { clock, signal })
    if (await hasNewGap(reader)) return false
    const needed = [...offloadedThrough(store)]
    for (const series of reader.series().toReversed()) {
      const number = reader.objects(series).highest
      const end = (await reader.read({ series, number }).catch(ignoreDamage))?.at(-1)
      // A faithful copy also copies damage, which the verification reports.
      if (end === undefined) return true
      if (needed.every(([partition, index]) => (end.ends.get(partition)?.index ?? 0) >= index)) return true
    }
    return false
  }

  /** Returns false if the configured archive is known to lack the events. */
  async function check(): Promise<boolean> {
    const late = (): Error => new GlynError('TIMEOUT', `it has not answered for ${checkMsMax / 1000} s`)
    try {
      if (!(await withHardDeadline(clock, checkMsMax, hasOffloaded, { late, outer: closed }))) {
        problem = `this node was started with the archive ${archive.location}, which does not have all of them`
        return false
      }
      await moveArchive(store, archive.location)
      log.info({ from: location }, `archive: offloaded events are now read from ${archive.location}`)
      location = archive.location
      problem = null
    } catch (error) {
      problem = `this node was started with the archive ${archive.location}, which cannot be checked for them: ${messageOf(error)}`
    }
    return true
  }

  return {
    location: () => location,
    problem: () => problem,
    async recheck() {
      if (problem !== null) await check()
    },
    async checkAtStart() {
      if (offloadedThrough(store).size > 0) location = readSeenArchive(store) ?? location
      if (location === archive.location) return
      const text = `old events of this node were offloaded to the archive ${location}`
      if (!(await check()))
        throw new GlynError(
          'INVALID_ARGUMENT',
          `${text}, and ${archive.location} does not have all of them. Start the node with --archive ${quoted(location)}, or first copy the whole archive to the new location`,
        )
      if (problem !== null) log.warn({ location }, `archive: ${text}, and ${problem}`)
    },
  }
}
