// The record of a plugin costs little memory, even if a module is large.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { writeProject } from '../support/write-project.ts'

t.setTimeout(300_000)
const urlOf = (path: string): string => JSON.stringify(new URL(`../../src/${path}`, import.meta.url).href)

t.test('a module of 4 MB is scanned and edited within a heap of 48 MB', async t => {
  const rows = Array.from(
    { length: 75_000 },
    (_, zip) => `{"zip":"${zip}","town":"Town ${zip}","lat":48.1,"lon":1.5}`,
  )
  const folder = writeProject(t, {
    'towns.js': `import * as files from 'node:fs'
      const places = [${rows}]
      export default { copies: 2, handle: () => [import('./later.js'), files.open('towns.sql')] }`,
    'scan.js': `import { readFileSync } from 'node:fs'
      import { scanModule } from ${urlOf('plugin/scan-module.ts')}
      import { withoutSettings } from ${urlOf('readers/query/definition-lines.ts')}
      const source = readFileSync(new URL('towns.js', import.meta.url))
      const hasCopies = withoutSettings(String(source), { copies: 2 }).includes('copies')
      console.log(JSON.stringify({ ...scanModule({ file: 'towns.js', hash: '', source }), hasCopies }))`,
  })
  const command = withoutTapHooks(process.execPath, ['--max-old-space-size=48', join(folder, 'scan.js')])
  const { stdout } = await promisify(execFile)(...command)
  t.match(JSON.parse(stdout), {
    imports: [{ specifier: 'node:fs' }, { specifier: './later.js' }],
    sqlPaths: ['towns.sql'],
    canWrite: true,
    hasCopies: false,
  })
})
