// A node stops with the npm script that runs it, unless the script has put it in the background.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { mayRunInBackground } from '../../../src/cli/exit/watch-parent.ts'
import { eventually } from '../../support/eventually.ts'
import { executable } from '../../support/executable.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'

t.setTimeout(300_000)
const start = `"${process.execPath}" "${executable}" start --topic npm --partitions 1 --listen /ip4/127.0.0.1/tcp/0`

/** Resolves when the node runs. */
async function npmStart(t, script: string) {
  const cwd = await createFolder(t)
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { start: script } }))
  writeFileSync(join(cwd, 'detach.sh'), `${start} & read line`)
  const env = { ...process.env, npm_config_update_notifier: 'false' }
  const npm = spawn('npm', ['start'], { cwd, env, detached: true, stdio: ['pipe', 'ignore', 'ignore'] })
  t.teardown(() => {
    try {
      process.kill(-npm.pid, 'SIGKILL')
    } catch (error) {
      if (error.code !== 'ESRCH') throw error
    }
  })
  const hasSocket = () => existsSync(join(cwd, 'data/control.sock'))
  const answers = async () => hasSocket() && (await runCli(cwd, ['status'])).code === 0
  await eventually(answers, `the node of ${script} runs`)
  return { npm, answers, hasSocket }
}

t.test('SIGTERM to npm stops a node in the foreground, and nodes in the background outlive npm', async t => {
  const detached = [await npmStart(t, `${start} & read line`), await npmStart(t, 'sh detach.sh')]
  for (const { npm } of detached) {
    npm.stdin.end('\n')
    await once(npm, 'exit')
  }
  // The second command keeps any shell between npm and the node.
  const { npm, hasSocket } = await npmStart(t, `${start} 2>&1 && true`)
  npm.kill('SIGTERM')
  await eventually(() => !hasSocket(), 'the node has stopped in an orderly way')
  for (const { answers } of detached) t.ok(await answers())
})

t.test('only an & after the command puts it in the background', async t => {
  for (const script of ['glyn-node start', 'tsc && glyn-node start >log 2>&1', 'vite & glyn-node dev'])
    t.notOk(mayRunInBackground(script), script)
  for (const script of ['glyn-node start&', 'nohup glyn-node start >log 2>&1 & sleep 5', '$GLYN start &'])
    t.ok(mayRunInBackground(script), script)
})
