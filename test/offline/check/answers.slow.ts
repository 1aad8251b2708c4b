// `check` calls the answers of queries, and fails only for errors that a missing parameter cannot explain.
import t from 'tap'
import { billing, failuresOf, runBilling } from './billing.ts'
import { edited, type Files, textsOf } from './shop.ts'

const withAnswer = (answer: string, fields = ''): Files =>
  edited(billing, ['queries', 'answer: {\n', `${fields} answer: { extra: ${answer},\n`])
const withExamples = (examples: string): Files => withAnswer('() => 1', `examples: ${examples},`)

const cases: Record<string, readonly [Files, ...RegExp[]]> = {
  'an answer throws': [
    withAnswer('db => db.rows.length'),
    /^evidence answer:usage: the answer extra throws: Cannot read/,
  ],
  'an answer writes': [
    withAnswer("db => db.exec('delete from usage')"),
    /^evidence .* extra throws: it wrote/,
  ],
  'an answer is not JSON': [withAnswer('() => 1n'), /^evidence .* extra throws/],
  'the SQL of an answer with a schema is broken': [
    edited(billing, ['queries', 'where plan', 'wher plan']),
    /^evidence .* ofPlan has SQL that does not compile: near "plan": syntax error/,
  ],
  'SQL with parameters in its text names an unknown column': [
    withAnswer("(db, { most = 5, id }) => db.prepare('select cents from usage limit ' + most).all()"),
    /^evidence .* extra has SQL that does not compile: no such column: cents/,
  ],
  'broken SQL is out of reach': [
    withAnswer("(db, { id }) => id && db.prepare('select cents from usage').all()"),
    /^risk .* extra contains SQL that does not compile: no such column: cents \|/,
  ],
  'SQL is broken only for lack of a parameter': [
    withAnswer("(db, { sort }) => db.prepare('select * from usage order by ' + sort).all()"),
  ],
  'an answer throws for lack of a parameter': [withAnswer('(db, { id }) => id.trim()')],
  'an answer throws although its schema accepts no parameters': [
    withAnswer('{ parameters: z.object({ id: z.string().optional() }), answer: (db, { id }) => id.trim() }'),
    /^risk .* extra throws/,
  ],
  'a question needs a parameter for the first time': [
    edited(billing, ['queries', 'total: db =>', 'total: (db, { id }) => id.trim() &&']),
    /^risk clients:usage: the question total now throws without parameters/,
  ],
  'an asynchronous answer may lack its service': [
    withAnswer("async () => { throw new Error('down') }"),
    /^risk .* throws: down/,
  ],
  'a table is created when it is first needed': [
    withAnswer(
      "db => db.prepare('select * from seen').all()",
      "onMessage: (_, { db }) => db.exec('create table if not exists seen (a)'),",
    ),
    /^risk .* no such table: seen/,
  ],
  'an example works': [withExamples("{ ofPlan: [{ id: 'done' }] }")],
  'the second example throws': [
    withAnswer('(db, { id }) => id.trim()', "examples: { extra: [{ id: 'a' }, { id: 1 }] },"),
    /^evidence .* extra throws for its example 2: id.trim is not a function/,
  ],
  'the schema refuses an example': [
    withExamples('{ ofPlan: [{ id: 1 }] }'),
    /^evidence .* the schema of ofPlan refuses the field id of its example 1 \| Correct `examples`/,
  ],
  'examples are malformed': [
    withExamples("{ ofPlans: [], ofPlan: { id: 'done' } }"),
    /`examples` names ofPlans, which is not a question/,
    /examples.ofPlan is not a list of objects/,
  ],
}

t.test('answers are called with their examples, or without parameters', async t => {
  const { checkBackup } = await runBilling(t)
  for (const [what, [files, ...expected]] of Object.entries(cases)) {
    const failures = failuresOf(await checkBackup(files))
    t.equal(failures.length, expected.length, what, { failures })
    t.match(failures, expected)
  }
  t.match(
    textsOf(await checkBackup(billing), 'ok').join('\n'),
    /called 2 answers; add `examples` to call ofPlan with/,
  )

  const broken = withAnswer("db => db.prepare('select cents from usage').all()")
  for (const next of [broken, edited(broken, ['queries', 'answer: { extra', '\n answer: { extra'])]) {
    const report = await checkBackup(next, { against: broken })
    t.same(failuresOf(report), [], 'a fault that the old code has too does not fail')
    t.match(textsOf(report, 'warning').join(), /no such column: cents.*; so does the old code/)
  }

  const hanging = withAnswer('() => { for (;;); }, never: () => new Promise(() => {})')
  t.match(failuresOf(await checkBackup(hanging, { stallMs: 400 })), [
    /^risk .* extra does not return within 0.4 s/,
    /^risk .* never does not return within 0.4 s/,
  ])
})
