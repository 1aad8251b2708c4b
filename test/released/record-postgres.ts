// `node test/released/record-postgres.ts <release>` dumps a log and a key store that the code of that release (0.6.0 or
// later) has written. It needs `pg_dump` on the PATH.
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { checkOut, lastRelease } from './check-out.ts'
import { visit, visitOptions } from './postgres-application.ts'

const release = process.argv[2] ?? lastRelease
const checkout = checkOut(release, { sharesPackages: true })
const server = await startPostgres()
try {
  const glyn = await import(join(checkout.folder, 'src/index.ts'))
  const handled: string[] = []
  // Without an address, no later node dials this one.
  const node = await glyn.createNode({
    ...visitOptions(glyn, server.connectionString, handled),
    name: 'one',
    listen: [],
  })
  await visit(node, 'ann', 'pool')
  await visit(node, 'ann', 'café')
  await visit(node, 'bob', 'bar')
  await eventually(() => handled.length === 3, 'the handler has all events')
  await node.forget('bob')
  await node.close()
  const dump = execFileSync('pg_dump', ['--no-owner', server.connectionString], { encoding: 'utf8' })
  mkdirSync(join(import.meta.dirname, 'postgres'), { recursive: true })
  // Older releases of psql do not know \restrict.
  writeFileSync(
    join(import.meta.dirname, 'postgres', `${release}.sql`),
    dump.replace(/^(--.*|\\(un)?restrict .*|)\n/gm, ''),
  )
} finally {
  await server.stop()
  checkout.close()
}
