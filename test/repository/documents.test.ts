// What the documents and the lock file say is so.

import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { thisRelease } from '../../src/core/level.ts'
import { releases } from '../released/check-out.ts'
import { plantedBugs } from '../sim/planted-bugs.ts'
import { anchorsOf } from '../support/anchors.ts'
import { withSlashes } from '../support/platforms.ts'
import { snippetsOf } from '../support/snippets.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const read = (path: string): string => readFileSync(join(root, path), 'utf8')
const documents = [
  ...readdirSync(root).filter(name => name.endsWith('.md')),
  ...readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
    // test/edge/site.edge.ts checks the generated library reference.
    .filter(name => name.endsWith('.md') && !withSlashes(name).startsWith('api/'))
    .map(name => join('docs', name)),
  join('bench', 'README.md'),
  join('examples', 'README.md'),
  join('examples', 'orders', 'README.md'),
  join('examples', 'services', 'README.md'),
  join('examples', 'shop', 'README.md'),
  join('examples', 'subscriptions', 'README.md'),
  join('proto', 'README.md'),
  join('test', 'chaos', 'history-format.md'),
  ...globSync(['{test,tools}/README.md', '{test,tools}/*/README.md'], { cwd: root }),
  ...globSync('src/**/README.md', { cwd: root }),
].map(withSlashes)

interface Package {
  readonly version: string
  readonly files: readonly string[]
  readonly scripts: Readonly<Record<string, string>>
}

interface Lock {
  readonly packages: Readonly<
    Record<
      string,
      {
        readonly resolved?: string
        readonly link?: boolean
        readonly optionalDependencies?: Readonly<Record<string, string>>
      }
    >
  >
}

const { files } = JSON.parse(read('package.json')) as Package
const isListed = (path: string): boolean =>
  files.some(entry => path === entry || path.startsWith(`${entry}/`))
/** Whoever has installed the package finds this file in it. */
const isPacked = (path: string): boolean => path === 'README.md' || (!isListed(`!${path}`) && isListed(path))

t.test('links between documents lead to a page that is there, and to a heading of it', async t => {
  const broken: string[] = []
  let links = 0
  for (const document of documents) {
    for (const [, target = '', anchor] of read(document).matchAll(/\]\(([^)#\s]*)(?:#([^)\s]*))?\)/g)) {
      if (/^[a-z]+:/.test(target)) continue
      const page = target === '' ? document : join(dirname(document), target)
      links += 1
      if (!existsSync(join(root, page))) broken.push(`${document}: ${target} does not exist`)
      else if (isPacked(document) && !isPacked(page))
        broken.push(`${document}: ${target} is not in the package`)
      else if (anchor !== undefined && !anchorsOf(page).includes(anchor))
        broken.push(`${document}: ${target} has no heading #${anchor}`)
    }
  }
  t.ok(links > 0)
  t.strictSame(broken, [])
})

t.test('the part of an example that a document shows is in that example', t => {
  const tidy = (text: string): string => text.replaceAll(/^ +|\n$/gm, '')
  let parts = 0
  for (const document of documents) {
    for (const { text } of snippetsOf(document)) {
      const [, path, part = ''] = /^(?:\/\/|#) part of (\S+)\n([\s\S]+)$/.exec(text) ?? []
      if (path === undefined) continue
      parts += 1
      t.ok(tidy(read(path)).includes(tidy(part)), `${document}: ${path} has\n${part}`)
    }
  }
  t.ok(parts > 0)
  t.end()
})

t.test('files of the source that documents name are there', async t => {
  for (const document of documents) {
    for (const [, path = ''] of read(document).matchAll(/`((?:src|test|proto)\/[\w./-]+)`/g))
      t.ok(existsSync(join(root, path)), `${document}: ${path}`)
  }
})

t.test(
  'the number of the release is the same everywhere, and only CONTRIBUTING.md names commits',
  async t => {
    const { version } = JSON.parse(read('package.json')) as Package
    const [newest, ...older] = [...read('CHANGELOG.md').matchAll(/^## \[(.+)\]$/gm)].map(([, name]) => name)
    t.equal(newest, version, 'the newest section of the changelog')
    t.same(older.toReversed(), [...releases.keys()], 'each release has a section there, and a commit')
    t.equal(
      thisRelease.understood,
      releases.size + 1,
      'a release understands one level more than the last one',
    )
    for (const document of documents) {
      const text = read(document)
      for (const [, named] of text.matchAll(/glyn-node-(\d+\.\d+\.\d+)\.tgz/g))
        t.equal(named, version, document)
      if (document === 'CONTRIBUTING.md') continue
      for (const commit of releases.values()) t.notOk(text.includes(commit), `${document} names ${commit}`)
    }
    t.match(read('README.md'), `This is version ${version.replace(/\.\d+$/, '')}:`)
  },
)

t.test('the rules of consensus that the code cites are explained, with checks that are there', async t => {
  const rules = read('src/raft/README.md')
  const sources = ['src', 'test'].flatMap(folder =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter(name => /^(?!released).*\.(ts|txt)$/.test(name))
      .map(name => read(join(folder, name))),
  )
  const cited = new Set(sources.flatMap(text => text.match(/\bR\d{1,2}\b/g) ?? []))
  t.ok(cited.size > 10)
  for (const rule of cited) t.match(rules, `### ${rule}: `)
  const scripts = readdirSync(join(root, 'test/raft/scripts')).map(name => name.replace('.txt', ''))
  const inClusters = read('test/raft/planted-bugs.long.ts').matchAll(/bug: '([a-z-]+)'/g)
  const checks = new Set([
    ...scripts,
    ...plantedBugs.map(({ name }) => name),
    ...[...inClusters].map(([, name]) => name),
  ])
  for (const [, named = ''] of rules.matchAll(/`([a-z]+(?:-[a-z]+)+)`/g)) t.ok(checks.has(named), named)
})

t.test('npm scripts that documents name are there', async t => {
  const { scripts } = JSON.parse(read('package.json')) as Package
  const web = JSON.parse(read('examples/subscriptions/project/package.json')) as Package
  // The scripts of the tutorial are those of its own project.
  for (const document of documents.filter(name => !name.endsWith('tutorial.md'))) {
    for (const [, script = ''] of read(document).matchAll(/npm run ([a-z:-]+)/g)) {
      const isOfWebProject = /init --web|glyn-node init$/m.test(read(document)) && script in web.scripts
      t.ok(script in scripts || isOfWebProject, `${document}: npm run ${script}`)
    }
  }
})

for (const lock of ['package-lock.json', 'tools/site/package-lock.json'])
  t.test(`${lock} names no registry, and the packages of every platform`, async t => {
    const { packages } = JSON.parse(read(lock)) as Lock
    const names = new Set(Object.keys(packages).map(path => path.replace(/^.*node_modules\//, '')))
    for (const [path, { resolved, link, optionalDependencies = {} }] of Object.entries(packages)) {
      // A folder of this repository is no registry.
      if (resolved !== undefined && link !== true) t.fail(`${path} is resolved to ${resolved}`)
      // npm drops those that it did not find when it wrote the lock, and `npm ci` then fails for want of them.
      for (const name of Object.keys(optionalDependencies)) t.ok(names.has(name), `${path}: ${name}`)
    }
  })
