// A verdict outlasts a restart, and applies only to the code that earned it.
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { hashBytes } from '../../../src/plugin/plugin-parts.ts'
import { openCodeVerdicts } from '../../../src/plugin/sharing/code-verdicts.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

const open = (dataDirectory: string, log = silentLog) =>
  openCodeVerdicts({ dataDirectory, timers: createManualClock(), log })
const codeIn = (folder: string) =>
  ({ name: 'glyn-query', plugin: { file: join(folder, 'a.ts'), contentHash: '' } }) as const

t.test('a verdict follows the contents of a file and its imports, wherever they are', async t => {
  const root = t.testdir({ one: { 'a.ts': 'a', '_helper.ts': 'helper' } })
  const [one, two] = [join(root, 'one'), join(root, 'two')]
  const parts = ['a.ts', '_helper.ts'].map(name => {
    const source = readFileSync(join(one, name))
    return { file: join(one, name), source, hash: hashBytes(source), isLinked: false }
  })
  const kept = { parts, requested: new Map() }
  const before = open(root)
  before.set(codeIn(one), kept, { type: 'proven' })
  before.close()

  const verdicts = open(root)
  cpSync(one, two, { recursive: true })
  t.same(verdicts.find(codeIn(two)), { type: 'proven' })
  t.equal(verdicts.find({ ...codeIn(two), name: 'glyn-handler' }), null)
  writeFileSync(join(two, '_helper.ts'), 'changed')
  t.equal(verdicts.find(codeIn(two)), null)
  rmSync(join(two, '_helper.ts'))
  t.equal(verdicts.find(codeIn(two)), null)
  t.same(
    verdicts.find({ ...codeIn(two), kept }),
    { type: 'proven' },
    'a kept copy does not depend on the disk',
  )
})

for (const text of ['{"glyn-query/a.ts":', '{"glyn-query/a.ts":{}}', 'null'])
  t.test(`a damaged file makes all code new: ${text}`, async t => {
    const root = t.testdir({ 'threads.json': text, 'a.ts': '' })
    const warnings: string[] = []
    const verdicts = open(root, { ...silentLog, warn: (_, message) => void warnings.push(message) })
    t.equal(verdicts.find(codeIn(root)), null)
    t.match(warnings, [/threads\.json cannot be read, so all files start alone/])
  })
