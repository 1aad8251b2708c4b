// Reports the questions that a release opens to visitors, and the answers that ignore what their grant fixes.

import { hasValues, ignoredText } from '../../core/access/fixed-parameters.ts'
import type { Permission, Rights } from '../../core/access/rights.ts'
import { toJsonSchema } from '../../core/json/json-schema.ts'
import { ignoredParameters } from '../../readers/query/ignored-parameters.ts'
import { finding, type ReleaseFinding, type Subject } from './finding.ts'
import type { Release } from './release.ts'

const remedy = 'Check that anyone may see its answer, for all values of the free parameters.'

/** `before` is null if the running release is not known. */
export function checkPublicQuestions(
  release: Release,
  subject: Subject,
  next: Rights,
  before: Rights | null,
): readonly ReleaseFinding[] {
  return next.flatMap(grant => {
    const { found } = questionOf(release, grant)
    if (found === undefined) {
      const text = `\`public\` lists ${labelOf(grant)}, but this release has no such question`
      return finding('warning', 'users', subject, text, 'Correct the name, or remove the grant.')
    }
    const { fixed } = grant
    const { properties } = Object(typeof found === 'function' ? undefined : toJsonSchema(found.parameters))
    const free =
      properties === undefined
        ? `${fixed === undefined ? 'all' : 'all others'}, because no schema lists them`
        : Object.keys(properties)
            .filter(parameter => !Object.hasOwn(fixed ?? {}, parameter))
            .join(', ') || 'none'
    const details = `${fixed === undefined ? '' : ` for ${JSON.stringify(fixed)}`}. Free parameters: ${free}`
    const listed =
      before === null || before.some(old => includes(old, grant))
        ? finding('ok', 'users', subject, `${labelOf(grant)} is public${details}`)
        : finding('warning', 'users', subject, `${labelOf(grant)} becomes public${details}`, remedy)
    // An answer that declares no parameters has no use for a schema.
    if (typeof found !== 'function' || found.length < 2) return listed
    const text = `${labelOf(grant)} has no schema, so a visitor's parameters can make it throw`
    return [
      listed,
      finding('warning', 'users', subject, text, 'Define it as { parameters, answer }, with a schema.'),
    ]
  })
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
  const query = queries.values().find(one => one.name === name)?.definition.definition
  return { query, question, found: query?.answer?.[question] }
}

const labelOf = ({ patterns }: Permission): string => patterns.flat().join('.')

const includes = (wider: Permission, grant: Permission): boolean =>
  JSON.stringify(wider.patterns) === JSON.stringify(grant.patterns) &&
  hasValues(wider.fixed ?? {}, grant.fixed ?? {})
