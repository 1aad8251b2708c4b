// Warns about values whose type misleads, because callers receive their JSON form. They work, so no test fails.
import { stateText } from '../aggregates/aggregate-snapshot.ts'
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { remedyForValue } from '../core/json/json.ts'
import { explainState, findNonJson, pathIn } from '../core/json/non-json-values.ts'
import { warnOnce } from './test-warnings.ts'

const code = 'GLYN_NOT_JSON'

/** `consequence` says who receives the JSON form. Returns false if the value has nothing to warn about. */
export function warnOfNonJson(
  definition: object,
  value: unknown,
  { owner, name, consequence }: Record<'owner' | 'name' | 'consequence', string>,
): boolean {
  const first = findNonJson(value, found => found !== 'undefined')
  if (first === undefined) return false
  const text = `${owner}: ${pathIn(name, first)} is ${first.found}, ${consequence}. ${remedyForValue(first.found)}`
  warnOnce(definition, text, code)
  return true
}

export function warnOfState(aggregate: AnyAggregate, state: unknown): void {
  const owner = `aggregate ${aggregate.type}`
  const losesSnapshots = aggregate.snapshotEvery !== undefined && stateText(state) === undefined
  const consequence = `which loadAggregate cannot return${losesSnapshots ? ', and which turns snapshots off' : ''}`
  if (warnOfNonJson(aggregate, state, { owner, name: 'state', consequence }) || !losesSnapshots) return
  const { because, todo } = explainState(state)
  warnOnce(aggregate, `${owner}: ${because}, which turns snapshots off. ${todo}`, code)
}
