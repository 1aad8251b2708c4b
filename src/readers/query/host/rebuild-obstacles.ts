// Says why the node must leave a due rebuild to an operator. Each result completes a sentence that ends with "because".
import type { QuerySupervisor } from './query-supervisor.ts'

/** The obstacles that are known without a build. */
export function findObstacle(
  version: QuerySupervisor,
  { includesInline }: { readonly includesInline?: boolean },
): string | undefined {
  const { rebuildFacts: facts, verification } = version.reports
  const { file, declaration } = version.identity
  const { changedUpcasters } = version.status()
  if (declaration?.form === 'function') return 'a function query would repeat its side effects'
  if (declaration?.takesMessages === true || facts?.inputs.hasMessages === true)
    return 'the rows of its onMessage would be lost'
  const mayRunTwice = file !== null || (includesInline ?? declaration?.mayKeepDatabase === false)
  // The application has asked for the erasure, and nothing else removes the person.
  if (!mayRunTwice && facts?.due.includes('erasure') !== true)
    return 'it is passed in code, and may keep the database in a variable that a second version would share'
  if (facts?.holdsLostKeys === true) return 'its rows may be the only copy of events whose keys were lost'
  if (verification?.acceptedAt !== undefined) return 'an operator has accepted its rows'
  if (facts?.isCodeChanged ?? declaration?.rebuildOn === 'version')
    return "its code may have changed under rebuildOn: 'version', and would be applied to old rows"
  if (changedUpcasters !== undefined) return 'its changed upcasters would be applied to old rows'
  if (facts?.inputs.isComplete === false)
    return 'an earlier release has not counted the events that it has handled'
  return undefined
}

/** The obstacle that a build shows by parking an entry. */
export function findParkedLoss(next: QuerySupervisor): string | undefined {
  if (!next.completion.hasTooManyParked()) return undefined
  const { lastError } = next.status()
  return `it parks events that the present rows have handled or dropped${lastError ? ` (${lastError.message})` : ''}`
}
