// A log in a database refuses `replicas`, but not the default that `init` writes into glyn.yaml.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createFolder, runCli } from '../../support/memory-io.ts'

t.test('only a chosen number of replicas is refused', async t => {
  const cwd = await createFolder(t)
  mkdirSync(join(cwd, 'config'))
  const store = `postgres://${encodeURIComponent(cwd)}/bank`
  // `--replace-after` is refused next, so no case needs a database.
  const start = ['start', '--store', store, '--replace-after', '1h']
  for (const [yaml, flags, refused] of [
    ['', [], '--replace-after'],
    ['replicas: 3', [], '--replace-after'],
    ['replicas: 5', [], '--replicas'],
    ['replicas: 3', ['--replicas', '3'], '--replicas'],
  ]) {
    writeFileSync(join(cwd, 'config/glyn.yaml'), `topic: bank\n${yaml}\n`)
    t.match(await runCli(cwd, [...start, ...flags]), { code: 2, err: `(${refused}) cannot be used` })
  }
})
