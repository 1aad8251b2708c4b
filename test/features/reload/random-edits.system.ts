// Random sequences of what editors, git and build steps do to a project. After each, the code that runs is the code on disk.
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { createNode } from '../../../src/node/create-node.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { counter } from '../../support/counter.ts'
import { eventually } from '../../support/eventually.ts'
import { createFolder } from '../../support/memory-io.ts'
import { seed } from '../../support/seed.ts'

t.setTimeout(600_000)
const rounds = 20 * Number(process.env['RUNS'] ?? 1)

/** Each definition reveals `word`, which consists of its own version and that of a module that it imports. */
const definitions = {
  aggregates: `{ type: 'teller', emptyState: 0, apply: state => state, handle: () => ({ type: 'Told', data: { word } }) }`,
  queries: `{ name: 'teller', init() {}, handle() {}, answer: { word: () => word } }`,
  handlers: `{ name: 'teller', filter: { aggregateTypes: ['counter'] }, handle: () => console.log('word', word) }`,
  processes: `{ name: 'teller', filter: { aggregateTypes: ['counter'] }, emptyState: null, react: () => [],
    correlate() { globalThis.wordOfProcess = word; return null } }`,
}
const kinds = Object.keys(definitions)

function createProject(root: string, dice) {
  const at = (...names: string[]) => join(root, 'current', ...names)
  const files = Object.fromEntries(kinds.map(kind => [kind, { name: 'first.js', own: 0, imported: 0 }]))
  const fileOf = (kind: string) => at('config', kind, files[kind].name)
  let count = 0
  const next = () => ++count
  const remove = (path: string) => fs.rmSync(path, { recursive: true, force: true })

  function write(path: string, text: string) {
    fs.mkdirSync(dirname(path), { recursive: true })
    const first = dice.pick([path, `${path}~`])
    fs.writeFileSync(first, text)
    fs.renameSync(first, path)
  }
  function save(kind: string) {
    files[kind].own = next()
    const head = `import version from '../../lib/words/${kind}.js'\nconst word = '${count}/' + version`
    write(fileOf(kind), `${head}\nexport default ${definitions[kind]}`)
  }
  function saveImport(kind: string) {
    files[kind].imported = next()
    write(at('lib/words', `${kind}.js`), `export default ${count}`)
  }
  /** `swap` gets a folder on the way to the files, and a copy beside it. */
  const replacing = swap => (kind: string) => {
    const folder = dice.pick([at(), at('config'), at('config', kind), at('lib'), at('lib/words')])
    const copy = `${folder}-${next()}`
    copyFolder(folder, copy)
    swap(folder, copy)
  }
  function copyFolder(from: string, to: string) {
    fs.mkdirSync(to)
    for (const name of fs.readdirSync(from).filter(one => !/-\d+$/.test(one)))
      (name.endsWith('.js') ? fs.copyFileSync : copyFolder)(join(from, name), join(to, name))
  }
  const edits = {
    save,
    saveImport,
    rename(kind: string) {
      const [from, name] = [fileOf(kind), `named${next()}.js`]
      files[kind].name = name
      if (fs.existsSync(from)) fs.renameSync(from, fileOf(kind))
    },
    delete(kind: string) {
      remove(fileOf(kind))
    },
    recreate: replacing((folder, copy) => {
      remove(folder)
      copyFolder(copy, folder)
    }),
    swapFolder: replacing((folder, copy) => {
      fs.renameSync(folder, `${folder}-${next()}`)
      fs.renameSync(copy, folder)
    }),
    swapLink: replacing((folder, copy) => {
      if (dice.chance(0.5)) remove(fs.realpathSync(folder))
      remove(folder)
      fs.symlinkSync(copy, folder)
    }),
  }
  fs.mkdirSync(join(root, 'current-0'))
  fs.symlinkSync('current-0', at())
  for (const kind of kinds) for (const edit of [save, saveImport]) edit(kind)
  const wordOf = (kind: string) =>
    fs.existsSync(fileOf(kind)) ? `${files[kind].own}/${files[kind].imported}` : null
  return { configDirectory: at('config'), edits, words: () => kinds.map(wordOf) }
}

t.test(`the loaded code is what is on disk (SEED=${seed})`, async t => {
  const dice = createDice(seed)
  const { configDirectory, edits, words } = createProject(await createFolder(t), dice)
  const lines: string[] = []
  let wordOfHandler = ''
  const say = (_, text: string) => {
    if (text.startsWith('word ')) wordOfHandler = text.slice(5)
    else lines.push(text)
  }
  const log = { debug() {}, info: say, warn: say, error: say }
  const options = { topic: 'edits', dataDirectory: null, partitions: 1, aggregates: [counter], log }
  const node = await createNode({ ...options, configDirectory, reload: true })
  t.teardown(() => node.close())
  const nullIfUnknown = ({ code }) => (code.startsWith('UNKNOWN_') ? null : code)

  let running = []
  async function runsWhatIsOnDisk() {
    await node.execute('counter', 'c', { type: 'Add', data: { by: 1 } })
    const { reactions, queries } = await node.status()
    const has = (kind: string) => reactions.some(one => one.kind === kind)
    running = [
      await node
        .execute('teller', 't', { type: 'Tell', data: {} })
        .then(({ events }) => events[0].data.word, nullIfUnknown),
      await node.query('teller', 'word', {}).catch(nullIfUnknown),
      has('handler') ? wordOfHandler : null,
      has('process') ? globalThis.wordOfProcess : null,
    ]
    if (!isDeepStrictEqual(running, words())) return false
    return [...reactions, ...queries].every(({ file }) => fs.existsSync(file))
  }

  for (let round = 0; round <= rounds; round += 1) {
    const steps = Array.from({ length: round === 0 ? 0 : dice.integer(1, 4) }, () =>
      dice.pick(Object.keys(edits)),
    )
    for (const step of round === 0 ? [] : [...steps, dice.pick(['save', 'saveImport'])]) {
      const kind = dice.pick(kinds)
      lines.push(`> ${step} ${kind}`)
      edits[step](kind)
    }
    await eventually(
      runsWhatIsOnDisk,
      () => `${words()} runs, not ${running}:\n${lines.slice(-25).join('\n')}`,
    )
    t.strictSame(running, words(), `round ${round}: ${steps.join(', ')}`)
  }
  t.equal(
    (await node.status()).reactions.length,
    words().slice(2).filter(Boolean).length,
    'no renamed file has left a second reaction',
  )
})
