// Judges the calls of a query's answers. A call without parameters is only a guess, so an error counts as evidence only if
// neither a missing parameter nor the scratch read model can have caused it.
import { hasDependencyText, readDependencyText } from '../../../core/foreign-texts/dependencies.ts'
import type { SchemaIssues } from '../../../core/json/schema-issues.ts'
import { type NormalQuery, questionNamesOf } from '../../../readers/query/query-declaration.ts'
import { isRecord } from '../aggregates/state-difference.ts'
import { acceptBothForms, breaks, takesParameters } from '../check-clients.ts'
import type { CheckContext } from '../context.ts'
import { finding, plural, type ReleaseFinding, risk } from '../finding.ts'
import { answerRecipe } from '../recipes.ts'
import { describeIssue } from '../redaction.ts'
import { codeOf, type Definition } from '../release.ts'
import { CodeStalled } from '../user-code.ts'
import { type AnswerCall, isExampleList, type Question } from './call-answers.ts'

type Query = Definition<NormalQuery>

interface Fault {
  readonly call: AnswerCall
  /** Continues "the answer X …". */
  readonly text: string
  readonly isCertain: boolean
}

export async function checkAnswers(
  context: CheckContext,
  query: Query,
  {
    build,
    callOld,
  }: {
    readonly build: { readonly answers: readonly AnswerCall[]; readonly failures: { readonly size: number } }
    /** Calls the answers of the old code, which takes another build. */
    readonly callOld: (questions: readonly Question[]) => Promise<readonly AnswerCall[]>
  },
): Promise<readonly ReleaseFinding[]> {
  const { answers: calls } = build
  // An answer may throw only because a row is missing here that the nodes have.
  const lacksRows = context.isPartial || build.failures.size > 0 || query.definition.takesMessages
  const faults = calls.flatMap(call => faultOf(context, query, call, lacksRows) ?? [])
  const before = context.old?.queries.get(query.storedName)
  const known = faults
    .map(({ call }) => call)
    .filter(call => before && questionNamesOf(before.definition).includes(call.question))
  const oldCalls = known.length === 0 ? [] : await callOld(known)
  const isOld = ({ call: { question, example }, text }: Fault): boolean =>
    oldCalls.some(
      call =>
        call.question === question &&
        call.example === example &&
        withoutLocation(faultOf(context, before ?? query, call, lacksRows)?.text) === withoutLocation(text),
    )
  const byQuestion = Map.groupBy(faults, ({ call }) => call.question)
  const findings = [
    ...checkExamples(context, query, calls),
    ...[...byQuestion].flatMap(([question, all]) => {
      const fresh = all.filter(fault => !isOld(fault))
      const fault = fresh.find(({ isCertain }) => isCertain) ?? fresh[0] ?? all[0]
      if (fault === undefined) return []
      const text = `the answer ${question} ${fault.text}`
      if (fresh.length === 0) return [finding('warning', 'answer', query, `${text}; so does the old code`)]
      const remedy = `Correct the answer, or the tables that \`init\` creates. See ${answerRecipe}.`
      return [
        fault.isCertain
          ? finding('failed', 'answer', query, text, remedy)
          : risk('answer', query, text, remedy),
      ]
    }),
  ]
  const untried = calls.filter(call => needsParameters(call) && !byQuestion.has(call.question))
  for (const { question } of untried) {
    const [old, next] = [before, query].map(one => one?.definition.definition?.answer?.[question])
    // `checkClients` compares the answers that have a schema.
    if (typeof old === 'function' && typeof next === 'function' && !takesParameters(old) && next.length > 1)
      findings.push(breaks(query, `the question ${question} now throws without parameters`, acceptBothForms))
  }
  if (findings.length > 0 || calls.length === 0) return findings
  const called = `called ${plural(query.definition.questions.length, 'answer')}`
  const names = untried.map(({ question }) => question).join(', ')
  return [
    finding(
      'ok',
      'answer',
      query,
      names === '' ? called : `${called}; add \`examples\` to call ${names} with parameters`,
    ),
  ]
}

const withoutLocation = (text: string | undefined): string | undefined =>
  text?.replace(/ \([^()]*:\d+\)$/, '')

const needsParameters = ({ example, refusal, failure, readsParameters, hasSchema }: AnswerCall): boolean =>
  example === null && (refusal !== undefined || (failure !== null && readsParameters && !hasSchema))

function faultOf(
  { redaction }: CheckContext,
  query: Query,
  call: AnswerCall,
  lacksRows: boolean,
): Fault | null {
  const { example, failure, compileError, isAsync } = call
  const isGuess = needsParameters(call)
  if (failure !== null && failure.sql !== null) {
    const source = codeOf(query)
    const isFixedText =
      source.includes(failure.sql) ||
      (hasDependencyText(failure.error, 'missingName') && !/undefined|NaN/.test(failure.sql))
    if (!isGuess || isFixedText) {
      const text = `has SQL that does not compile: ${redaction.error(failure.error)}`
      return { call, text, isCertain: !isCreatedLater(failure.error, source) }
    }
  } else if (failure !== null && !isGuess) {
    const { error } = failure
    const how = example === null ? '' : ` for its example ${example}`
    if (error instanceof CodeStalled) return { call, text: `${error.message}${how}`, isCertain: false }
    // An answer may insist on one of several optional parameters.
    const isCertain = !lacksRows && !isAsync && (example !== null || !call.readsParameters)
    return { call, text: `throws${how}: ${redaction.error(error)}`, isCertain }
  }
  if (compileError === null) return null
  // The answer may never run this statement, or catch its error.
  const text = `contains SQL that does not compile: ${redaction.error(compileError)}`
  return { call, text, isCertain: false }
}

/** Whether the missing table is one that `handle` or `onMessage` creates when it first needs it. */
function isCreatedLater(error: unknown, source: string): boolean {
  const table = readDependencyText(error, 'missingTable')
  return (
    table !== undefined && new RegExp(`\\btable\\s+(if\\s+not\\s+exists\\s+)?"?${table}\\b`, 'i').test(source)
  )
}

/** A node does not use `examples`, so a mistake in them fails only the check. */
function checkExamples(
  { redaction }: CheckContext,
  query: Query,
  calls: readonly AnswerCall[],
): readonly ReleaseFinding[] {
  const { examples = {} } = query.definition.definition ?? {}
  const form = 'an object with a list of parameters for each question, such as { get: [{ id: 1 }] }'
  const malformed = isRecord(examples)
    ? Object.entries(examples).flatMap(([question, list]) => {
        if (!questionNamesOf(query.definition).includes(question))
          return [`\`examples\` names ${question}, which is not a question in \`answer\``]
        return isExampleList(list) ? [] : [`examples.${question} is not a list of objects`]
      })
    : [`\`examples\` is not ${form}`]
  const refused = calls.flatMap(({ question, example, refusal }) => {
    const [issue] = (refusal as { readonly details?: SchemaIssues } | undefined)?.details?.issues ?? []
    return example === null || issue === undefined
      ? []
      : [`the schema of ${question} refuses ${describeIssue(redaction, issue)} of its example ${example}`]
  })
  return [...malformed, ...refused].map(text =>
    finding('failed', 'answer', query, text, `Correct \`examples\`. See ${answerRecipe}.`),
  )
}
