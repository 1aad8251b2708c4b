// Maintains the cluster's feature level. The controller's leader raises it once every member has run a newer release
// for a while, and none holds the level. It first corrects the levels in the log: a member that was downgraded to the
// first release knows no levels, and leaves its newer record unchanged.

import type { Clock } from '../../core/clock.ts'
import { type ErrorCode, GlynError } from '../../core/errors.ts'
import { levelOf, type ReleaseLevels } from '../../core/level.ts'
import type { Log } from '../../core/log.ts'
import { type ClusterNode, members } from '../cluster-state.ts'
import type { ControllerLog } from '../controller/controller-log.ts'
import { createPoller, type Poller, warnOfFailure } from '../poller.ts'
import { levelHolders } from './level-holders.ts'

const pollIntervalMs = 1000
/** This is short, because the members' answers go stale while the command waits. */
const submitTimeoutMs = 1000

export interface LevelRaiser extends Poller {
  /**
   * On the controller's leader: the milliseconds until the level rises. Null if it will not, or if that is not known
   * yet.
   */
  leftMs(): number | null
  /**
   * Raises the level at once, for a feature that an operator has chosen. Any member may call it. Throws INVALID_ARGUMENT if a
   * member runs an older release or holds the level, and UNAVAILABLE if one does not answer.
   */
  raiseFor(what: string, level: number, options: { readonly timeoutMs: number }): Promise<void>
}

export function createLevelRaiser(init: {
  readonly self: string
  /** Whether this node runs with `--hold-level`, which its record may not say yet. */
  readonly holdsLevel: boolean
  readonly release: ReleaseLevels
  readonly clock: Clock
  readonly log: Log
  readonly controller: Pick<ControllerLog, 'state' | 'isLeader' | 'submit'>
  /** The level that a member reported when it last connected. Undefined if it has reported none to this node. */
  readonly reportedLevel: (peerId: string) => number | undefined
  /** Asks a member for its current record. Returns null if it does not answer. */
  readonly ask: (peerId: string) => Promise<Pick<ClusterNode, 'level' | 'holdsLevel'> | null>
}): LevelRaiser {
  const { self, release, clock, log, controller } = init
  /** The level that all members understand, and since when this leader has known that. */
  let common: { readonly level: number; readonly since: number } | undefined

  async function poll(): Promise<void> {
    if (!controller.isLeader()) {
      common = undefined
      return
    }
    await correctRecordedLevels()
    const understood = members(controller.state()).map(levelOf)
    const level = Math.min(release.needed, ...understood)
    const isHeld = init.holdsLevel || levelHolders(controller.state()).length > 0
    if (isHeld || level <= controller.state().level) {
      common = undefined
      return
    }
    if (common?.level !== level) common = { level, since: clock.now() }
    if (clock.now() - common.since >= release.wayBackMs) await raise(level)
  }

  async function correctRecordedLevels(): Promise<void> {
    for (const node of members(controller.state())) {
      const level = node.peerId === self ? release.understood : init.reportedLevel(node.peerId)
      if (level !== undefined && level !== levelOf(node))
        await controller.submit(
          { type: 'put-node', node: { ...node, level } },
          { timeoutMs: submitTimeoutMs },
        )
    }
  }

  /** Asks every member again, because a member may have been downgraded, or begun to hold the level, since its last report. */
  async function findObstacle(
    level: number,
  ): Promise<{ readonly code: ErrorCode; readonly text: string } | undefined> {
    const all = members(controller.state())
    const own = { level: release.understood, holdsLevel: init.holdsLevel }
    const answers = await Promise.all(all.map(({ peerId }) => (peerId === self ? own : init.ask(peerId))))
    for (const [index, { name }] of all.entries()) {
      const answer = answers[index] ?? null
      if (answer === null)
        return { code: 'UNAVAILABLE', text: `${name} does not answer: start it, or remove it` }
      if (levelOf(answer) < level)
        return { code: 'INVALID_ARGUMENT', text: `${name} runs an older release: upgrade all members first` }
      if (answer.holdsLevel === true)
        return { code: 'INVALID_ARGUMENT', text: `${name} holds the level: restart it without --hold-level` }
    }
    return undefined
  }

  async function raise(level: number): Promise<void> {
    if ((await findObstacle(level)) !== undefined || !controller.isLeader()) return
    await controller.submit(
      { type: 'raise-level', level, timeMs: clock.wallTime() },
      { timeoutMs: submitTimeoutMs },
    )
    if (controller.state().level === level)
      log.info({ level }, 'cluster: every member runs the new release, and the cluster level has risen')
  }

  return {
    ...createPoller(clock, pollIntervalMs, () =>
      poll().catch(warnOfFailure(log, 'cluster: the level could not be raised yet; retrying')),
    ),
    async raiseFor(what, level, options) {
      if (controller.state().level >= level) return
      const obstacle = await findObstacle(level)
      if (obstacle !== undefined)
        throw new GlynError(obstacle.code, `${what} needs the cluster level ${level}, but ${obstacle.text}`)
      await controller.submit({ type: 'raise-level', level, timeMs: clock.wallTime() }, options)
    },
    // A lower level can rise while members still run the previous release. That ends no rollback to it.
    leftMs: () =>
      common === undefined || common.level < release.needed
        ? null
        : Math.max(0, common.since + release.wayBackMs - clock.now()),
  }
}
