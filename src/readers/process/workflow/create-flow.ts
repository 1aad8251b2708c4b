// Builds the `flow` of a run. It validates each call, and turns it into a request to the execution.
import { toJsonCommand } from '../../../core/aggregate/command.ts'
import { checkName } from '../../../core/aggregate/names.ts'
import { checkOptionNames, type FieldNames } from '../../../core/code/unknown-fields.ts'
import { GlynError } from '../../../core/errors.ts'
import { durationMs, parseDelay } from '../../../core/text/delay.ts'
import { showValue } from '../../../core/text/format.ts'
import { checkMoment, momentText } from '../../../time/moment.ts'
import type { StoredSend } from '../../activity/activity-result.ts'
import { send } from '../actions.ts'
import type { StepContext, StepOptions, WaitOptions, WorkflowContext } from './flow.ts'
import type { Start } from './turns.ts'
import type { Workflow } from './workflow.ts'

/** The options of a step with their defaults. They are not recorded, so a deployment changes them for running runs too. */
export interface StepSettings {
  /** Names the gate of the step's calls. It is the step's own name unless `isShared`. */
  readonly limit: string
  readonly isShared: boolean
  readonly timeoutMs: number
  readonly attempts?: number | undefined
  readonly giveUpMs?: number | undefined
}

export type Due = { readonly delayMs: number } | { readonly atMs: number }

/** A start, with what the node needs in order to carry it out. */
export type Request = Start & {
  readonly send?: StoredSend
  /** The end of a wait. A date stays a date, because a stopped run asks for its wait long after the time on its clock. */
  readonly due?: Due
  readonly settings?: StepSettings
}

/** The parts of a request that stay with the code. */
export interface Callbacks {
  readonly call?: (context: StepContext) => unknown
  /** Set if a rejection is a value. */
  readonly isTried?: true
}

export interface Asker {
  readonly workflow: Workflow
  readonly id: string
  readonly version: number
  /** An error of `build` is a bug in the function, and stops the run. */
  ask(build: () => Request, callbacks?: Callbacks): Promise<unknown>
}

const timeoutMsDefault = 30_000
/** The longest delay of a timer in Node.js. */
const timeoutMsMax = 2 ** 31 - 1

const stepFields: FieldNames<StepOptions> = {
  attempts: true,
  giveUpAfter: true,
  timeoutMs: true,
  limit: true,
}
const waitFields: FieldNames<WaitOptions> = { timeout: true, name: true }

function refuse(what: string, found: unknown, allowed: string): never {
  throw new GlynError('INVALID_ARGUMENT', `${what} is ${showValue(found, 200)}; allowed: ${allowed}`)
}

export function createFlow({ workflow, id, version, ask }: Asker): WorkflowContext {
  function dueOf(what: string, until: unknown): Due {
    if (!Number.isNaN(durationMs(until))) return { delayMs: parseDelay(until) }
    const allowed = 'a duration such as "3d", or a date such as 2026-12-24T18:00:00Z'
    return { atMs: checkMoment(what, momentText(until), allowed) }
  }

  function stepRequest(name: string, call: unknown, options: StepOptions = {}): Request {
    checkName('the name of a step', name)
    if (typeof call !== 'function')
      refuse(`the code of step ${name}`, call, 'a function, as in () => provider.call()')
    checkOptionNames(`step ${name}`, options, stepFields)
    const { attempts, giveUpAfter, timeoutMs = timeoutMsDefault, limit } = options
    if (attempts !== undefined && !(Number.isSafeInteger(attempts) && attempts > 0))
      refuse(`attempts of step ${name}`, attempts, 'a whole number from 1')
    if (!(timeoutMs > 0 && timeoutMs <= timeoutMsMax))
      refuse(`timeoutMs of step ${name}`, timeoutMs, `1 to ${timeoutMsMax}`)
    if (limit !== undefined && !Object.hasOwn(workflow.limits, limit))
      refuse(`limit of step ${name}`, limit, Object.keys(workflow.limits).join(', ') || 'a name in `limits`')
    const giveUpMs = giveUpAfter === undefined ? undefined : parseDelay(giveUpAfter)
    const settings = { limit: limit ?? name, isShared: limit !== undefined, timeoutMs, attempts, giveUpMs }
    return { kind: 'step', name, settings }
  }

  function sendRequest(...input: Parameters<typeof send>): Request {
    const { aggregate, command } = send(...input)
    const name = `${command.type} ${aggregate.type}/${aggregate.id}`
    return { kind: 'send', name, send: { aggregate, command: toJsonCommand(command) } }
  }

  function waitRequest(wanted: string | readonly string[], options: WaitOptions | undefined): Request {
    const types = [wanted].flat()
    if (types.length === 0) refuse('the list of waitFor', wanted, 'at least one event type')
    for (const type of types) {
      checkName('the event type of waitFor', type)
      if (workflow.eventTypes?.includes(type) === false)
        refuse(
          'the event type of waitFor',
          type,
          `one that passes the filter: ${workflow.eventTypes.join(', ')}`,
        )
    }
    checkOptionNames('waitFor', options, waitFields)
    if (options?.name !== undefined) checkName('the name of a wait', options.name)
    const name = options?.name ?? types.join(' or ')
    return { kind: 'wait', name, types, due: dueOf(`the timeout of waitFor ${name}`, options?.timeout) }
  }

  function sleepRequest(name: string, until: unknown): Request {
    checkName('the name of a sleep', name)
    return { kind: 'wait', name, types: [], due: dueOf(`the time of sleep ${name}`, until) }
  }

  const flow = {
    id,
    version,
    step: (name: string, call: (context: StepContext) => unknown, options?: StepOptions) =>
      ask(() => stepRequest(name, call, options), { call }),
    send: (...input: Parameters<typeof send>) => ask(() => sendRequest(...input)),
    try: (...input: Parameters<typeof send>) => ask(() => sendRequest(...input), { isTried: true }),
    waitFor: (...input: Parameters<typeof waitRequest>) => ask(() => waitRequest(...input)),
    sleep: (...input: Parameters<typeof sleepRequest>) => ask(() => sleepRequest(...input)),
  }
  // The types of results exist only at compile time.
  return flow as WorkflowContext
}
