// Starts a PostgreSQL server for one part, on the measured disk and with the default durability.
import { chmodSync } from 'node:fs'
import { dirname } from 'node:path'
import { Client } from 'pg'
import { startPostgres as startServer } from '../test/support/postgres-server.ts'
import { noteSoftware } from './run-part.ts'
import type { CleanUp } from './settings.ts'

/** Creates a database on the server, and resolves with its connection string. */
export async function createDatabase(connectionString: string, name: string): Promise<string> {
  const client = new Client(connectionString)
  await client.connect()
  await client.query(`create database ${name}`)
  await client.end()
  return connectionString.replace(/\w+$/, name)
}

/** Resolves with a connection string. Throws if PostgreSQL is not installed. */
export async function startPostgres(folder: string, cleanUp: CleanUp): Promise<string> {
  if (process.getuid?.() === 0) {
    // PostgreSQL refuses to run as root, and its user must be able to reach the folder.
    chmodSync(folder, 0o711)
    chmodSync(dirname(folder), 0o711)
  }
  const server = await startServer({ under: folder })
  cleanUp(() => server.stop())
  const client = new Client(server.connectionString)
  await client.connect()
  const { rows } = await client.query<{ readonly server_version: string }>('show server_version')
  await client.end()
  noteSoftware(`PostgreSQL ${rows[0]?.server_version.split(' ')[0]}`)
  return server.connectionString
}
