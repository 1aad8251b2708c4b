// Reports the questions that a release opens to visitors, and the answers that ignore what their grant fixes.

import { hasValues, ignoredText } from '../../core/access/fixed-parameters.ts'
import { type Permission, type Rights, unnamedBy } from '../../core/access/rights.ts'
import type { QueryQuestion } from '../../readers/query/define-query.ts'
import { ignoredParameters } from '../../readers/query/ignored-parameters.ts'
import { finding, type ReleaseFinding, type Subject } from './finding.ts'
import type { Release } from './release.ts'

const remedy = 'Check that anyone may see its answer, for all values of the free parameters.'

/** Release 0.13.0 has no `allow.anyValue`, and so ignores such a grant. */
const naming =
  'To leave a parameter to visitors, add a second grant with the same fixed values and { name: allow.anyValue }. Keep the first one while nodes of 0.13.0 run.'

/** `before` is null if the running release is not known. */
export function checkPublicQuestions(
  release: Release,
  subject: Subject,
  next: Rights,
  before: Rights | null,
): readonly ReleaseFinding[] {
  const widest = next.filter(grant => !next.some(other => isWider(other, grant)))
  return widest.flatMap(grant => {
    const { found, declared } = questionOf(release, grant)
    if (found === undefined) {
      const text = `\`public\` lists ${labelOf(grant)}, but this release has no such question`
      return finding('warning', 'users', subject, text, 'Correct the name, or remove the grant.')
    }
    const { fixed, free = [] } = grant
    const details = `${fixed === undefined ? '' : ` for ${JSON.stringify(fixed)}`}. Free parameters: ${free.join(', ') || 'none'}`
    const listed =
      before === null || before.some(old => includes(old, grant))
        ? finding('ok', 'users', subject, `${labelOf(grant)} is public${details}`)
        : finding('warning', 'users', subject, `${labelOf(grant)} becomes public${details}`, remedy)
    const unnamed = checkUnnamed(subject, grant, declared)
    // An answer that declares no parameters has no use for a schema.
    if (typeof found !== 'function' || found.length < 2) return [listed, ...unnamed]
    const text = `${labelOf(grant)} has no schema, so a visitor's parameters can make it throw`
    return [
      listed,
      ...unnamed,
      finding('warning', 'users', subject, text, 'Define it as { parameters, answer }, with a schema.'),
    ]
  })
}

/** Reports the parameters that a question takes and that its grant refuses. Leaving out an optional one can be deliberate. */
function checkUnnamed(
  subject: Subject,
  grant: Permission,
  declared: QueryQuestion | undefined,
): readonly ReleaseFinding[] {
  const { properties, required = [] } = Object(declared?.parameters)
  const names = properties === undefined ? declared?.names : Object.keys(properties)
  const unnamed = unnamedBy(grant, names ?? [])
  // Without a list of the names, a grant that frees none has probably been written for release 0.13.0.
  const isUnknown = names === undefined && grant.free?.length === 0
  if (unnamed.length === 0 && !isUnknown) return []
  const which = isUnknown ? 'a parameter that' : `${unnamed.join(', ')}, which`
  const text = `${labelOf(grant)} refuses visitors who pass ${which} its grant does not name`
  return [
    finding(unnamedBy(grant, required).length > 0 ? 'failed' : 'warning', 'users', subject, text, naming),
  ]
}

/** A node refuses these answers. */
export function checkIgnoredGrants(
  release: Release,
  subject: Subject,
  rights: Rights,
): readonly ReleaseFinding[] {
  const texts = rights.flatMap(grant => {
    const { query, question, found } = questionOf(release, grant)
    if (query === undefined || found === undefined || grant.fixed === undefined) return []
    const ignored = ignoredParameters(query, question, Object.keys(grant.fixed))
    return ignored.length === 0 ? [] : `${labelOf(grant)}: ${ignoredText(ignored)}`
  })
  return [...new Set(texts)].map(text => finding('failed', 'users', subject, text))
}

function questionOf({ queries }: Release, { patterns }: Permission) {
  const [name, question = ''] = patterns.flat()
  const { definition: query, questions } = queries.values().find(one => one.name === name)?.definition ?? {}
  const declared = questions?.find(one => one.question === question)
  return { query, question, declared, found: query?.answer?.[question] }
}

const labelOf = ({ patterns }: Permission): string => patterns.flat().join('.')

const includes = (wider: Permission, grant: Permission): boolean =>
  JSON.stringify(wider.patterns) === JSON.stringify(grant.patterns) &&
  hasValues(wider.fixed ?? {}, grant.fixed ?? {}) &&
  unnamedBy(wider, [...Object.keys(grant.fixed ?? {}), ...(grant.free ?? [])]).length === 0

const isWider = (wider: Permission, grant: Permission): boolean =>
  includes(wider, grant) && !includes(grant, wider)
