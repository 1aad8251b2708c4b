// Printed command lines run when they are pasted, however the CLI was called.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { run } from '../../../src/cli/main.ts'
import { counter } from '../../support/counter.ts'
import { createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { needsPosix } from '../../support/platforms.ts'
import { createServedWorld } from '../../support/served-world.ts'

t.test('init spells its advice for the folder that it has created', needsPosix('POSIX shell'), async t => {
  const root = await createFolder(t)
  const installed = join(root, 'project/node_modules/.bin/glyn-node')
  const global = join(root, 'usr/bin/glyn-node')
  const ofCheckout = join(root, 'my checkout/bin/glyn-node.js')
  for (const file of [installed, global, ofCheckout]) {
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, '')
  }
  const underNpx = { npm_command: 'exec', PATH: dirname(installed) }
  const cases = [
    ['project', installed, {}, 'a', 'cd a && npx glyn-node dev'],
    ['project', installed, underNpx, '.', 'npx glyn-node dev'],
    ['project', installed, underNpx, '../b', `cd ../b && ${installed} dev`],
    ['project', global, { PATH: dirname(global) }, "ann's $c", `cd 'ann'\\''s $c' && glyn-node dev`],
    ['my checkout', ofCheckout, {}, 'd', 'cd d && npx glyn-node dev'],
    ['usr', ofCheckout, {}, 'e', `cd e && '${ofCheckout}' dev`],
  ] as const
  for (const [folder, executable, env, dir, advice] of cases) {
    const io = createMemoryIo(join(root, folder), { env })
    // A new project installs the package itself, so only the advice for an existing one varies.
    mkdirSync(join(root, folder, dir), { recursive: true })
    writeFileSync(join(root, folder, dir, 'package.json'), '{}')
    await run(['init', dir], { ...io, executable })
    t.match(
      io.out(),
      `Next:\n  ${advice}\nand in another terminal:\n  ${advice.replace(/dev$/, 'send-command')}`,
    )
  }
})

t.test('advice gets npx in any command, while data and JSON stay as they are', async t => {
  const { start, cli, cwd } = await createServedWorld(t)
  const node = await start('data', { aggregates: [counter], partitions: 1 })
  const env = { npm_command: 'exec' }
  t.match((await cli('consumers', { env })).out, 'npx glyn-node consumers create')
  await node.execute('counter', 'see glyn-node status', { type: 'Add', data: { by: 1 } })
  t.match((await cli('events', { env })).out, '/see glyn-node status 1 ')
  for (const report of ['explain', 'stats']) {
    const { out } = await runCli(cwd, [report, 'counter', 'see glyn-node status'], { env })
    t.match(out, 'see glyn-node status', report)
    t.notMatch(out, 'see npx', report)
  }
  t.match((await cli('status --data-dir nowhere --json', { env })).err, '`glyn-node start`')
})
