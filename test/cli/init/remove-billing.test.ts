// `npm run remove-billing` in the project of `init --web`. test/manual/starter.edge.ts compiles and runs the result.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import t from 'tap'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { withoutTapHooks } from '../../support/without-tap-hooks.ts'

t.test('removing the billing demo keeps the webhook verifier, and leaves nothing unused', async t => {
  const cwd = await createFolder(t)
  await runCli(cwd, ['init', '--web'])
  execFileSync(...withoutTapHooks(process.execPath, ['remove-billing.ts']), { cwd, timeout: 60_000 })

  const entries = readdirSync(cwd, { recursive: true, withFileTypes: true })
  const pathOf = ({ parentPath, name }) => relative(cwd, join(parentPath, name))
  const files = entries.filter(entry => entry.isFile()).map(pathOf)
  const read = (file: string) => readFileSync(join(cwd, file), 'utf8')
  const importsOf = (file: string) =>
    [...read(file).matchAll(/from '(\.[^']+)'/g)].map(([, path]) => join(dirname(file), path))
  const sources = files.filter(file => /\.tsx?$/.test(file))
  const imported = sources.flatMap(importsOf)

  t.match(read('config/_webhook-signature.ts'), 'export function verify')
  for (const file of ['development.env', 'README.md']) t.match(read(file), 'WEBHOOK_SECRET', file)
  t.notMatch(read('start.ts'), 'WEBHOOK_SECRET', 'a project without a webhook starts without its secret')

  const isHelper = (file: string) => basename(file).startsWith('_') || /^web\/(?!main)/.test(file)
  const page = sources.filter(file => file.endsWith('.tsx')).map(read)
  const classes = page.join().match(/(?<=className=).*/g)
  const selectors = read('web/style.css').match(/^\S.*[{,]$/gm)
  t.strictSame(
    {
      mentions: files.filter(
        file => file !== 'AGENTS.md' && /billing|invoice|subscription|payment|\bplans?\b/i.test(read(file)),
      ),
      missingImports: imported.filter(file => !files.includes(file)),
      unusedFiles: sources.filter(file => isHelper(file) && !imported.includes(file)),
      emptyFolders: entries.map(pathOf).filter(path => !files.some(file => file.startsWith(path))),
      // A ticket's status is its class.
      unusedClasses: selectors
        .flatMap(selector => selector.match(/(?<=\.)[a-z]+/g) ?? [])
        .filter(name => name !== 'closed' && !new RegExp(`\\b${name}\\b`).test(classes.join())),
      unusedElements: selectors
        .flatMap(selector => selector.match(/^[a-z]\w*/) ?? [])
        .filter(name => name !== 'body' && !new RegExp(`<${name}\\b`).test(page.join())),
    },
    {
      mentions: [],
      missingImports: [],
      unusedFiles: [],
      emptyFolders: [],
      unusedClasses: [],
      unusedElements: [],
    },
  )
})
