// The harness must not let a wrong page pass, whether by overlooking a command or by accepting another output.
import t from 'tap'
import { exitCodeOf, matches } from './support/compare.ts'
import { parseBlocks, stepsIn } from './support/page.ts'

const stepsOfLines = (...lines: string[]) => stepsIn(parseBlocks('page.md', `${lines.join('\n')}\n`))

t.test('the comparison ignores ids, times and indexes, but not other values', async t => {
  t.ok(matches('at 2026-01-01T00:00:00.000Z, token 2:9\n', 'at 2027-02-02T01:01:01.111Z, token 2:3'))
  t.notOk(matches('token 2:9', 'token 3:9'))
  t.notOk(matches('{"cents":400}', '{"cents":700}'))
  t.notOk(matches('accepted, and more', 'accepted'))
  t.notOk(matches('a warning', ''))
})

t.test('a wildcard matches any text, and the parts around it must appear in order', async t => {
  t.ok(matches('one two\nthree four', 'one … three …'))
  t.notOk(matches('one three two', 'one … two … three'))
  t.notOk(matches('one', 'one … one'))
})

t.test('the printed output implies the exit code', async t => {
  const outputs = ['accepted', 'rejected too_much', '{\n  "type": "rejected"', 'error: no', '{\n  "error": {']
  t.strictSame(outputs.map(exitCodeOf), [0, 3, 3, 1, 1])
})

t.test('a command continues after a backslash and inside quotes', async t => {
  const steps = stepsOfLines(
    '```console',
    '$ one \\',
    '  two',
    'first',
    '$ three "four',
    'five"',
    'second',
    '```',
  )
  t.strictSame(steps, [
    { location: 'page.md:1', command: 'one \\\n  two', output: 'first\n' },
    { location: 'page.md:1', command: 'three "four\nfive"', output: 'second\n' },
  ])
})

t.test('a text block is the output of the last command only if no prose is between them', async t => {
  const commands = ['```sh', '# a comment', "one # it's first", 'two', '```', '']
  const text = ['```text', 'done', '```']
  t.match(stepsOfLines(...commands, ...text), [
    { command: "one # it's first", output: null },
    { command: 'two', output: 'done\n' },
  ])
  t.match(stepsOfLines(...commands, 'An error looks like this:', ...text), [
    { output: null },
    { output: null },
  ])
})

t.test('a block is saved if it names a whole file', async t => {
  const named = ['1. Save:', '   ```ts', '   // a.ts', '   a()', '   ```', '```csv b.csv', 'b', '```']
  t.strictSame(stepsOfLines(...named, '```ts', '// part of c.ts', '```'), [
    { location: 'page.md:2', file: 'a.ts', text: '// a.ts\na()\n' },
    { location: 'page.md:6', file: 'b.csv', text: 'b\n' },
  ])
})
