// The pages about signed-in users.
import t from 'tap'
import { check, follow } from './support/follow.ts'
import { blockWith, stepsOf, stepsOutside } from './support/page.ts'
import { createProject } from './support/project.ts'
import { quotedIn } from './support/prose.ts'

t.setTimeout(600_000)

t.test('docs/connect/users.md', async t => {
  const project = await createProject(t)
  await follow(t, project, stepsOutside(t.name, 'Members that change at run time'), {
    'node --test': { output: /^ℹ pass 1$/m },
  })
  project.save(
    'config/queries/desk.ts',
    `import { defineQuery } from 'glyn-node'
     export default defineQuery({ name: 'desk', handle() {}, answer: { open: (_db, { org }) => [{ org }] } })`,
  )
  await check(t, project, 'npx glyn-node dev --topic desk --users --http 127.0.0.1:8080', {
    output: /dashboard and HTTP API at \S+ with the access token \w{32}/,
  })

  const recipe = 'docs/connect/identity-providers.md#cookie-sessions'
  await follow(t, project, stepsOf(recipe))
  const jwt = quotedIn(recipe, "jwt: { issuer: 'desk-web', audience: 'desk', jwks }")
  const rules = project.read('config/users.ts').replace(/jwt: \{.*\}/, jwt)
  project.save('config/users.ts', `${quotedIn(recipe, "import jwks from './_keys.ts'")}\n${rules}`)
  project.save(
    'session.ts',
    `import { signJwt } from './sign-jwt.ts'
     console.log(await signJwt({ sub: 'ann', org: 'acme' }))`,
  )
  const ask = `curl -s '127.0.0.1:8080/v1/queries/desk/open?org=acme' -H "authorization: Bearer $(node session.ts)"`
  // The node needs a moment to reload the rules.
  await check(t, project, ask, { output: '[{"org":"acme"}]', poll: true })
  await check(t, project, ask.replace('org=acme', 'org=globex'), { output: /"code":"FORBIDDEN"/ })
})

t.test('docs/connect/browser-client.md', async t => {
  const project = await createProject(t)
  project.copy('config')
  project.save(
    'config/users.ts',
    `import { defineUsers } from 'glyn-node'
     import balance from './queries/balance.ts'
     export default defineUsers({
       jwt: { issuer: 'https://login.example.org', audience: 'bank' },
       may: (user, allow) => [allow.query(balance, 'get', { id: user.sub })],
     })`,
  )
  await project.start('npx glyn-node dev --users --http 127.0.0.1:8080')
  await project.succeed('npx glyn-node send-command bank_account ann OpenAccount')
  project.save(
    'ask.ts',
    `const url = 'http://127.0.0.1:8080'
     const signIn = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"subject":"ann"}' }
     const jwt = async () => (await (await fetch(url + '/v1/dev/sign-in', signIn)).json()).jwt
     ${blockWith(t.name, 'createClient(').text}
     console.log(account?.amount)`,
  )
  await check(t, project, 'node ask.ts', { output: /^0$/m, poll: true })
})

t.test('docs/connect/users.md#members-that-change-at-run-time', async t => {
  await follow(t, await createProject(t), stepsOf(t.name), {
    'node --test': { output: /^ℹ pass 1$/m },
  })
})
