// The compose files survive a reboot, and their instructions keep the cluster secret from other accounts.
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import t from 'tap'
import { parse } from 'yaml'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

for (const name of ['compose.yaml', 'compose-postgres.yaml'])
  t.test(name, async t => {
    const text = read(`deploy/${name}`)
    const { services, secrets } = parse(text, { merge: true })
    for (const { restart } of Object.values(services)) t.equal(restart, 'unless-stopped')
    const file = posix.join('deploy', secrets['swarm.key'].file)
    const folder = posix.dirname(file)
    t.match(text, `mkdir -m 700 ${folder} && npx glyn-node keygen ${file}`)
    t.ok(read('.dockerignore').split('\n').includes(folder), 'no image contains it')
    t.ok(read('.gitignore').split('\n').includes(`${folder}/`), 'no commit contains it')
  })
