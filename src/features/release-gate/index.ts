// Refuses a release that would misread the stored events. See the README.

import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { ControllerLog } from '../../cluster/controller/controller-log.ts'
import type { MemberCalls } from '../../cluster/member-calls.ts'
import { fullMembers } from '../../cluster/versions/process-versions.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import { forgetIdPrefix, removeIdPrefix } from '../../core/aggregate/system-types.ts'
import { GlynError, isGlynError, messageOf } from '../../core/errors.ts'
import type { Declaration } from '../../core/events/declaration.ts'
import { withErasedForm } from '../../core/events/judge-stored.ts'
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { quoted } from '../../machine/shell-syntax.ts'
import type { Feed } from '../../pubsub/feed.ts'
import { decryptingFeed } from '../../readers/decrypt-events.ts'
import type { PartitionEngine } from '../../replication/partition-engine.ts'
import type { LocalStore } from '../../store/store.ts'
import type { SubjectCipher } from '../../store/subject-cipher.ts'
import { linkSignal } from '../../time/linked-signal.ts'
import { pause } from '../../time/waiting.ts'
import { declarationOf, declaresNothing } from './hash-declaration.ts'
import { HistoryScan, type ScanNeeds } from './history-scan.ts'
import { createRunGate, type GateSettings, type RunGateNeeds } from './run-gate.ts'

const pollIntervalMs = 1000
const callTimeoutMs = 2000
/** A shorter scan is not worth a line in the log. */
const reportedMsMin = 1000

export interface ReleaseGateNeeds
  extends ScanNeeds,
    Pick<RunGateNeeds, 'partitionOf' | 'workflows' | 'codeMayChange'> {
  readonly store: LocalStore
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly feed: Feed
  readonly cipher: SubjectCipher
  readonly members: MemberCalls
  readonly aggregates: ReadonlyMap<string, AggregateBinding>
  state(): ClusterState
  controller(): Pick<ControllerLog, 'submit'>
}

export interface ReleaseGate {
  /** Call it once the node knows the state of its cluster. */
  start(settings: GateSettings): void
  /** Call it when aggregates were reloaded. */
  review(): void
  /** Resolves with whether the type is refused, once its scan has first reached the end. */
  isRefused(type: string): Promise<boolean>
  /** Returns the error for a command whose type is being scanned or is refused, or null. */
  refusalFor(aggregate: AggregateKey, commandId: string): GlynError | null
  /** Counts the types that are refused, or have not been scanned to the end. Each counts as a file that has not loaded. */
  unloadedFiles(): number
  /** Returns one line for each such type, unless its scan is making progress. */
  problems(): ReadonlyMap<string, string>
  onChange(listener: () => void): void
}

/**
 * - `scanning`: the first pass is running, and commands wait.
 * - `incomplete`: a part of the history cannot be read for now. Commands run, because other partitions must not suffer.
 * - `passed`: every event so far fits, or needed no reading.
 * - `refused`: an event does not fit. Only other code or a restart ends this state.
 */
type Verdict = 'scanning' | 'incomplete' | 'passed' | 'refused'

/** The check of one version of an aggregate's code. */
interface Check {
  readonly binding: AggregateBinding
  readonly own: Declaration
  /** Undefined if the declaration has been rolled out before. */
  scan: HistoryScan | undefined
  verdict: Verdict
  problem?: string | undefined
  readonly firstPass: PromiseWithResolvers<void>
  readonly replaced: AbortController
}

