// Hosts one workflow on a node. It turns the reactions of its process manager into those of a workflow.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import { linkSignal } from '../../../time/linked-signal.ts'
import { isSameAggregateKey, type ParkedEvent, parkedKey } from '../../dead-letters/parked-events.ts'
import type { HandlerThread } from '../../handler/handler-thread.ts'
import type { LeadershipContext } from '../../reaction-host/partition-reactions.ts'
import { processKeys } from '../../reactions/names.ts'
import type { Reaction } from '../../reactions/reaction.ts'
import type { LastEvent } from '../../reader.ts'
import { isTurnId } from '../derived-id.ts'
import type { InstanceState, Reacted } from '../instance-state.ts'
import { sendTimeoutMs } from '../process-sends.ts'
import { createIdleRuns } from './idle-runs.ts'
import { beginRun, keepSchedule, schedulerOf } from './keep-schedule.ts'
import { createPartitionRuns, type PartitionRuns } from './partition-runs.ts'
import type { RunScope, WorkflowCode } from './run-scope.ts'
import { notifyOfErasure } from './run-subject.ts'
import { createRunWatch, type RunWatch } from './run-watch.ts'
import { type SchedulerState, schedulerId } from './scheduler.ts'
import { createStepLimits } from './step-limits.ts'
import { levelForWorkflows, type Timing } from './workflow.ts'
import { createWorkflowCode, type WorkflowCodeInit } from './workflow-code.ts'
import { endCommand, groupOf, type WorkflowStatus } from './workflow-status.ts'

/** What workflows need to know about their cluster. */
export interface WorkflowCluster {
  level(): number
  partitionOf(aggregate: AggregateKey): number
  /** Whether every member that can lead has this timing for the workflow. */
  isTimingOnAllMembers(process: string, timing: Timing | null): Promise<boolean>
}

export interface HostedWorkflow extends Pick<PartitionRuns, 'callsOf'> {
  readonly code: WorkflowCode
  readonly thread: HandlerThread | undefined
  waitsForLevel(): boolean
  /** Returns the changes to the reactions of a process manager in this partition. */
  inPartition(context: LeadershipContext, replayedUntilMs?: number): Pick<Leadership, 'onStep' | 'adapt'>
  /** Call it when the file has changed. */
  reload(): void
  /** Returns why a run still needs its key, although one of its people is forgotten. It also cancels the run if it asks for that. */
  whyKept(run: AggregateKey, signal: AbortSignal): Promise<string | undefined>
  /** Whether the run has work on the list of waiting retries, which the position of `out` has passed. */
  isDeferred(run: LastEvent): Promise<boolean>
  status(): WorkflowStatus
}

interface Leadership extends Pick<PartitionRuns, 'callsOf'> {
  readonly watch: RunWatch
  /** Set in the scheduler's partition. */
  scheduler?: SchedulerState
  reviewSchedule(): void
  onStep(row: StoredEvent, step: Reacted): void
  adapt(reaction: Reaction): Reaction
}

