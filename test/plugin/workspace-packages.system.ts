// A query that imports a package of the same repository runs again from the kept copy of its code.
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect } from '../../src/index.ts'
import { ask, createWorkplace, eventually } from '../e2e/real-node.ts'
import { writeProject } from '../support/write-project.ts'

t.setTimeout(300_000)

/** The mark tells its threads apart. */
const query = (name: string, head: string) => `${head}
const mark = Math.random()
export default { name: '${name}', init: db => db.exec('create table if not exists fees (cents)'), handle() {},
  answer: { fee: () => ({ cents: cents(2), mark }), crash: () => void setTimeout(() => { throw new Error('a bug') }, 100) } }`

t.test(
  'a query with a CommonJS package or a lazy dual package can be verified, and survives a crash',
  async t => {
    const folder = writeProject(t, {
      'packages/compiled/package.json': JSON.stringify({ main: 'dist/index.js' }),
      'packages/compiled/dist/index.js': `exports.cents = require('./cents').cents`,
      'packages/compiled/dist/cents.js': 'exports.cents = euros => euros * 100',
      'packages/dual/package.json': JSON.stringify({
        exports: { import: './index.mjs', require: './index.cjs' },
      }),
      'packages/dual/index.mjs': 'export const cents = euros => euros * 100',
      'packages/dual/index.cjs': 'exports.cents = euros => euros * 100',
      'config/queries/compiled.js': query('compiled', `import { cents } from 'compiled'`),
      'config/queries/dual.js': query('dual', `const { cents } = await import('dual')`),
    })
    const names = ['compiled', 'dual']
    mkdirSync(join(folder, 'node_modules'))
    for (const name of names) symlinkSync(`../packages/${name}`, join(folder, 'node_modules', name))
    const place = createWorkplace()
    t.teardown(() => place.close())
    const node = await place.start('one', ['--config', join(folder, 'config'), '--partitions', '1'])
    const client = await connect(node.dataDir)
    t.teardown(() => client.close())

    for (const name of names)
      await t.test(name, async t => {
        const fee = () => client.query(name, 'fee', {}, { after: 'now', timeoutMs: 60_000 })
        const first = await fee()
        t.match(await ask(['queries', 'verify', name, '--data-dir', node.dataDir]), { result: 'equal' })
        await client.query(name, 'crash')
        const hasRestarted = () =>
          fee().then(
            ({ mark }) => mark !== first.mark,
            () => false,
          )
        await eventually(hasRestarted, 'another thread answers')
        t.match(await fee(), { cents: 200 })
      })
  },
)
