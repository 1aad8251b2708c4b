// Which files a version of user code consists of.
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { loadAggregates } from '../../src/plugin/load-aggregates.ts'
import { hashParts } from '../../src/plugin/plugin-parts.ts'

const aggregate = (code: string, type = 'card') => `import { createRequire } from 'node:module'
const require = createRequire(import.meta.url)
${code}
export default { type: '${type}', emptyState: {}, handle: () => [], apply: () => globalThis.recordedPoints }`

const project = {
  'package.json': JSON.stringify({
    type: 'module',
    imports: { '#rules': './_rules.cjs', '#lazy': './_lazy.js' },
  }),
  '_rules.cjs': `module.exports = require('./_' + 'deep.cjs')`,
  '_deep.cjs': '',
  '_typed.mts': `import './_plain.js'`,
  '_plain.js': '',
  '_lazy.js': `import './_plain.js'`,
  '_types.ts': '',
  '_save.cjs': `require('./a.json'); module.exports = require('node:fs').writeFileSync`,
  '_export.js': `import { writeFile } from 'node:fs'; writeFile('b.sql')`,
  'a.sql': '',
  'b.sql': '',
  'a.json': '{}',
  node_modules: { 'c.js': '', 'c.sql': '' },
}
const sql = `const path = new URL('./a.sql', import.meta.url)`

const cases: readonly (readonly [code: string, parts: string])[] = [
  [`import './_rules.cjs'`, '_deep.cjs _rules.cjs'],
  [`import '#rules'`, '_deep.cjs _rules.cjs'],
  [`require('./_' + 'rules.cjs')`, '_deep.cjs _rules.cjs'],
  [`await import('./_' + 'typed.mts')`, '_plain.js _typed.mts'],
  [`require('./a.json')`, 'a.json'],
  [`const later = () => import('./_lazy.js').then(String)`, '_lazy.js _plain.js'],
  [`const later = async () => await import(\`#lazy\`)`, '_lazy.js _plain.js'],
  [`const later = () => require('./_deep.cjs')`, '_deep.cjs'],
  [
    `import type { A } from './_types.ts'\nlet a: import('./_types.ts').A, b: typeof import('./_types.ts')`,
    '',
  ],
  [`import.meta.resolve('./_plain.js'); new URL('./a.json', import.meta.url)`, ''],
  [`const a = 1 // require('./_deep.cjs'), 'a.sql'\nconst b = "import('./_lazy.js')"`, ''],
  [`const later = () => [require('c'), require('./missing'), 'missing.sql', 'node_modules/c.sql']`, ''],
  [sql, 'a.sql'],
  [`const path = \`\${import.meta.dirname}/a.sql\``, 'a.sql'],
  [`function euros(cents?: number) {\n return \`\${cents! / 100} EUR\`\n}\n${sql}`, 'a.sql'],
  // These words write no file.
  [
    `import fs from 'node:fs'\n${sql}\nconst answer = { open(db) {}, writeFile: () => answer.open() }`,
    'a.sql',
  ],
  [
    `import { readFileSync } from 'fs'\n${sql}\nconst { open } = { text: 'appendFile' } // writeFile`,
    'a.sql',
  ],
  // These may write it.
  [`import { appendFileSync as log } from 'node:fs'\n${sql}`, ''],
  [`import { open } from 'node:fs/promises'\n${sql}`, ''],
  [`import * as files from 'fs'\n${sql}\nconst log = () => files.open(path)`, ''],
  [`import fs from 'fs'\n${sql}\nconst log = () => fs.promises.open(path)`, ''],
  [`import fs from 'fs'\n${sql}\nconst { open } = fs`, ''],
  [`const { createWriteStream } = await import('fs')\n${sql}`, ''],
  [`const log = () => require('fs').open('a.sql')`, ''],
  [`import save from './_save.cjs'\n${sql}`, '_save.cjs'],
  [`const later = () => import('./_export.js')\n${sql}\nconst dump = 'b.sql'`, '_export.js a.sql'],
]

const namesOf = ({ parts }) => parts.slice(1).map(({ file }) => basename(file))

t.test('the record has the files that the code loads or names, except packages and output', async t => {
  const root = t.testdir(
    Object.fromEntries(
      cases.map(([code], index) => [index, { ...structuredClone(project), 'card.ts': aggregate(code) }]),
    ),
  )
  for (const [index, [code, expected]] of cases.entries()) {
    const { loaded, failed } = await loadAggregates(join(root, String(index)))
    t.strictSame([failed, loaded.flatMap(namesOf).sort().join(' ')], [[], expected], code)
  }
})

t.test('a helper counts although the application or another file has loaded it first', async t => {
  const code = `import './_plain.js'\nrequire('./_deep.cjs')`
  const folder = t.testdir({ ...project, 'a.ts': aggregate(code, 'a'), 'b.ts': aggregate(code, 'b') })
  await import(pathToFileURL(join(folder, '_plain.js')).href)
  const { loaded } = await loadAggregates(folder)
  t.strictSame(
    loaded.map(one => namesOf(one).sort().join(' ')),
    ['_deep.cjs _plain.js', '_deep.cjs _plain.js'],
  )
})

t.test(
  'the record of a file does not depend on whether another file has imported its package first',
  async t => {
    const folder = t.testdir({
      'package.json': JSON.stringify({ type: 'module', imports: { '#lazy': './_lazy.js' } }),
      '_lazy.js': project['_lazy.js'],
      '_plain.js': '',
      'a.ts': aggregate(`import '#lazy'`, 'a'),
      'b.ts': aggregate(`import '#lazy'`, 'b'),
    })
    const { loaded } = await loadAggregates(folder)
    t.strictSame(
      loaded.map(({ parts }) => parts.filter(({ isLinked }) => isLinked).map(({ file }) => basename(file))),
      [
        ['_lazy.js', '_plain.js'],
        ['_lazy.js', '_plain.js'],
      ],
    )
  },
)

for (const code of [`import './_rules.cjs'`, `import '#rules'`, `require('./_rules.cjs')`])
  t.test(`the record has the CommonJS code that runs, which only a reload replaces: ${code}`, async t => {
    const folder = t.testdir({ ...project, 'card.ts': aggregate(code) })
    t.teardown(() => delete globalThis.recordedPoints)
    async function load(points: number, generation?: string) {
      writeFileSync(join(folder, '_deep.cjs'), `globalThis.recordedPoints = ${points}`)
      const [{ definition, parts }] = (await loadAggregates(folder, { generation })).loaded
      return { points: definition.apply(), hash: hashParts(parts) }
    }
    const first = await load(1)
    t.strictSame(await load(2), first, 'the modules are cached')
    const reloaded = await load(2, randomUUID())
    t.equal(reloaded.points, 2)
    t.not(reloaded.hash, first.hash)
    t.strictSame(await load(1, randomUUID()), first)
  })
