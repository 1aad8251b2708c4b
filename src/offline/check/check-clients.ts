// Finds the changes that break running clients, which still send the commands and ask the questions of the old code. The
// history does not show what clients use, so these findings are risks.

import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { tokensOf } from '../../core/code/source-tokens.ts'
import type { NormalQuery } from '../../readers/query/query-declaration.ts'
import type { CheckContext } from './context.ts'
import { type ReleaseFinding, risk, type Subject } from './finding.ts'
import { clientRecipes } from './recipes.ts'
import { type Definition, hasUnloaded } from './release.ts'
import { breakingChanges } from './schema-changes.ts'
import { asUserCode } from './user-code.ts'

export function checkClients({ next, old, history }: CheckContext): readonly ReleaseFinding[] {
  if (old === null) return []
  const ofAggregates = [...old.aggregates.values()].flatMap(before => {
    const after = next.aggregates.get(before.storedName)
    if (after !== undefined) return asUserCode(() => compareCommands(before.definition, after))
    // `checkEventKinds` reports a removed type that has events.
    if (hasUnloaded(next, 'aggregate') || history.kinds().some(kind => kind.aggregateType === before.name))
      return []
    return [
      breaks(before, 'the new code does not define it', 'Keep its file until no client sends it commands.'),
    ]
  })
  // `checkRemovedReaders` reports a removed query.
  const ofQueries = [...old.queries.values()].flatMap(before => {
    const after = next.queries.get(before.storedName)
    return after === undefined ? [] : asUserCode(() => compareQuestions(before.definition, after))
  })
  return [...ofAggregates, ...ofQueries]
}

export const breaks = (subject: Subject, what: string, remedy: string): ReleaseFinding =>
  risk('clients', subject, `${what}, which breaks running clients`, `${remedy} See ${clientRecipes}.`)

export const acceptBothForms =
  'Accept the old form too, for example with a default, until every client sends the new one.'

function compareSchemas(
  subject: Subject,
  what: string,
  old: StandardSchemaV1 | null,
  next: StandardSchemaV1,
): readonly ReleaseFinding[] {
  const changes = breakingChanges(old, next)
  return changes.length === 0 ? [] : [breaks(subject, `${what} ${changes.join(' and ')}`, acceptBothForms)]
}

type Schemas = Readonly<Record<string, StandardSchemaV1 | undefined>>

function compareCommands(old: AnyAggregate, next: Definition<AnyAggregate>): readonly ReleaseFinding[] {
  const after = next.definition.commands as Schemas | undefined
  if (after === undefined) return []
  return Object.entries((old.commands ?? {}) as Schemas).flatMap(([type, before]) => {
    if (!Object.hasOwn(after, type))
      return [
        breaks(
          next,
          `the command ${type} is removed`,
          `Keep ${type}, beside any new name, until no client sends it.`,
        ),
      ]
    const schema = after[type]
    return before === undefined || schema === undefined
      ? []
      : compareSchemas(next, `the command ${type}`, before, schema)
  })
}

function compareQuestions(old: NormalQuery, next: Definition<NormalQuery>): readonly ReleaseFinding[] {
  const after = next.definition.definition?.answer ?? {}
  // A query answers to its current and its original name, but not to one in between.
  const renamed = [next.name, next.storedName].includes(old.name)
    ? []
    : [
        breaks(
          next,
          `it no longer answers to the name ${old.name}`,
          `Let clients ask ${next.storedName} first.`,
        ),
      ]
  const changed = Object.entries(old.definition?.answer ?? {}).flatMap(([question, before]) => {
    const what = `the question ${question}`
    const answer = Object.hasOwn(after, question) ? after[question] : undefined
    if (answer === undefined)
      return [
        breaks(
          next,
          `${what} is removed`,
          `Keep ${question} in \`answer\`, beside any new name, until no client asks it.`,
        ),
      ]
    if (typeof answer === 'function') return []
    if (typeof before !== 'function') return compareSchemas(next, what, before.parameters, answer.parameters)
    // A new schema may only describe the parameters that the function has always needed.
    return takesParameters(before) ? [] : compareSchemas(next, what, null, answer.parameters)
  })
  return [...renamed, ...changed]
}

/** A wrapper such as `(...input) => …` declares no parameter at all. */
export const takesParameters = (answer: (...input: never[]) => unknown): boolean =>
  answer.length > 1 || tokensOf(String(answer)).find(token => ['...', ')', '=>'].includes(token)) === '...'
