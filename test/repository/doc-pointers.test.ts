// The pointers at the old paths of the manual. test/package/doc-pointers.system.ts compares them with the releases.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { docPointers, movedPages } from '../../tools/doc-pointers.ts'
import { anchorsOf } from '../support/anchors.ts'
import { checkout } from '../support/test-files.ts'

t.test('each pointer leads to a page and a heading that exist', async t => {
  const broken = Object.entries(movedPages).filter(([, current]) => {
    const [page = '', anchor] = `docs/${current}`.split('#')
    return !existsSync(join(checkout, page)) || (anchor !== undefined && !anchorsOf(page).includes(anchor))
  })
  t.strictSame(broken, [], 'update movedPages in tools/doc-pointers.ts')
})

t.test('a pointer has a link for the page, and one for each named heading', async t => {
  t.match(
    docPointers().get('disk-full.md'),
    /^# This page has moved\n\nSee \[.+\]\(runbooks\/.+\)\.\n\n## a slow disk\n\nSee \[.+\]\(runbooks\/.+#.+\)\.\n$/,
  )
})