export function hostWorkflow(init: WorkflowCodeInit & { readonly cluster: WorkflowCluster }): HostedWorkflow {
  const { environment, cluster, workflow } = init
  const { clock } = environment
  const process = workflow().name
  const keys = processKeys(process)
  const code = createWorkflowCode(init)
  const enter = createStepLimits({ clock, workflow, leadingNodes: () => environment.leadingNodes({}) })
  const idle = createIdleRuns()
  /** By the signal that ends each. */
  const leaderships = new Map<AbortSignal, Leadership>()
  const unerased = new Map<string, undefined>()
  const onEnd: RunScope['onEnd'] = (end, ms) => init.timings.addRun(init.name(), end, ms)
  const waitsForLevel = (): boolean => cluster.level() < levelForWorkflows

  function lead(context: LeadershipContext, replayedUntilMs: number | undefined): Leadership {
    const { partition, commitIndex, firstIndex, restores, signal, timers } = context
    const scope: RunScope = {
      partition,
      commitIndex,
      firstIndex,
      restores,
      signal,
      environment,
      code,
      replayedUntilMs,
      enter,
      onEnd,
    }
    const runs = createPartitionRuns(scope, idle)
    let review = new AbortController()
    const own: Leadership = {
      watch: createRunWatch(scope, timers),
      callsOf: runs.callsOf,
      reviewSchedule() {
        if (cluster.partitionOf(schedulerOf(process)) !== partition) return
        review.abort()
        review = new AbortController()
        const ended = linkSignal([signal, review.signal])
        const keeping = {
          mayWrite: () => !waitsForLevel(),
          isOnAllMembers: (timing: Timing | null) => cluster.isTimingOnAllMembers(process, timing),
          onState: (state: SchedulerState) => Object.assign(own, { scheduler: state }),
        }
        void keepSchedule(scope, keeping, ended.signal).finally(ended.unlink)
      },
      onStep(row, step) {
        if (row.aggregateId === schedulerId) own.scheduler = step.state as SchedulerState
        else own.watch.notice(row, step)
        runs.notice(row, step)
      },
      adapt: reaction => (reaction.key === keys.out ? drivingRuns(reaction, scope, runs) : reaction),
    }
    signal.addEventListener('abort', () => leaderships.delete(signal))
    own.reviewSchedule()
    return own
  }

  /** Turns need no lane, because the input that has led to them stays unfinished meanwhile. */
  const drivingRuns = (out: Reaction, scope: RunScope, runs: PartitionRuns): Reaction => ({
    ...out,
    isConcurrent: true,
    owners: { kind: 'tenant' },
    parkedBy: keys.out,
    makesCalls: true,
    laneOf: row => (isTurnId(row.commandId) ? null : out.laneOf(row)),
    async perform(row, context) {
      const step = JSON.parse(row.data) as Reacted
      if (row.aggregateId === schedulerId) return await beginRun(scope, row, step)
      // A start event after the end is parked like any other.
      if ((step.why ?? step.next ?? step.operator) !== undefined) await out.perform(row, context)
      await runs.perform(row, step, context)
    },
  })

  async function whyKept(key: AggregateKey, signal: AbortSignal): Promise<string | undefined> {
    const { ended, run } = (await environment.readState(key, {
      timeoutMs: sendTimeoutMs,
      signal,
    })) as InstanceState
    const who = `run ${key.id} of workflow ${init.name()}`
    // A key outlives its turns if `keepFor` has removed them, or if a restore has lost them.
    if (ended || run === undefined) {
      unerased.delete(key.id)
      return run?.owesCommands === true
        ? `${who} has ended, but one of its commands has no outcome yet`
        : undefined
    }
    if (
      workflow().cancelOn.includes(forgottenEventType) &&
      run.subjectKeys?.some(environment.derived.isDestroyed)
    )
      await notifyOfErasure(environment, key, signal)
    unerased.set(key.id, undefined)
    return `${who} is running, and loses the data when it ends. To end it now: ${endCommand(init.name(), key.id)}`
  }

  async function isDeferred({ aggregate, partition }: LastEvent): Promise<boolean> {
    const { state } = await environment.load(partition, parkedKey({ owner: keys.out, partition }))
    return (state as readonly ParkedEvent[]).some(one => isSameAggregateKey(one.aggregate, aggregate))
  }

  function status(): WorkflowStatus {
    const all = [...leaderships.values()]
    const [stopped, failing] = [
      groupOf(all.map(({ watch }) => watch.stopped)),
      groupOf(all.map(({ watch }) => watch.failing)),
    ]
    const holding = groupOf([unerased])
    const { running, nextMs = Number.POSITIVE_INFINITY } =
      all.find(({ scheduler }) => scheduler)?.scheduler ?? {}
    const isOverdue = running !== undefined && nextMs <= clock.wallTime()
    return {
      ...(waitsForLevel() && { waitsForLevel: levelForWorkflows }),
      ...(stopped && { stopped }),
      ...(failing && { failing }),
      ...(holding && { unerased: holding }),
      ...(isOverdue && { overdue: { run: running, dueAt: new Date(nextMs).toISOString() } }),
    }
  }

  return {
    code,
    thread: code.thread,
    waitsForLevel,
    inPartition: (context, replayedUntilMs) =>
      leaderships.getOrInsertComputed(context.signal, () => lead(context, replayedUntilMs)),
    reload() {
      code.thread?.reload()
      for (const one of leaderships.values()) {
        one.watch.retryStopped()
        one.reviewSchedule()
      }
    },
    whyKept,
    isDeferred,
    callsOf: id => [...leaderships.values()].flatMap(one => one.callsOf(id)),
    status,
  }
}
