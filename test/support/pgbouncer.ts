// Starts a private PgBouncer in transaction mode, in front of a server of `startPostgres`.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { eventually } from './eventually.ts'
import { freePort, type PostgresServer, unprivilegedUser } from './postgres-server.ts'

export interface PgBouncer {
  /** Connects to the database `postgres` as the server's superuser. */
  readonly connectionString: string
  stop(): Promise<void>
}

/** Throws if PgBouncer is not installed. Its files are in the server's folder. */
export async function startPgBouncer(server: PostgresServer): Promise<PgBouncer> {
  const folders = ['/usr/sbin', ...(process.env['PATH'] ?? '').split(delimiter)]
  const program = folders.map(folder => join(folder, 'pgbouncer')).find(existsSync)
  if (program === undefined) throw new Error('PgBouncer is not installed (Debian: apt-get install pgbouncer)')
  const port = await freePort()
  const file = join(server.folder, `pgbouncer-${port}.ini`)
  const lines = [
    '[databases]',
    `postgres = host=127.0.0.1 port=${server.port} user=glyn`,
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
    'pool_mode = transaction',
    // Consecutive transactions of one client then get different sessions.
    'server_round_robin = 1',
    'server_login_retry = 1',
  ]
  writeFileSync(file, `${lines.join('\n')}\n`, { mode: 0o644 })
  const user = process.getuid?.() === 0 ? unprivilegedUser() : null
  const child = spawn(program, [file], { ...user, cwd: server.folder, stdio: ['ignore', 'ignore', 'pipe'] })
  const ended = once(child, 'exit')
  const kill = (): void => void child.kill('SIGKILL')
  process.once('exit', kill)
  let log = ''
  child.stderr.setEncoding('utf8').on('data', chunk => {
    log = `${log}${chunk}`.slice(-8000)
  })
  await eventually(
    () => log.includes('process up'),
    () => `PgBouncer starts: ${log}`,
  )
  return {
    connectionString: `postgres://glyn@127.0.0.1:${port}/postgres`,
    async stop() {
      kill()
      process.off('exit', kill)
      await ended
    },
  }
}
