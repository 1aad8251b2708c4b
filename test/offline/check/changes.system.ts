// Together, the compiler and `check` stop every wrong change to an application, and pass every right one.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { sharedInstallation } from '../../manual/support/installation.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { copyPublishedTypes } from '../../support/published-types.ts'
import { checkout } from '../../support/test-files.ts'
import { changes, rental } from './rental.ts'
import { createConfigs, edited, type Files, runShop, textsOf } from './shop.ts'

t.setTimeout(360_000)

const taught = '--strict --fail-on-risk'
const variants = Object.entries(changes).map(([name, { both = [], right = [], wrong = [], ...rest }]) => ({
  name,
  right: edited(rental, ...both, ...right),
  wrong: edited(rental, ...both, ...wrong),
  ...rest,
}))
const folder = directoryOf(t)
const paths = copyPublishedTypes(await sharedInstallation(), join(folder, 'published'))

/** Compiles all releases in one run, and returns the errors of each. */
function compile(releases: readonly Files[]): ReadonlyMap<Files, string> {
  const names = releases.map(createConfigs(folder)).map(directory => basename(directory))
  const compilerOptions = { paths, rootDir: checkout, declaration: false, noUnusedLocals: false }
  const project = { extends: join(checkout, 'tsconfig.json'), compilerOptions, include: names, exclude: [] }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(project))
  const compiler = join(checkout, 'node_modules/typescript/bin/tsc')
  const { stdout, stderr } = spawnSync(process.execPath, [compiler], { cwd: folder, encoding: 'utf8' })
  const errors = stdout.split(/^(?=\S)/m).filter(error => error !== '')
  t.strictSame([stderr, errors.filter(error => !error.startsWith('release-'))], ['', []], 'the compiler runs')
  return new Map(
    releases.map((files, index) => [
      files,
      errors.filter(one => one.startsWith(`${names[index]}/`)).join(''),
    ]),
  )
}

async function runRental(t, tuning = {}) {
  const running = await runShop(t, rental, { orders: 0, tuning })
  const { node, world } = running
  const book = (id, cents, endsAt) => node.execute('booking', id, { type: 'Book', data: { cents, endsAt } })
  await book('winter', 1000, '2030-01-10T18:00')
  await book('summer', 2500, '2030-07-10T18:00')
  await book('back', 700, '2030-03-10T18:00')
  for (const sku of ['bit-6', 'bit-8'])
    await node.execute('booking', 'winter', { type: 'AddExtra', data: { sku } })
  await node.execute('booking', 'back', { type: 'Return', data: { lateDays: 2, damage: 'a dent' } })
  await world.advance(2000)
  return running
}

const errorsOf = compile([rental, ...variants.flatMap(({ right, wrong }) => [right, wrong])])

t.test(
  'every right change passes with the advised flags, and no wrong one does',
  { timeout: 300_000 },
  async t => {
    const { check } = await runRental(t)
    t.same(
      [errorsOf.get(rental), (await check(rental, taught)).code],
      ['', 0],
      'the application itself passes',
    )
    for (const { name, right, wrong, accept = [], stop } of variants) {
      t.equal(errorsOf.get(right), '', `${name}: the right one compiles`)
      t.notMatch(Object.values(right).join('\n'), /\bas\b|\bany\b|@ts-|\w![^=]/, 'without a cast')
      if (accept.length > 0) {
        const failures = (await check(right, taught)).findings.filter(({ state }) => state === 'failed')
        t.strictSame([...new Set(failures.map(one => one.accept))], accept, 'the check advises its flags')
      }
      const flags = [taught, ...accept.map(value => `--accept ${value}`)].join(' ')
      const passed = await check(right, flags)
      t.strictSame([passed.code, textsOf(passed, 'failed')], [0, []], 'it passes')
      const reason = errorsOf.get(wrong) || textsOf(await check(wrong, flags), 'failed').join('\n')
      t.match(reason, stop, `${name}: the wrong one is stopped`)
    }
  },
)

const variant = (name: string) => variants.find(one => one.name === name)

t.test('a broad --accept still covers renames and losses', { timeout: 120_000 }, async t => {
  const { check } = await runRental(t)
  const { right, wrong } = variant('rename a field of the state')
  for (const files of [right, wrong])
    for (const broad of ['state', 'state:booking'])
      t.equal((await check(files, `${taught} --accept ${broad}`)).code, 0)
})

t.test('the check shows how far timers move', { timeout: 120_000 }, async t => {
  const { check } = await runRental(t)
  const report = await check(variant('correct the time zone of a timer').right, taught)
  t.match(
    textsOf(report, 'warning').join('\n'),
    'the migration moves 2 waiting timers: 2 h earlier to 60 min earlier',
  )
  const renamed = await check(variant('rename a timer').right, taught)
  t.notMatch(JSON.stringify(renamed), /moves/)
})

t.test('the check counts added timers', { timeout: 120_000 }, async t => {
  const { check } = await runRental(t)
  const report = await check(variant('add a timer').right, taught)
  t.match(textsOf(report, 'warning').join('\n'), 'the migration adds 2 timers')
})
