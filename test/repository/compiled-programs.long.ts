// The programs of the documents compile, nearly as strictly as our own source, `glyn-node` being the published types: all of them in one run
// of the compiler, which has most of its work with what they import.
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { sharedInstallation } from '../manual/support/installation.ts'
import { directoryOf } from '../support/directory-of.ts'
import { copyPublishedTypes } from '../support/published-types.ts'
import { root, snippetsOf } from '../support/snippets.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'

t.setTimeout(600_000)
const installation = await sharedInstallation()

const tutorial = 'docs/start/tutorial.md'
/** These pages add their files to the project of the tutorial's first page. */
const sequels = ['groups', 'queries', 'workflows', 'users', 'erasure'].map(
  topic => `docs/start/tutorial-${topic}.md`,
)

/** The documents whose programs are files, each with its name. */
const documents = [
  'README.md',
  'docs/connect/consumers.md',
  'docs/connect/frameworks.md#express-and-fastify',
  'docs/build/handlers.md#write-a-handler',
  'docs/build/event-versions.md',
  'docs/build/unique-values.md',
  'docs/build/groups.md',
  'docs/build/global-order.md',
  'docs/build/process-migrations.md',
  'docs/build/simulator.md',
  'docs/connect/library.md',
  'docs/build/process-managers.md',
  'docs/build/queries.md',
  'docs/build/retention.md',
  'docs/operate/stores.md',
  tutorial,
  'docs/connect/users.md#separate-tenants',
  'docs/start/designing-an-application.md',
  'docs/build/types.md',
]

/** The folder as a reader has it at each moment: a file that the document changes begins another one. */
function foldersOf(document: string): readonly ReadonlyMap<string, string>[] {
  const folders: Map<string, string>[] = [new Map()]
  const pages = document === tutorial ? [tutorial, ...sequels] : [document]
  for (const { language, file, text } of pages.flatMap(page => snippetsOf(page))) {
    if (language !== 'ts' || file === null) continue
    if (folders.at(-1)?.has(file) === true) folders.push(new Map(folders.at(-1)))
    folders.at(-1)?.set(file, text)
  }
  return folders
}

async function compile(folder: string): Promise<string> {
  const up = relative(folder, root)
  const paths = copyPublishedTypes(installation, join(folder, 'published'))
  const configuration = {
    extends: `${up}/tsconfig.json`,
    // `process.env.DATABASE_URL`, as users write it.
    compilerOptions: { rootDir: up, paths, noPropertyAccessFromIndexSignature: false },
    include: ['./**/*.ts'],
    exclude: ['published'],
  }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(configuration))
  const tsc = join(root, 'node_modules', '.bin', 'tsc')
  const ran = await promisify(execFile)(...withoutTapHooks(tsc, ['-p', folder])).catch(
    (error: { readonly stdout: string }) => error,
  )
  return ran.stdout
}

t.test('the programs of the documents compile', async t => {
  const top = directoryOf(t)
  for (const document of documents) {
    const folders = foldersOf(document)
    t.ok((folders[0]?.size ?? 0) > 0, `${document} has programs`)
    for (const [edition, files] of folders.entries()) {
      const folder = join(top, `${basename(document).replace(/\.md.*/, '')}-${edition + 1}`)
      cpSync(join(root, 'config'), join(folder, 'config'), { recursive: true })
      for (const [file, text] of files) {
        mkdirSync(dirname(join(folder, file)), { recursive: true })
        writeFileSync(join(folder, file), text)
      }
      // That file is written in a numbered step, where it is indented.
      if (document === 'docs/operate/stores.md')
        writeFileSync(
          join(folder, 'store.ts'),
          snippetsOf(document).find(({ text }) => /^ +\/\/ store\.ts/.test(text)).text,
        )
      // It stands among the files of the tutorial.
      if (document === tutorial)
        cpSync(join(root, 'examples', 'tutorial', 'server.ts'), join(folder, 'server.ts'))
    }
  }
  t.equal(await compile(top), '')
})
