// Users keep the alert rules and the AGENTS.md of an earlier release, so the paths in them must exist in the installed package.
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import t from 'tap'
import { sharedInstallation } from '../manual/support/installation.ts'
import { releases } from '../released/check-out.ts'
import { anchorsOf } from '../support/anchors.ts'
import { checkout } from '../support/test-files.ts'

t.setTimeout(900_000)

/** Returns the paths below `docs` that the code and the deployment files of a commit name. Users do not see `//` comments. */
function namedPaths(commit: string): string[] {
  // src/cli/init/agents-guide.ts builds its links with `page(title, name)`.
  const pattern = String.raw`docs/[A-Za-z/-]+\.md(#[a-z0-9-]+)?|page\('[^']+', '[a-z/-]+'\)`
  const paths = ['src', 'bin', 'config', 'deploy', ':!*README.md']
  return execFileSync('git', ['grep', '-hE', pattern, commit, '--', ...paths], {
    cwd: checkout,
    encoding: 'utf8',
  })
    .split('\n')
    .filter(line => !/^\s*\/\//.test(line))
    .flatMap(line => line.match(new RegExp(pattern, 'g')) ?? [])
    .map(text => text.replace(/^page\(.+, '(.+)'\)$/, 'docs/$1.md'))
}

t.test('each path of the manual that a release names is in the package, and leads to a page', async t => {
  const installed = join((await sharedInstallation()).modules, 'glyn-node')
  const exists = (target: string): boolean => {
    const [page = '', anchor] = join(installed, target).split('#')
    return existsSync(page) && (anchor === undefined || anchorsOf(relative(checkout, page)).includes(anchor))
  }
  const named = [...new Set([...releases.values()].flatMap(namedPaths))]
  t.ok(named.includes('docs/how-it-works.md'), 'the links of AGENTS.md are found')
  t.ok(named.includes('docs/disk-full.md#a-slow-disk'), 'the links of the alerts are found')
  t.strictSame(
    named.filter(path => !exists(path)),
    [],
    'add these to tools/doc-pointers.ts',
  )

  const pointers = named.filter(path => /^docs\/[^/#]+$/.test(path) && exists(path))
  const targets = pointers.flatMap(path =>
    [...readFileSync(join(installed, path), 'utf8').matchAll(/\]\((.+?)\)/g)].map(
      ([, target]) => `docs/${target}`,
    ),
  )
  t.ok(targets.length >= pointers.length)
  t.strictSame(
    targets.filter(target => !exists(target)),
    [],
  )
})
