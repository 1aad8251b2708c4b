// Lists in expectations are compared exactly. runner.system.ts shows that for each way to start a test.
import t, { Test } from 'tap'
import { startingWith } from '../support/starting-with.ts'

/** Returns whether the assertion passes, without reporting it. */
async function passes(assertion: (t: Test) => unknown): Promise<boolean> {
  const silent = new Test({ name: 'silent', bail: false })
  silent.runMain(() => {})
  await assertion(silent)
  const isPassing = silent.passing()
  silent.end()
  return isPassing
}

const errorWith = fields => Object.assign(new Error('failed'), fields)
const assertions = {
  match: (t, found, wanted) => t.match(found, wanted),
  matchStrict: (t, found, wanted) => t.matchStrict(found, wanted),
  has: (t, found, wanted) => t.has(found, wanted),
  hasStrict: (t, found, wanted) => t.hasStrict(found, wanted),
  resolveMatch: (t, found, wanted) => t.resolveMatch(Promise.resolve(found), wanted),
  rejects: (t, found, wanted) => t.rejects(Promise.reject(errorWith(found)), wanted),
  throws: (t, found, wanted) =>
    t.throws(() => {
      throw errorWith(found)
    }, wanted),
}

const cases = [
  ['the same elements', [1, 2], [1, 2], true],
  ['elements with more fields', [{ a: 1, b: 2 }], [{ a: 1 }], true],
  ['an extra element', [1, 2], [1], false],
  ['an element in place of none', [1], [], false],
  ['a missing element', [1], [1, 2], false],
  ['an extra element of an inner list', [{ inner: [1, 2] }], [{ inner: [1] }], false],
  ['an extra byte', Uint8Array.of(1, 2), Uint8Array.of(1), false],
  ['an object in place of an empty list', { a: 1 }, [], false],
  ['a declared prefix', [1, 2], startingWith(1), true],
  ['a wrong prefix', [1, 2], startingWith(2), false],
  ['a list that is shorter than the prefix', [1], startingWith(1, 2), false],
  ['an extra element inside a prefix', [[1, 2], [3]], startingWith([1]), false],
]

for (const [name, assert] of Object.entries(assertions)) {
  t.test(`${name} compares lists exactly, unless the test asks for a prefix`, async t => {
    for (const [what, found, wanted, isEqual] of cases)
      t.equal(await passes(t => assert(t, { list: found, other: 1 }, { list: wanted })), isEqual, what)
  })
}

t.test('an extra element does not satisfy a negative assertion', async t => {
  for (const name of ['notMatch', 'notMatchStrict', 'notHas', 'notHasStrict']) {
    t.equal(await passes(t => t[name]({ list: [1, 2] }, { list: [1] })), false, name)
    t.equal(await passes(t => t[name]({ list: [1, 2] }, { list: [2] })), true, name)
    t.equal(await passes(t => t.match([1, 2], [1])), false, `lists are exact again after ${name}`)
  }
})

t.test('an empty prefix is refused, because it would match every list', async t => {
  t.throws(() => startingWith(), TypeError)
})
