// Starts a private MariaDB server from the installed binaries, on a free loopback port and with a temporary data folder.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { freePort } from '../support/postgres-server.ts'

const startTimeoutMs = 120_000

/** It has the settings that examples/store/mariadb-store.ts asks for. Throws if MariaDB is not installed. */
export async function startMariadb({ hasBinaryLog = true } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-mariadb-'))
  const env = { PATH: `${process.env['PATH']}${delimiter}/usr/sbin` }
  const common = ['--no-defaults', `--datadir=${join(folder, 'data')}`, `--user=${userInfo().username}`]
  const install = [...common, '--auth-root-authentication-method=normal']
  await promisify(execFile)('mariadb-install-db', install, { env, timeout: startTimeoutMs }).catch(cause => {
    throw new Error('MariaDB could not be set up (Debian: apt-get install mariadb-server)', { cause })
  })
  const port = await freePort()
  const where = ['--bind-address=127.0.0.1', `--port=${port}`, `--socket=${join(folder, 'socket')}`]
  const settings = [
    '--max-allowed-packet=32M',
    ...(hasBinaryLog ? ['--log-bin=binlog', '--sync-binlog=1'] : []),
  ]
  const server = spawn('mariadbd', [...common, ...where, ...settings], {
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  const exited = once(server, 'exit')
  const kill = () => server.kill('SIGKILL')
  process.once('exit', kill)

  const timer = setTimeout(kill, startTimeoutMs)
  const log: string[] = []
  await new Promise((resolve, reject) => {
    createInterface({ input: server.stderr }).on('line', line => {
      log.push(line)
      if (line.includes('ready for connections')) resolve(undefined)
    })
    exited.then(() => reject(new Error(`MariaDB did not start:\n${log.join('\n')}`)), reject)
  }).finally(() => clearTimeout(timer))

  return {
    url: `mysql://root@127.0.0.1:${port}/test`,
    async stop(): Promise<void> {
      kill()
      await exited
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
