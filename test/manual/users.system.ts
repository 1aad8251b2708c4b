// The help desk and the cookie-session recipe of docs/connect/users.md.
import t from 'tap'
import { follow } from './support/follow.ts'
import { stepsOf } from './support/page.ts'
import { createProject } from './support/project.ts'

t.setTimeout(600_000)

t.test('docs/connect/users.md', async t => {
  await follow(t, await createProject(t), stepsOf('docs/connect/users.md'), {
    'glyn-node dev': { output: /dashboard and HTTP API at \S+ with the access token \w{32}/ },
    'org=globex': { exitCode: 0 },
    'node web.ts': { background: true, output: 'listening' },
    // The node needs a moment to reload the rules.
    'session=s-1': { poll: true },
  })
})

t.test('docs/connect/members.md', async t => {
  await follow(t, await createProject(t), stepsOf('docs/connect/members.md'), {
    'node --test': { output: /^ℹ pass 2$/m },
  })
})
