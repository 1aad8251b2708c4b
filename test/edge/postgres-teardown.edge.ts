// The private PostgreSQL server of a test can stop while a pool is still closing its connections.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { Pool } from 'pg'
import t from 'tap'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.test('stopping the server raises no error in a pool that has just ended', async t => {
  const server = await startPostgres()
  const pool = new Pool({ connectionString: server.connectionString })
  const { pid } = (await pool.query('select pg_backend_pid() as pid')).rows[0]
  const statusOfBackend = () => readFileSync(`/proc/${pid}/status`, 'utf8')

  // As on a busy machine, the backend gets the server's signal before it reads the client's last message.
  process.kill(pid, 'SIGSTOP')
  await eventually(() => /^State:\s+T/m.test(statusOfBackend()), 'the backend is paused')
  const closed = once(pool, 'remove')
  await pool.end()
  const stopped = server.stop()
  await eventually(() => !/^ShdPnd:\s+0+$/m.test(statusOfBackend()), 'the backend has a pending signal')
  process.kill(pid, 'SIGCONT')

  await t.resolves(closed)
  await stopped
})
