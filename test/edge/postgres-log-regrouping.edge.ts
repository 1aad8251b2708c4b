// A busy application on three real nodes changes its groups and partitions twice, with its log and its keys in PostgreSQL.
import t from 'tap'
import { tellRegroupingStory } from '../e2e/regrouping-story.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(900_000)

const server = await startPostgres()
t.teardown(() => server.stop())

t.test('with the log in PostgreSQL', { timeout: 900_000 }, t =>
  tellRegroupingStory(t, cluster => [
    ...['--store', `${server.connectionString}?schema=log${cluster}`],
    ...['--keys-store', `${server.connectionString}?schema=keys${cluster}`],
  ]),
)
