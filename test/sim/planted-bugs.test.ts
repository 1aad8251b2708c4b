// The list of planted bugs keeps up with the source: every one of them can still be planted.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { changed } from './plant.ts'
import { plantedBugs } from './planted-bugs.ts'

const read = (file: string): string =>
  readFileSync(fileURLToPath(new URL(`../../${file}`, import.meta.url)), 'utf8')

t.test('every planted bug changes a place that is there, once', async t => {
  t.ok(plantedBugs.length >= 10)
  t.equal(new Set(plantedBugs.map(({ name }) => name)).size, plantedBugs.length, 'each has its own name')
  for (const { name, changes } of plantedBugs) {
    for (const change of changes) t.not(changed(read(change.file), change), read(change.file), name)
  }
})

// A node may catch a ReferenceError and stall. The simulator would then report a violation that has nothing to do with the planted bug.
t.test('no planted bug uses a name that is not declared', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-planted-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  for (const { name, changes } of plantedBugs)
    for (const [file, ofFile] of Map.groupBy(changes, change => change.file))
      writeFileSync(join(folder, `${name}.${file.replaceAll('/', '.')}`), ofFile.reduce(changed, read(file)))
  const biome = fileURLToPath(import.meta.resolve('@biomejs/biome/bin/biome'))
  const lint = [biome, 'lint', '--only=correctness/noUndeclaredVariables', '--colors=off', '.']
  const { status, stdout, stderr } = spawnSync(process.execPath, lint, {
    cwd: folder,
    encoding: 'utf8',
    timeout: 60_000,
  })
  t.equal(status, 0, 'the linter finds no undeclared name', { output: stdout + stderr })
})

t.test('a change whose place is gone is refused', async t => {
  const change = { file: 'src/x.ts', find: 'a + b', replace: 'a' }
  t.throws(() => changed('return b + a', change), /src\/x\.ts has 0 places/)
  t.throws(() => changed('a + b, a + b', change), /has 2 places/)
})
