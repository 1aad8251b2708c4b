// The conformance kit runs under a test runner, and explains a mistake in the store of examples/store.
import { readdirSync } from 'node:fs'
import t from 'tap'
import { sharedStoreClaims } from '../../src/testing/shared-store/check-shared-store.ts'
import { check } from './support/follow.ts'
import { createProject } from './support/project.ts'

t.setTimeout(900_000)

t.test('each claim can be a separate test', async t => {
  const project = await createProject(t)
  project.copy('examples/store', '.')
  const pattern = /append that expects|is a duplicate/
  const { length } = sharedStoreClaims.filter(({ name }) => pattern.test(name))
  await check(t, project, `node --test --test-name-pattern='${pattern.source}' claims.test.ts`, {
    output: new RegExp(`^ℹ pass ${length}$`, 'm'),
  })
  t.strictSame(
    readdirSync(project.folder).filter(name => name.endsWith('.db')),
    [],
    'its databases are removed',
  )
})

t.test('a store that ignores the expected sequence is told how to correct that', async t => {
  const project = await createProject(t)
  project.copy('examples/store', '.')
  const store = project.read('file-store.ts')
  const fence = "if (sequence !== append.expectedSequence) return { type: 'conflict', sequence }"
  t.ok(store.includes(fence))
  project.save('file-store.ts', store.replace(fence, ''))
  // One claim is enough here, and quicker.
  project.save(
    'one.ts',
    `import { checkClaim, sharedStoreClaims } from 'glyn-node/testing'
     import { fileStore } from './file-store.ts'
     const claim = sharedStoreClaims.find(({ name }) => name.startsWith('an append that expects another'))
     await checkClaim(claim, { create: name => fileStore(name + '.db') })`,
  )
  const { output, code } = await project.run('node one.ts')
  const wanted = `✗ an append that expects another sequence than the last is a conflict, and writes nothing
  action:   append at expectedSequence 2 to an aggregate at 3 (too low: the sequence 3 exists)
  expected: item 0 is {"type":"conflict","sequence":3}
  actual:   item 0 is {"type":"appended","index":2}
  fix:      compare expectedSequence with the last sequence in the same transaction that writes; when they differ, write nothing and return the last sequence
`
  t.ok(output.includes(wanted), output.slice(0, 3000))
  t.equal(code, 1)
})
