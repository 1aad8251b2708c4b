// Refuses a workflow's code that would stop a running run. The cluster records the hashes of the code that all members have
// had, like the declarations of aggregates, so an ordinary restart and a rollback replay nothing.

import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { fullMembers } from '../../cluster/versions/process-versions.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { ownIdPrefix, systemPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { counted } from '../../core/text/counted.ts'
import { processOf } from '../../readers/process/process-aggregate.ts'
import type { HostedWorkflow } from '../../readers/process/workflow/host-workflow.ts'
import { misfitRemedy } from '../../readers/process/workflow/replayed-turns.ts'
import { pause } from '../../time/waiting.ts'
import { judgeRuns, type RunScanNeeds, type StoppedRun, scanRuns } from './run-scan.ts'

const pollIntervalMs = 1000
const callTimeoutMs = 2000
/** A node that has not caught up by then replays the runs as far as it has them. */
const catchUpMsMax = 10_000
const catchUpPollMs = 50

export interface RunGateNeeds extends RunScanNeeds {
  readonly members: MemberCalls
  readonly log: Log
  /** Under `dev`, the code changes all the time, and a run that does not fit just stops. */
  readonly codeMayChange?: boolean
  readonly workflows: ReadonlyMap<string, HostedWorkflow>
  /** Returns the heads of the partitions in the cluster. */
  heads(): ReadonlyMap<number, number>
  state(): ClusterState
  controller(): Pick<ControllerLog, 'submit'>
}

export interface GateSettings {
  readonly acceptMisfits: readonly string[]
  /** Counts the partitions whose head this node has not learned yet. */
  unknownHeads(): number
  readonly closed: AbortSignal
}

/** The methods mean the same as those of `ReleaseGate`. */
export interface RunGate {
  start(settings: GateSettings): void
  refusalFor(aggregate: AggregateKey, commandId: string): GlynError | null
  unloadedFiles(): number
  problems(): ReadonlyMap<string, string>
  onChange(listener: () => void): void
}

const recordName = (process: string): string => `${systemPrefix}workflow.${process}`

export function createRunGate(needs: RunGateNeeds): RunGate {
  const { clock, log, workflows, state } = needs
  /** The workflows whose runs fit, or whose misfits an operator has accepted. */
  const passed = new Set<string>()
  const problems = new Map<string, string>()
  const listeners: (() => void)[] = []
  const hashOf = (process: string): string | null => workflows.get(process)?.code.hash() ?? null
  const askHash = needs.members.method('release.workflow', 'open-in-outage', hashOf)
  const recordedOf = (process: string): readonly string[] =>
    (state().declarations.get(recordName(process)) ?? []).map(({ hash }) => hash)

  const hasPassed = (process: string): boolean =>
    needs.codeMayChange === true || passed.has(process) || recordedOf(process).includes(hashOf(process) ?? '')

  function setProblem(process: string, problem: string | undefined): void {
    if (problems.get(process) === problem) return
    if (problem === undefined) problems.delete(process)
    else problems.set(process, problem)
    if (problem !== undefined) log.error({}, `history: ${problem}`)
    for (const listener of listeners) listener()
  }

  async function catchUp({ unknownHeads, closed }: GateSettings): Promise<void> {
    const untilMs = clock.now() + catchUpMsMax
    let heads: ReadonlyMap<number, number> | undefined
    for (; !closed.aborted && clock.now() < untilMs; await pause(clock, catchUpPollMs, closed)) {
      heads ??= unknownHeads() === 0 ? new Map(needs.heads()) : undefined
      if (
        heads &&
        [...needs.localHeads()].every(([partition, index]) => index >= (heads?.get(partition) ?? 0))
      )
        return
    }
  }

  /** A refusal ends once its runs have ended, whether on other nodes or by an operator. */
  async function judge(process: string, { code }: HostedWorkflow, settings: GateSettings): Promise<void> {
    const { closed } = settings
    const misfit = `${process}/runs@${code.hash().slice(0, 12)}`
    let stopped: StoppedRun[] | undefined = settings.acceptMisfits.includes(misfit) ? [] : undefined
    for (; !closed.aborted && !hasPassed(process); await pause(clock, pollIntervalMs, closed)) {
      try {
        if (stopped === undefined) {
          await catchUp(settings)
          stopped = await scanRuns(needs, code, closed)
        } else
          while (stopped[0] && (await judgeRuns(needs, code, [stopped[0].id], closed)).length === 0)
            stopped.shift()
        const [first] = stopped
        if (first === undefined) break
        const what = `workflow ${process} is refused, because it would stop ${counted(stopped.length, 'running run')}`
        setProblem(
          process,
          `${what}. Run ${first.id}: ${first.reason}. What to do: ${misfitRemedy} To deploy it anyway, start with --accept-misfits ${misfit}`,
        )
      } catch (error) {
        const text = `workflow ${process}: its running runs cannot be replayed: ${messageOf(error)}. To deploy it anyway, start with --accept-misfits ${misfit}`
        if (!closed.aborted) setProblem(process, text)
      }
    }
    passed.add(process)
    setProblem(process, undefined)
  }

  async function record(process: string, signal: AbortSignal): Promise<void> {
    const hash = hashOf(process) ?? ''
    const declaration = { hash, isListed: false, events: {}, fields: {}, accepted: [] }
    for (; !signal.aborted && recordedOf(process)[0] !== hash; await pause(clock, pollIntervalMs, signal)) {
      const peerIds = fullMembers(state()).map(({ peerId }) => peerId)
      try {
        const replies = await askHash.onAll(process, { peerIds, timeoutMs: callTimeoutMs, signal })
        if (replies.some(reply => reply.failure !== null || reply.answer !== hash)) continue
        const command = {
          type: 'record-declaration',
          aggregateType: recordName(process),
          declaration,
        } as const
        await needs.controller().submit(command, { timeoutMs: callTimeoutMs })
      } catch (error) {
        log.debug({ process, error: messageOf(error) }, 'workflow: its release is not recorded yet; retrying')
      }
    }
  }

  return {
    start(settings) {
      if (needs.codeMayChange === true) return
      for (const [process, workflow] of workflows)
        void judge(process, workflow, settings).then(() => record(process, settings.closed))
    },
    refusalFor({ type }, commandId) {
      const process = processOf(type)
      // An operator may still end a run.
      if (
        process === undefined ||
        !workflows.has(process) ||
        hasPassed(process) ||
        !commandId.startsWith(ownIdPrefix)
      )
        return null
      return new GlynError(
        'UNAVAILABLE',
        problems.get(process) ?? `the leader is replaying the runs of workflow ${process}`,
      )
    },
    unloadedFiles: () => [...workflows.keys()].filter(process => !hasPassed(process)).length,
    problems: () => new Map([...problems].map(([process, problem]) => [recordName(process), problem])),
    onChange: listener => void listeners.push(listener),
  }
}
