// Reports a name that a query or a node does not know, with the closest match first.
import { closest } from 'fastest-levenshtein'
import { GlynError } from '../../core/errors.ts'

export function unknownQuestion(name: string, question: string, questions: readonly string[]): GlynError {
  const allowed = nearestFirst(question, questions)
  const text =
    allowed.length === 0
      ? `query ${name} answers no questions`
      : `query ${name} has no question ${JSON.stringify(String(question))}; allowed: ${allowed.join(', ')}`
  return new GlynError('UNKNOWN_QUESTION', text, { details: { allowed } })
}

export function nearestFirst(name: string, names: readonly string[]): readonly string[] {
  if (names.length === 0) return []
  const nearest = closest(name, names)
  return [nearest, ...names.filter(other => other !== nearest)]
}
