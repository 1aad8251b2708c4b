// Lists, retries, parks and drops failed events across the cluster. Each node knows only its read models and the
// partitions that it leads, so the receiving node asks all members. The lists of refused commands are cluster-wide.
import { checkPositive, checkSelection } from '../../api/input/check-arguments.ts'
import type { ReadOptions } from '../../api/node-api.ts'
import { type ClusterWideLists, deadLetterOwners } from '../../api/readers/dead-letters.ts'
import type { FailureOutcome, FailureSelection, FailuresApi } from '../../api/readers/failures-api.ts'
import { type ClusterState, members } from '../../cluster/cluster-state.ts'
import type { MemberContacts } from '../../cluster/fitness/member-contacts.ts'
import type { MemberCalls, MemberMethod } from '../../cluster/member-calls.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import {
  asFailure,
  entriesOf,
  type FailureAction,
  type Handled,
  handleLocalFailures,
  type LocalFailuresNeeds,
  listLocalFailures,
  nothingHandled,
  type OwnFailures,
} from './local-failures.ts'
import { mergeOwners } from './merge-failures.ts'

const listTimeoutMs = 2000
const handleTimeoutMs = 60_000
const listedDefault = 100

export interface FailuresNeeds extends LocalFailuresNeeds {
  readonly members: MemberCalls
  readonly state: () => ClusterState
  readonly memberContacts: Pick<MemberContacts, 'isThere'>
  /** The dead-letter APIs of the readers. Only that of the queries is limited to this node. */
  readonly node: ClusterWideLists & LocalFailuresNeeds['node']
  /** The number of refused commands per process, or null if it is unknown. */
  readonly refusedCounts: () => Promise<ReadonlyMap<string, number | null>>
}

export function createFailuresApi(needs: FailuresNeeds): FailuresApi {
  const { node } = needs
  const listOnMember = needs.members.method(
    'failures.list',
    'closed-in-outage',
    ({ limit }: { readonly limit: number }) => listLocalFailures(needs, limit),
  )
  const handleOnMember = needs.members.method(
    'failures.handle',
    'closed-in-outage',
    (request: Parameters<typeof handleLocalFailures>[1]) => handleLocalFailures(needs, request),
  )

  /** Returns the failures on the cluster-wide lists. */
  async function refused(limit: number): Promise<readonly OwnFailures[]> {
    const counts = [...(await needs.refusedCounts())].filter(([, count]) => count !== 0)
    const lists = counts.map(async ([name]): Promise<OwnFailures> => {
      const failures = (await deadLetterOwners.process.list(node, name, {})).letters.map(asFailure)
      return { kind: 'process', name, total: failures.length, failures: failures.slice(0, limit) }
    })
    return await Promise.all(lists)
  }

  /** Handles the dead letters that are reachable from any node. */
  async function handleEverywhere(
    action: 'retry' | 'drop',
    selection: FailureSelection,
    options: ReadOptions,
  ): Promise<Handled> {
    const { kind, name } = selection
    if (kind === 'query') return nothingHandled
    try {
      return await deadLetterOwners[kind].handle(node, {
        action,
        name,
        selection: entriesOf(selection),
        options,
      })
    } catch (error) {
      if (hasCode(error, 'ENTITY_NOT_FOUND')) return nothingHandled
      throw error
    }
  }

  async function handle(
    action: FailureAction,
    input: FailureSelection,
    { timeoutMs = handleTimeoutMs, signal }: ReadOptions = {},
  ): Promise<FailureOutcome> {
    const selection = checkFailures(input)
    checkPositive('timeoutMs', timeoutMs)
    const options = { timeoutMs, ...(signal === undefined ? {} : { signal }) }
    const { answers, silent } = await askAll(needs, handleOnMember, {
      input: { action, selection, timeoutMs },
      timeoutMs,
    })
    const found = answers.flatMap(({ answer }) => answer ?? [])
    if (action !== 'park') found.push(await handleEverywhere(action, selection, options))
    const handled = found.reduce((sum, one) => sum + one.handled, 0)
    const dropped = found.reduce((sum, one) => sum + one.dropped, 0)
    // The same entry of a query may fail again on several nodes.
    const failed = [...new Map(found.flatMap(one => one.failed).map(one => [one.entry, one])).values()]
    const nodes = answers.flatMap(({ name, answer }) => (answer !== null && isAny(answer) ? [name] : []))
    if (!found.some(isAny) && 'of' in selection) {
      const { kind, name, of } = selection
      const missing = silent.length === 0 ? '' : `; ${silent.join(', ')} did not answer`
      const text = `${kind} ${name} has no failure of ${JSON.stringify(of)} to ${action}; it may have been handled already${missing}`
      throw new GlynError('ENTITY_NOT_FOUND', text)
    }
    return { handled, dropped, failed, nodes, silent }
  }

  return {
    async list({ limit = listedDefault, timeoutMs = listTimeoutMs } = {}) {
      checkPositive('limit', limit)
      checkPositive('timeoutMs', timeoutMs)
      const [{ answers, silent }, lists] = await Promise.all([
        askAll(needs, listOnMember, { input: { limit }, timeoutMs }),
        refused(limit),
      ])
      const known = [
        { node: null, owners: lists },
        ...answers.map(({ name, answer }) => ({ node: name, owners: answer ?? [] })),
      ]
      return { owners: mergeOwners(known, limit), silent }
    },
    retry: (selection, options) => handle('retry', selection, options),
    park: (selection, options) => handle('park', selection, options),
    drop: (selection, options) => handle('drop', selection, options),
  }
}

/** The answer is null for the members in `silent`, which are unreachable or failed. An error of this node is thrown instead. */
async function askAll<Input, Output>(
  needs: Pick<FailuresNeeds, 'members' | 'state' | 'memberContacts'>,
  method: MemberMethod<Input, Output>,
  { input, timeoutMs }: { readonly input: Input; readonly timeoutMs: number },
): Promise<{
  readonly answers: readonly { readonly name: string; readonly answer: Output | null }[]
  readonly silent: readonly string[]
}> {
  async function ask(peerId: string): Promise<Output | null> {
    if (peerId === needs.members.self) return await method.on(peerId, input, { timeoutMs })
    if (!needs.memberContacts.isThere(peerId)) return null
    const reply = await method.tryOn(peerId, input, { timeoutMs })
    return reply.failure === null ? reply.answer : null
  }
  const answers = await Promise.all(
    members(needs.state()).map(async ({ peerId, name }) => ({ name, answer: await ask(peerId) })),
  )
  return { answers, silent: answers.filter(({ answer }) => answer === null).map(({ name }) => name) }
}

const isAny = ({ handled, dropped, failed }: Handled): boolean => handled + dropped + failed.length > 0

const kinds = Object.keys(deadLetterOwners)

/** Validates a selection. Throws INVALID_ARGUMENT. */
function checkFailures(input: FailureSelection): FailureSelection {
  const { kind, name, ...chosen } = input ?? {}
  if (!kinds.includes(kind))
    throw new GlynError('INVALID_ARGUMENT', `kind is ${JSON.stringify(kind)}; allowed: ${kinds.join(', ')}`)
  if (typeof name !== 'string' || name === '')
    throw new GlynError('INVALID_ARGUMENT', `name is ${JSON.stringify(name)}; allowed: the name of a ${kind}`)
  return { kind, name, ...checkSelection(chosen, 'an entry, or the id of an aggregate') }
}
