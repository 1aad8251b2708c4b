// docs/first-years.md: the files of examples/fines work together on one node that has events of the first year, and the commands of the page do what
// is said there.
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { createNode } from '../../src/node/create-node.ts'
import { installPluginResolution } from '../../src/plugin/resolve-hook.ts'
import { directoryOf } from '../support/directory-of.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from '../support/memory-io.ts'
import { root, snippetsOf } from '../support/snippets.ts'
import { testTiming } from '../support/test-timing.ts'

const example = join(root, 'examples', 'fines')

/** As a shell takes it apart. */
const wordsOf = (line: string): readonly string[] =>
  [...line.matchAll(/(?:"[^"]*"|[^\s"])+/g)].map(([word]) => word.replaceAll('"', ''))

t.test('the page is true', { timeout: 60_000 }, async t => {
  const folder = directoryOf(t)
  cpSync(example, folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{}')
  mkdirSync(join(folder, 'data'))
  const lines: string[] = []
  const note = (_fields: object, text: string): void => void lines.push(text)
  const node = await createNode({
    topic: 'library',
    dataDirectory: null,
    control: join(folder, 'data', 'control.sock'),
    configDirectory: join(folder, 'config'),
    partitions: 2,
    timing: testTiming,
    log: { debug: note, info: note, warn: note, error: note },
  })
  t.teardown(() => node.close())
  const happened = async (id: string, sequence: number, type: string, time: string): Promise<void> => {
    const [result] = await node.append([
      {
        aggregate: { type: 'account', id },
        expectedSequence: sequence - 1,
        commandId: `${id}-${sequence}`,
        timeMs: Date.parse(time),
        metadata: '{}',
        events: [{ type, version: 1, data: '{"cents":100}' }],
      },
    ])
    if (result?.type !== 'appended') throw new Error(JSON.stringify(result))
  }
  const owes = async (id: string): Promise<number> =>
    ((await node.loadAggregate('account', id)).state as { readonly owes: number }).owes

  await t.test(
    'an event with its first name counts, for processes too; each has its own side of the date',
    async t => {
      await happened('old', 1, 'Fined', '2025-11-30')
      await happened('new', 1, 'Charged', '2025-12-01')
      await happened('desk', 1, 'FinedAndPaid', '2025-09-01')
      t.same((await node.loadAggregate('account', 'desk')).state, { owes: 0 }, 'one event charges and pays')
      t.equal(await owes('old'), 100)
      const timers = async (): Promise<string> =>
        (await node.status()).reactions
          .flatMap(({ name, timers }) => (timers > 0 ? `${name} ${timers}` : []))
          .join()
      await eventually(
        async () => (await timers()) === 'monthly-reminders 1,reminders 1',
        'each has its timer',
      )
      await happened('old', 2, 'Paid', '2025-12-02')
      await eventually(
        async () => (await timers()) === 'monthly-reminders 1',
        'the old one ends what it began',
      )
    },
  )

  await t.test('the commands, and the table of the bank a second time', async t => {
    const commands = snippetsOf('docs/first-years.md')
      .filter(({ language }) => language === 'sh')
      .flatMap(({ text }) => text.trimEnd().split('\n'))
    t.equal(commands.length, 3)
    for (const line of [...commands, commands.at(-1) ?? '']) {
      const [program, ...args] = wordsOf(line.replace(/^npx /, ''))
      t.equal(program, 'glyn-node')
      const { code, err } = await runCli(folder, args)
      t.equal(code, 0, `${line}: ${err}`)
    }
    t.equal(await owes('ann'), 0, 'a charge, its correction, and one payment')
    t.equal(await owes('bob'), -1200)
  })

  await t.test('receipts go out for what was missed, and for nothing before', async t => {
    await happened('early', 1, 'Paid', '2025-09-30')
    await happened('early', 2, 'Paid', '2025-10-01')
    const receipts = (): readonly string[] =>
      lines.flatMap(line => /To (\w+): thank you/.exec(line)?.[1] ?? []).sort()
    await eventually(() => receipts().length >= 4, 'all of them')
    t.same(receipts(), ['ann', 'bob', 'early', 'old'])
  })
  // A busy machine has some for a moment.
  let problems: readonly string[] = []
  const isWell = async (): Promise<boolean> => {
    problems = (await node.status()).problems
    return problems.length === 0
  }
  await eventually(isWell, () => `no problems: ${problems.join('; ')}`, 20_000)
})

t.test('the test of the rule passes', async t => {
  const folder = directoryOf(t)
  installPluginResolution()
  cpSync(example, folder, { recursive: true })
  const file = join(folder, 'test', 'account.test.ts')
  // What it registers is run here, so that its failure is one of this test.
  const run = 'const test = (_: string, run: () => void) => run()'
  writeFileSync(file, readFileSync(file, 'utf8').replace("import test from 'node:test'", run))
  await t.resolves(import(pathToFileURL(file).href))
})
