// Starts a private PostgreSQL server from the installed binaries. It has a temporary data folder, and listens on a free
// loopback port and a Unix socket.
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import {
  appendFileSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'

export interface PostgresServer {
  /** Connects to the database `postgres` as a superuser, without a password. */
  readonly connectionString: string
  readonly port: number
  /** The folder that holds the Unix socket and the `data` directory. */
  readonly folder: string
  /** Returns the connection string with another user, password or database. */
  url(parts: { readonly user?: string; readonly password?: string; readonly database?: string }): string
  /** Runs SQL with psql. Throws when it fails. */
  sql(text: string, database?: string): string
  /**
   * Sends SIGKILL to the server and its children. This resembles a power failure, except that the page cache survives.
   */
  kill(): Promise<void>
  /** Sends SIGSTOP or SIGCONT to the server and its children. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void
  /** Restarts the server with the same data and port. */
  start(): Promise<void>
  /** Shuts the server down cleanly, so its standbys have all changes. It can be started again. */
  shutDown(): Promise<void>
  /** Configures a stopped server to start as a standby of `primary`. */
  follow(primary: PostgresServer): void
  /** Takes the base backup for `restoreTo`. The server needs the option `archivesWal`. */
  backUp(): void
  /**
   * Replaces the data of a stopped server with its base backup, and starts it. The server replays the archived WAL up to
   * this restore point, and then stays read-only until `pg_promote()`.
   */
  restoreTo(restorePoint: string): Promise<void>
  /** Stops the server and removes its folder. It is idempotent. */
  stop(): Promise<void>
}

const startTimeoutMs = 60_000
const debianFolder = '/usr/lib/postgresql'

/** Returns the reason why PostgreSQL cannot run here, or null. */
export function postgresIsMissing(): string | null {
  if (findBinaries() === null) {
    return `PostgreSQL is not installed: no initdb and postgres in ${debianFolder}/*/bin nor on the PATH (Debian: apt-get install postgresql)`
  }
  if (process.getuid?.() === 0 && unprivilegedUser() === null) {
    return 'PostgreSQL does not run as root, and there is no user postgres or nobody'
  }
  return null
}

/** Starts a server with the default durability: fsync and synchronous_commit are on. */
export async function startPostgres(
  options: {
    /** Additional lines for postgresql.conf. */
    readonly settings?: readonly string[]
    /** The parent of the server's folder. Defaults to the system's temporary directory. */
    readonly under?: string
    /** Makes the server an asynchronous streaming standby of this primary. */
    readonly standbyOf?: PostgresServer
    /** Archives the WAL in the server's folder. `shutDown` waits until the archive is complete. */
    readonly archivesWal?: boolean
  } = {},
): Promise<PostgresServer> {
  const { settings = [], under = tmpdir(), standbyOf, archivesWal = false } = options
  const binaries = findBinaries()
  if (binaries === null) throw new Error(String(postgresIsMissing()))
  const isRoot = process.getuid?.() === 0
  const user = isRoot ? unprivilegedUser() : null
  if (isRoot && user === null) throw new Error(String(postgresIsMissing()))
  const folder = mkdtempSync(join(under, 'glyn-postgres-'))
  const data = join(folder, 'data')
  const walArchive = join(folder, 'wal-archive')
  const baseBackup = join(folder, 'base-backup')
  for (const directory of [data, walArchive]) mkdirSync(directory, { mode: 0o700 })
  if (user !== null)
    for (const directory of [folder, data, walArchive]) chownSync(directory, user.uid, user.gid)
  const superuser = 'glyn'
  const run = (program: string, parameters: readonly string[], input?: string) =>
    spawnSync(join(binaries, program), parameters, {
      ...user,
      cwd: folder,
      encoding: 'utf8',
      input,
      env: bare,
    })
  const made =
    standbyOf === undefined
      ? run('initdb', ['-D', data, '-U', superuser, '-A', 'trust', '-E', 'UTF8', '--locale=C', '--no-sync'])
      : run('pg_basebackup', ['-D', data, '-d', standbyOf.connectionString, '-R', '-c', 'fast', '--no-sync'])
  if (made.status !== 0) {
    rmSync(folder, { recursive: true, force: true })
    throw new Error(`it ended with ${made.status}: ${made.stderr}${made.error ?? ''}`)
  }
  const port = await freePort()
  appendFileSync(
    join(data, 'postgresql.conf'),
    [
      `port = ${port}`,
      "listen_addresses = '127.0.0.1'",
      // The path of a socket must be short.
      `unix_socket_directories = '${under === tmpdir() ? folder : ''}'`,
      'shared_buffers = 64MB',
      'max_wal_size = 256MB',
      ...(archivesWal ? ['archive_mode = on', `archive_command = 'cp %p "${walArchive}/%f"'`] : []),
      ...settings,
      '',
    ].join('\n'),
  )

  let server: ChildProcess | null = null
  let log = ''

  async function start(): Promise<void> {
    const deadline = performance.now() + startTimeoutMs
    for (;;) {
      const child = spawn(join(binaries ?? '', 'postgres'), ['-D', data], {
        ...user,
        cwd: folder,
        env: bare,
        stdio: ['ignore', 'ignore', 'pipe'],
      })
      server = child
      child.stderr.setEncoding('utf8').on('data', chunk => {
        log = `${log}${chunk}`.slice(-8000)
      })
      const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null
      while (!hasEnded() && performance.now() < deadline) {
        if (run('pg_isready', ['-q', '-h', '127.0.0.1', '-p', `${port}`]).status === 0) return
        await new Promise(resolve => setTimeout(resolve, 30))
      }
      // The children of a killed server may hold its shared memory for a moment.
      if (performance.now() < deadline && /is still in use|lock file/.test(log)) continue
      throw new Error(`PostgreSQL did not start: ${log}`)
    }
  }

  async function end(signal: NodeJS.Signals): Promise<void> {
    const child = server
    if (child === null || child.exitCode !== null || child.signalCode !== null) return
    const ended = once(child, 'exit')
    const children = signal === 'SIGKILL' ? childrenOf(child) : []
    child.kill(signal)
    for (const pid of children) killOne(pid, signal)
    await ended
  }

  const removeAtExit = (): void => {
    server?.kill('SIGKILL')
    rmSync(folder, { recursive: true, force: true })
  }
  process.once('exit', removeAtExit)

  const url: PostgresServer['url'] = ({ user: name = superuser, password, database = 'postgres' }) =>
    `postgres://${encodeURIComponent(name)}${password === undefined ? '' : `:${encodeURIComponent(password)}`}@127.0.0.1:${port}/${database}`

  await start()
  return {
    connectionString: url({}),
    port,
    folder,
    url,
    sql(text, database = 'postgres') {
      const { status, stdout, stderr } = run(
        'psql',
        [
          '-X',
          '-A',
          '-t',
          '-q',
          '-v',
          'ON_ERROR_STOP=1',
          '-h',
          folder,
          '-p',
          `${port}`,
          '-U',
          superuser,
          database,
        ],
        text,
      )
      if (status !== 0) throw new Error(`psql ended with ${status}: ${stderr}`)
      return stdout.trim()
    },
    kill: () => end('SIGKILL'),
    signal(signal) {
      if (server === null) return
      // The server comes first, so that it starts no child that would miss SIGSTOP.
      server.kill(signal)
      for (const pid of childrenOf(server)) killOne(pid, signal)
    },
    start,
    shutDown: () => end('SIGINT'),
    follow({ port: other }) {
      writeFileSync(join(data, 'standby.signal'), '')
      const address = `host=127.0.0.1 port=${other} user=${superuser}`
      appendFileSync(join(data, 'postgresql.conf'), `primary_conninfo = '${address}'\n`)
    },
    backUp() {
      const parameters = ['-D', baseBackup, '-d', url({}), '-X', 'none', '-c', 'fast', '--no-sync']
      const { status, stderr } = run('pg_basebackup', parameters)
      if (status !== 0) throw new Error(`pg_basebackup ended with ${status}: ${stderr}`)
    },
    async restoreTo(restorePoint) {
      rmSync(data, { recursive: true })
      // Unlike `cpSync`, this keeps the owner.
      execFileSync('cp', ['-a', baseBackup, data])
      writeFileSync(join(data, 'recovery.signal'), '')
      appendFileSync(
        join(data, 'postgresql.conf'),
        `restore_command = 'cp "${walArchive}/%f" %p'\nrecovery_target_name = '${restorePoint}'\n`,
      )
      await start()
    },
    async stop() {
      // `pool.end()` resolves before its connections have closed. A fast shutdown would send them an error, which the
      // pool throws. An immediate shutdown sends only a warning.
      await end('SIGQUIT')
      process.off('exit', removeAtExit)
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

/** A minimal environment, because PGHOST and similar variables would redirect the tools. */
const bare = { PATH: process.env['PATH'] ?? '', LC_ALL: 'C' }

function findBinaries(): string | null {
  const debian = existsSync(debianFolder)
    ? readdirSync(debianFolder)
        .sort((a, b) => Number(b) - Number(a))
        .map(version => join(debianFolder, version, 'bin'))
    : []
  const directories = [...debian, ...(process.env['PATH'] ?? '').split(delimiter)]
  return (
    directories.find(
      directory => existsSync(join(directory, 'initdb')) && existsSync(join(directory, 'postgres')),
    ) ?? null
  )
}

/** Returns the user to run as when we are root: `postgres`, or otherwise `nobody`. */
export function unprivilegedUser(): { readonly uid: number; readonly gid: number } | null {
  for (const name of ['postgres', 'nobody']) {
    const id = (flag: string): number =>
      Number(spawnSync('id', [flag, name], { encoding: 'utf8' }).stdout.trim() || 'x')
    const [uid, gid] = [id('-u'), id('-g')]
    if (uid > 0 && gid > 0) return { uid, gid }
  }
  return null
}

function childrenOf({ pid }: ChildProcess): number[] {
  const file = `/proc/${pid}/task/${pid}/children`
  return existsSync(file) ? readFileSync(file, 'utf8').split(' ').filter(Boolean).map(Number) : []
}

function killOne(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    // The process may have exited meanwhile.
    if ((error as { code?: unknown }).code !== 'ESRCH') throw error
  }
}

let portsTried = 0

/**
 * Returns a free port below the ephemeral range, so that the OS does not assign it while the server is down. Test files
 * run in parallel, and no other test process gets the port until this one exits.
 */
export async function freePort(): Promise<number> {
  for (let attempt = 1; attempt <= 100; attempt += 1) {
    const port = 20_000 + ((process.pid * 37 + portsTried) % 10_000)
    portsTried += 1
    if ((await reserve(port)) && (await isFree(port))) return port
  }
  throw new Error('a hundred ports from 20000 to 29999 are taken')
}

/** Binds the UDP port of the same number as a lock between processes. The TCP port stays free for the server. */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const lock = createSocket('udp4').unref()
    lock.once('error', (error: NodeJS.ErrnoException) => {
      lock.close()
      if (error.code === 'EADDRINUSE') resolve(false)
      else reject(error)
    })
    lock.bind(port, '127.0.0.1', () => resolve(true))
  })
}

export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const probe = createServer()
    probe.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE') resolve(false)
      else reject(error)
    })
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)))
  })
}
