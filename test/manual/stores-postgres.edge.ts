// Follows the steps that run a cluster on PostgreSQL, with a server of its own.
import t from 'tap'
import { startPostgres } from '../support/postgres-server.ts'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createBankProject } from './support/prose.ts'

t.setTimeout(900_000)

t.test('docs/operate/stores.md#run-on-postgresql', async t => {
  const server = await startPostgres()
  t.teardown(() => server.stop())
  const project = await createBankProject(t, 'docs/operate/stores.md')
  const administrator = new URL(server.connectionString).username
  await project.succeed(`export PGHOST=127.0.0.1 PGPORT=${server.port} PGUSER=${administrator}`)
  project.replace('localhost:5432', `localhost:${server.port}`)
  await follow(t, project, stepsOf('docs/operate/stores.md', 'Run on PostgreSQL'), {
    'rm -r data second': {
      async before() {
        for (const directory of ['second', 'data']) await project.node(directory).stop()
      },
    },
  })
})