export function createReleaseGate(needs: ReleaseGateNeeds): ReleaseGate {
  const { aggregates, clock, log, members, state } = needs
  const open = (row: StoredEvent): StoredEvent => withErasedForm(needs.cipher.open(row), row.data)
  const scanNeeds = { ...needs, feed: decryptingFeed(needs.feed, { ...needs.cipher, open }) }
  const checks = new Map<string, Check>()
  const declarations = new WeakMap<AggregateBinding, Declaration>()
  const listeners: (() => void)[] = []
  let settings: GateSettings | undefined
  const runs = createRunGate({
    ...needs,
    heads: needs.feed.heads,
    definitionOf: type => aggregates.get(type)?.definition,
    localHeads: () =>
      new Map(
        needs
          .dataPartitions()
          .filter(needs.isLocal)
          .map(one => [one, needs.engine.status(one)?.commitIndex ?? 0]),
      ),
  })
  runs.onChange(() => {
    for (const listener of listeners) listener()
  })

  const askHash = members.method(
    'release.declaration',
    'open-in-outage',
    (type: string) => checks.get(type)?.own.hash ?? null,
  )
  const recordedOf = (type: string): readonly Declaration[] => state().declarations.get(type) ?? []

  /** Reads no event. */
  function plan(type: string, binding: AggregateBinding): Pick<Check, 'own' | 'scan' | 'verdict'> {
    const declared =
      declarations.get(binding) ?? declarationOf(binding, () => `${members.self} ${clock.wallTime()}`)
    declarations.set(binding, declared)
    const recorded = recordedOf(type)
    const given = settings?.acceptMisfits.filter(name => name.startsWith(`${type}/`)) ?? []
    const own = { ...declared, accepted: [...new Set([...(recorded[0]?.accepted ?? []), ...given])] }
    if (declaresNothing(own) || recorded.some(({ hash }) => hash === own.hash))
      return { own, scan: undefined, verdict: 'passed' }
    const scan = new HistoryScan(scanNeeds, binding, own, recorded[0])
    return { own, scan, verdict: scan.typesToRead().length === 0 ? 'passed' : 'scanning' }
  }

  function review(): void {
    if (settings === undefined) return
    for (const [type, check] of checks) {
      if (check.binding.definitionId === aggregates.get(type)?.definitionId) continue
      check.replaced.abort()
      checks.delete(type)
    }
    for (const [type, binding] of aggregates) {
      if (checks.has(type)) continue
      const check = {
        ...plan(type, binding),
        binding,
        firstPass: Promise.withResolvers<void>(),
        replaced: new AbortController(),
      }
      checks.set(type, check)
      void run(type, check, settings)
    }
  }

  /** Members with other code keep writing, so the scan continues until all have this declaration. */
  async function run(type: string, check: Check, { closed, unknownHeads }: GateSettings): Promise<void> {
    const { signal, unlink } = linkSignal([closed, check.replaced.signal])
    while (!signal.aborted && check.verdict !== 'refused' && needsRecord(type, check)) {
      const { verdict } = check
      try {
        const isLastPass = verdict === 'passed' && (await isRolledOut(type, check, signal))
        const isComplete = await advance(type, check, unknownHeads, signal)
        if (isLastPass && isComplete) {
          // A later misfit comes from the next release, whose rollout needs this node to stay ready.
          check.scan = undefined
          await record(type, check)
        }
      } catch (error) {
        const problem = `${type}: its stored events cannot be checked against its file: ${messageOf(error)}`
        if (!signal.aborted) setVerdict(check, 'incomplete', problem)
      }
      if (verdict !== 'scanning' && needsRecord(type, check)) await pause(clock, pollIntervalMs, signal)
    }
    // Another member has recorded the declaration, after a complete scan of its own.
    if (check.verdict === 'incomplete') setVerdict(check, 'passed')
    check.firstPass.resolve()
    unlink()
  }

  /** An aggregate that has never declared anything has no record. */
  function needsRecord(type: string, { own }: Check): boolean {
    const [latest] = recordedOf(type)
    if (latest === undefined) return !declaresNothing(own)
    return latest.hash !== own.hash || own.accepted.some(name => !latest.accepted.includes(name))
  }

  /** Returns whether all events up to the present heads fit. */
  async function advance(
    type: string,
    check: Check,
    unknownHeads: () => number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { scan, verdict } = check
    if (scan === undefined) {
      setVerdict(check, 'passed')
      return true
    }
    const startedMs = clock.now()
    const obstacle = (await scan.advance(signal)) ?? (unknownHeads() > 0 ? 'a partition has no leader' : null)
    const ms = Math.round(clock.now() - startedMs)
    if (verdict === 'scanning' && ms >= reportedMsMin)
      log.info(
        { events: scan.events, ms },
        `${type}: its stored events were checked against its changed file`,
      )
    if (scan.refusals.size > 0) {
      setVerdict(check, 'refused', describeRefusal(type, scan))
      log.error({}, `history: ${check.problem}`)
    } else if (obstacle === null || verdict === 'passed') setVerdict(check, 'passed')
    else
      setVerdict(
        check,
        'incomplete',
        `${type}: its stored events are not all checked against its file yet: ${obstacle}`,
      )
    return obstacle === null && check.verdict === 'passed'
  }

  function setVerdict(check: Check, verdict: Verdict, problem?: string): void {
    const hasChanged = problem !== check.problem
    Object.assign(check, { verdict, problem })
    check.firstPass.resolve()
    if (hasChanged) for (const listener of listeners) listener()
  }

  async function isRolledOut(type: string, { own }: Check, signal: AbortSignal): Promise<boolean> {
    const peerIds = fullMembers(state()).map(({ peerId }) => peerId)
    const replies = await askHash.onAll(type, { peerIds, timeoutMs: callTimeoutMs, signal })
    return replies.every(reply => reply.failure === null && reply.answer === own.hash)
  }

  async function record(aggregateType: string, { own }: Check): Promise<void> {
    try {
      await needs
        .controller()
        .submit({ type: 'record-declaration', aggregateType, declaration: own }, { timeoutMs: callTimeoutMs })
    } catch (error) {
      // The next round tries again.
      if (!isGlynError(error) || !error.retryable) throw error
    }
  }

  /** Before the start, this node may already lead a partition. */
  function verdictOf(type: string): Verdict | undefined {
    const binding = settings === undefined ? aggregates.get(type) : undefined
    return binding === undefined ? checks.get(type)?.verdict : plan(type, binding).verdict
  }

  function refusalFor({ type }: AggregateKey, commandId: string): GlynError | null {
    const verdict = verdictOf(type)
    if (verdict !== 'scanning' && verdict !== 'refused') return null
    // Erasure and deletion must work whatever the code is.
    if (commandId.startsWith(forgetIdPrefix) || commandId.startsWith(removeIdPrefix)) return null
    const { problem, scan } = checks.get(type) ?? {}
    if (scan !== undefined) scan.isAwaited = true
    const [first] = scan?.refusals.values() ?? []
    if (problem === undefined || first === undefined)
      return new GlynError(
        'UNAVAILABLE',
        `the leader is checking the stored events of ${type} against its changed file`,
      )
    if (
      fullMembers(state()).some(
        node => node.peerId !== members.self && node.hasUnloadedFiles !== true && node.isMissing !== true,
      )
    )
      return new GlynError('UNAVAILABLE', `the leader is handing over to another member, because ${problem}`)
    const { aggregateId: id, partition, sequence, type: eventType, version } = first.row
    const details = { aggregate: { type, id }, partition, sequence, eventType, version, misfit: first.misfit }
    return new GlynError('AGGREGATE_QUARANTINED', problem, { details })
  }

  return {
    start(given) {
      settings = given
      review()
      runs.start(given)
    },
    review,
    async isRefused(type) {
      const check = checks.get(type)
      if (check?.verdict === 'scanning') await check.firstPass.promise
      return check?.verdict === 'refused'
    },
    refusalFor: (aggregate, commandId) =>
      runs.refusalFor(aggregate, commandId) ?? refusalFor(aggregate, commandId),
    unloadedFiles: () =>
      [...checks.values()].filter(({ verdict }) => verdict !== 'passed').length + runs.unloadedFiles(),
    problems: () =>
      new Map([
        ...[...checks].flatMap(([type, { problem }]) =>
          problem === undefined ? [] : [[type, problem] as const],
        ),
        ...runs.problems(),
      ]),
    onChange: listener => void listeners.push(listener),
  }
}

function describeRefusal(type: string, { refusals }: HistoryScan): string {
  const found = [...refusals.values()].map(
    ({ row, reason, remedy }) =>
      `Event ${eventIdOf(row)}: ${reason.replace(`${type}: `, '')}. What to do: ${remedy}.`,
  )
  const flags = [...refusals.keys()].map(name => `--accept-misfits ${quoted(name)}`).join(' ')
  return `the file of ${type} is refused, because it would misread stored events. ${found.join(' ')} To run it anyway, with such events unreadable, start with ${flags}`
}
