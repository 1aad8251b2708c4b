import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createFolder, runCli } from '../../support/memory-io.ts'

const file = join('.vscode', 'launch.json')

for (const [flags, command] of [
  [[], 'npx glyn-node dev'],
  [['--web'], 'npm run dev'],
])
  t.test(`init writes a launch configuration that runs ${command}`, async t => {
    const cwd = await createFolder(t)
    t.match((await runCli(cwd, ['init', ...flags])).out, file)
    const [launch] = JSON.parse(readFileSync(join(cwd, file), 'utf8')).configurations
    t.match(launch, { type: 'node-terminal', request: 'launch', command })
  })

t.test('init keeps an existing launch configuration', async t => {
  const cwd = await createFolder(t)
  mkdirSync(join(cwd, '.vscode'))
  writeFileSync(join(cwd, file), '{}')
  t.notMatch((await runCli(cwd, ['init'])).out, file)
  t.equal(readFileSync(join(cwd, file), 'utf8'), '{}')
})
