// Lists, retries and drops the dead letters of process managers: refused commands, and events that a process failed on.

import { createCommandSender } from '../../aggregates/command-path.ts'
import { checkPositive, checkSelection } from '../../api/input/check-arguments.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type {
  InstanceList,
  ProcessesApi,
  RefusedOutcome,
  RefusedSelection,
} from '../../api/readers/processes-api.ts'
import type { ParkedOptions } from '../../api/readers/queries-api.ts'
import { GlynError } from '../../core/errors.ts'
import { activityProcess } from '../../readers/activity/activity-steps.ts'
import type { ParkedAction } from '../../readers/dead-letters/parked-events.ts'
import {
  type RefusedCommand,
  type RefusedCommands,
  refusedKey,
} from '../../readers/dead-letters/refused-commands.ts'
import { instanceType } from '../../readers/process/process-aggregate.ts'
import { stepsIn } from '../../readers/process/process-sends.ts'
import {
  createRefusedAction,
  type Deadline,
  definedSignal,
  type RefusedActionsNeeds,
} from './refused-actions.ts'

const listTimeoutMs = 10_000
/** A thousand commands may have to be sent. */
const handleTimeoutMs = 60_000

export interface ProcessesNeeds
  extends RefusedActionsNeeds,
    Pick<NodeApi, 'loadAggregate'>,
    Pick<ProcessesApi, 'listInstances'> {}

export type RefusedCommandsApi = Pick<ProcessesApi, 'refused' | 'retryRefused' | 'dropRefused'>

export function createProcessesApi(needs: ProcessesNeeds): RefusedCommandsApi {
  const { clock, reactions } = needs
  const act = createRefusedAction(needs)
  const send = createCommandSender(needs)

  /** Returns the name under which the data of a process or an activity is stored. */
  function storedName(name: string): string {
    const process = reactions.processNames().find(each => each.name === name || each.formerly === name)
    if (process !== undefined) return process.formerly
    const handler = reactions
      .reads()
      .find(one => one.kind === 'handler' && [one.name, activityProcess(one.name)].includes(name))
    const stored = handler && activityProcess(handler.formerly)
    return stored !== undefined && reactions.activityProcesses().includes(stored) ? stored : name
  }

  async function load(name: string, options: ParkedOptions): Promise<readonly RefusedCommand[]> {
    const { type, id } = refusedKey(storedName(name))
    const { state, sequence } = await needs.loadAggregate(type, id, options)
    const ofActivities = reactions.activityProcesses().map(stored => ({ name: stored, formerly: stored }))
    const known = [...reactions.processNames(), ...ofActivities]
    if (sequence === 0 && !known.some(process => process.formerly === id)) {
      const allowed = known.map(process => process.name)
      throw new GlynError(
        'ENTITY_NOT_FOUND',
        `no process ${JSON.stringify(name)}; loaded: ${allowed.join(', ') || 'none'}`,
        { details: { allowed } },
      )
    }
    return Object.values(state as RefusedCommands)
  }

  /** Returns the number of runs that had a stop or a backoff. */
  async function retryRuns(process: string, selection: RefusedSelection, options: Deadline): Promise<number> {
    const chosenBy = checkSelection(selection, 'an entry or an instance')
    if (!('all' in chosenBy)) return await retryRun(process, chosenBy.of, options)
    // A run that stops during its retry is not retried twice, because the stopped ones come first.
    let retried = 0
    for (const runStatus of ['stopped', 'failing'] as const)
      for (let after: string | null = ''; after !== null;) {
        const page: InstanceList = await needs.listInstances(process, {
          runStatus,
          after,
          ...definedSignal(options()),
        })
        for (const count of await Promise.all(page.instances.map(({ id }) => retryRun(process, id, options))))
          retried += count
        after = page.next
      }
    return retried
  }

  async function retryRun(process: string, id: string, options: Deadline): Promise<number> {
    const aggregate = { type: instanceType(process), id }
    const envelope = {
      aggregate,
      command: { type: 'Retry', data: {} },
      commandId: needs.createCommandId(),
      metadata: {},
    }
    return stepsIn(await send(envelope, options())).length
  }

  async function handle(
    name: string,
    selection: RefusedSelection,
    { timeoutMs = handleTimeoutMs, signal }: ParkedOptions,
    action: ParkedAction,
  ): Promise<Omit<RefusedOutcome, 'sent' | 'dropped'> & { readonly settled: number }> {
    const untilMs = clock.now() + checkPositive('timeoutMs', timeoutMs)
    const options: Deadline = () => ({ timeoutMs: Math.max(1, Math.ceil(untilMs - clock.now())), signal })
    const listed = await load(name, definedSignal(options()))
    const stored = storedName(name)
    const isOfRuns = action === 'retry' && reactions.workflows.has(stored)
    const runs = isOfRuns ? await retryRuns(stored, selection, options) : 0
    const chosen = choose(listed, selection, of => {
      if (runs > 0) return undefined
      return isOfRuns
        ? `workflow ${name} has no run ${of} that is stopped or waits for a retry. An attempt may be in progress, which its story shows`
        : `process ${name} has no refused command ${of}`
    })
    const refused: RefusedCommand[] = []
    for (const command of chosen) {
      const again = await act(action, stored, command, options)
      if (again !== undefined) refused.push(again)
    }
    const settled = chosen.length - refused.length
    return { refused, settled: settled + runs, left: listed.length - settled }
  }

  return {
    refused: (name, { timeoutMs = listTimeoutMs, ...options } = {}) => load(name, { ...options, timeoutMs }),
    async retryRefused(name, selection, options = {}) {
      const { settled, ...rest } = await handle(name, selection, options, 'retry')
      return { sent: settled, dropped: 0, ...rest }
    },
    async dropRefused(name, selection, options = {}) {
      const { settled, ...rest } = await handle(name, selection, options, 'drop')
      return { sent: 0, dropped: settled, ...rest }
    },
  }
}

/** `whyNone` returns the error for a selection that matches nothing, if that is one. */
function choose(
  listed: readonly RefusedCommand[],
  selection: RefusedSelection,
  whyNone: (of: string) => string | undefined,
): readonly RefusedCommand[] {
  const chosenBy = checkSelection(selection, 'an entry or an instance')
  if ('all' in chosenBy) return listed
  const { of } = chosenBy
  const chosen = listed.filter(
    ({ entry, instance, aggregate }) => entry === of || (instance || aggregate.id) === of,
  )
  const error = chosen.length > 0 ? undefined : whyNone(JSON.stringify(of))
  if (error !== undefined) throw new GlynError('ENTITY_NOT_FOUND', error)
  return chosen
}
