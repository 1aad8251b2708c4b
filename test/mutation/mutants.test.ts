// Which mutants a file has, and how they are drawn, planted and probed.
import t from 'tap'
import { changedLines, drawSample, findMutants } from './mutants.ts'
import { createProbe, withMutant, withProbes } from './rewrite.ts'

const source = `// Größe 😀
(a, b, seen, log) => {
  if (log) log.info({}, a ? 'a' : 'b')
  if (a && b) seen.push('both')
  return seen
}`
const mutants = findMutants('src/x.ts', source)
const textOf = ({ line, original, replacement }) => `${line}: ${original} → ${replacement}`
const compile = (text: string, probe?) => new Function('mutationProbe', `return (${text})`)(probe)

t.test('conditions, their operands and statements are mutated, and logging is not', async t => {
  t.same(mutants.map(textOf), [
    '4: a && b → true',
    '4: a && b → false',
    '4: a → true',
    '4: b → true',
    "4: seen.push('both') → void 0",
  ])
})

t.test('probes change nothing, and report the mutants that would', async t => {
  for (const b of [true, false]) {
    const reached = new Set()
    const result = compile(
      withProbes(source, mutants),
      createProbe(id => reached.add(id)),
    )(true, b, [])
    t.same(result, b ? ['both'] : [])
    const differing = mutants.filter(
      one => compile(withMutant(source, one))(true, b, []).length !== result.length,
    )
    t.same(reached, new Set(differing.map(({ id }) => id)))
  }
})

t.test('an operand whose value is the result counts as reached', async t => {
  const text = 'a => a && { a }'
  const operand = findMutants('src/x.ts', text).at(-1)
  const reached = []
  compile(
    withProbes(text, [operand]),
    createProbe(id => reached.push(id)),
  )(true)
  t.same(reached, [operand.id])
})

t.test('the seed decides the sample, and a larger sample contains a smaller one', async t => {
  t.same(drawSample(mutants, 1, 2), drawSample(mutants, 1, 4).slice(0, 2))
  t.notSame(drawSample(mutants, 1, 5), drawSample(mutants, 2, 5))
})

t.test('a diff selects new and changed lines', async t => {
  const diff = '+++ src/a.ts\n@@ -1 +1 @@\n+x\n@@ -5,2 +4,0 @@\n+++ src/b.ts\n@@ -0,0 +7,2 @@ f\n'
  t.same(
    [...changedLines(diff)].map(([file, lines]) => [file, ...lines]),
    [
      ['src/a.ts', 1],
      ['src/b.ts', 7, 8],
    ],
  )
})
