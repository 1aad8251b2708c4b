// The published JavaScript contains no code of other packages, so that users can update those.
import { readdirSync, readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, join, relative, resolve } from 'node:path'
import t from 'tap'
import { buildDist } from '../../tools/build.ts'
import { buildClient, buildReact } from '../../tools/build-client.ts'

const checkout = join(import.meta.dirname, '../..')
const folder = t.testdir()
await buildDist(folder)
const dist = join(folder, 'dist')
const files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).map(name => join(dist, name))
const scripts = files.filter(file => /\.c?js$/.test(file))
const forPages = ['client/fetch/index.js', 'client/react/index.js'].map(name => join(dist, name))

t.test('every script is built from src alone', async t => {
  const sources = scripts
    .filter(file => !forPages.includes(file))
    .flatMap(file => {
      const { sources } = JSON.parse(readFileSync(`${file}.map`, 'utf8')) as { sources: string[] }
      return sources.map(source => relative(checkout, resolve(dirname(file), source)))
    })
  t.ok(sources.length > 300, `${sources.length} source files`)
  const all = [...sources, ...(await buildClient()).inputs, ...(await buildReact()).inputs]
  t.strictSame(all.filter(source => !/^src[/\\]/.test(source)).slice(0, 5), [])
})

t.test('every package that the scripts import is a declared dependency', async t => {
  const { dependencies } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  const imports = /^(?:import|export|\}) .*?"([^."][^"]*)";$|\bawait import\("([^."][^"]*)"\)/gm
  const names = new Set(
    scripts
      .flatMap(file => [...readFileSync(file, 'utf8').matchAll(imports)])
      .map(([, eager, lazy]) => eager ?? lazy ?? '')
      .filter(specifier => !isBuiltin(specifier))
      .map(specifier => /^(@[^/]+\/)?[^/]+/.exec(specifier)?.[0] ?? ''),
  )
  for (const name of ['libp2p', 'fastify', 'undici', 'zod', 'pg']) t.ok(names.has(name), name)
  t.strictSame(
    [...names].filter(name => !(name in dependencies)),
    [],
  )
})

t.test('the dashboard, which contains Preact, has its licence', async t => {
  const licence = readFileSync(join(checkout, 'node_modules/preact/LICENSE'), 'utf8').trim()
  t.ok(readFileSync(join(dist, 'server/dashboard/dashboard.html'), 'utf8').includes(licence))
})
