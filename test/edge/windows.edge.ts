// What Windows answers to a node, as far as test/support/as-on-windows.ts can imitate it.
import { existsSync, lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createWorkplace, run } from '../e2e/real-node.ts'
import { eventually } from '../support/eventually.ts'

t.setTimeout(300_000)
const place = createWorkplace()
t.teardown(place.close)
const { folder } = place
const standIn = new URL('../support/as-on-windows.ts', import.meta.url)
// Elsewhere a named pipe is a socket with an odd name in the folder of its process.
const through = ['env', '-C', folder, `TMPDIR=${folder}`, `NODE_OPTIONS=--import=${standIn}`]

t.test('a node on Windows is used, killed, started again, checked, exported, saved and restored', async t => {
  const node = await place.start('alone', ['--config', join(import.meta.dirname, '../../config')], {
    through,
  })
  const at = ['--data-dir', node.dataDir]
  const say = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await run([...args, ...at], { through })
    t.equal(code, 0, `${args.join(' ')}: ${stderr}`)
    return stdout
  }
  await say('send-command', 'bank_account', 'acc-1', 'OpenAccount')
  await say('send-command', 'bank_account', 'acc-1', 'DepositMoney', 'amount:=5')
  t.ok(
    lstatSync(join(node.dataDir, 'control.sock')).isFile(),
    'in the place of the socket is the name of the pipe',
  )
  const second = await run(['start', '--topic', 'bank_events', ...at], { through })
  t.match(second.stderr, /is in use by the process/)
  await node.kill('SIGKILL')
  const gone = await run(['status', ...at], { through })
  t.match(gone.stderr, /no node answers/)
  await node.restart()
  await say('send-command', 'bank_account', 'acc-1', 'DepositMoney', 'amount:=5')
  t.match(await say('state', 'bank_account', 'acc-1'), /10/)
  t.notMatch(await say('doctor'), 'chmod')
  await say('queries', 'rebuild', 'balance')
  await eventually(
    async () => !existsSync(join(node.dataDir, 'queries/balance.next.db')),
    'the rebuilt read model replaces the old one',
  )
  await say('export', 'bank.ndjson')
  await say('export', 'bank.db', '--format', 'sqlite')
  t.same(
    readdirSync(folder).filter(name => name.startsWith('glyn-export-')),
    [],
    'the exports have deleted their locks',
  )
  await say('backup', 'bank.backup')
  await node.kill('SIGTERM')
  const restored = await run(['restore', 'bank.backup', '--data-dir', 'restored'], { through })
  t.match(restored, { code: 0, stdout: /3 events of 3 commands/ })
})
