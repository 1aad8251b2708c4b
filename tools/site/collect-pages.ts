// Collects the pages of the site from the repository, and rewrites their links for the site's layout.
import { existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { join, posix } from 'node:path'
import { contentsPath } from './contents.ts'

export interface Collected {
  /** Markdown by its path in the site. */
  readonly pages: ReadonlyMap<string, string>
  /** The absolute path of each image by its path in the site. */
  readonly images: ReadonlyMap<string, string>
}

const index = 'docs/README.md'
const renamed: Readonly<Record<string, string>> = { [index]: contentsPath, 'CHANGELOG.md': 'changelog.md' }
const languages: Readonly<Record<string, string>> = {
  conf: 'nginx',
  service: 'ini',
  timer: 'ini',
  ndjson: 'jsonl',
  Dockerfile: 'docker',
}

/** These pages are generated, so the index in the repository cannot link to them. */
const generatedRows = `| [Library reference](api/README.md) | every exported function, class and type |
| [HTTP reference](http/README.md) | every route, with its parameters, responses and permission |
`

/**
 * Starts from the README and follows all links. A link to a source file or a folder gets a page that shows it, because
 * the site cannot assume where the repository is hosted. `generated` holds pages by the path that they would have in the
 * repository. Throws for a link to a missing file, and for a page of the manual that nothing links to.
 */
export function collectPages(checkout: string, generated: ReadonlyMap<string, string>): Collected {
  const pages = new Map<string, string>()
  const images = new Map<string, string>()
  const isFolder = (path: string): boolean =>
    !generated.has(path) && statSync(join(checkout, path)).isDirectory()

  function sitePathOf(path: string): string {
    const inSite = path.replace(/^docs\//, '')
    if (isImage(path)) return inSite
    if (path.endsWith('.md')) return renamed[path] ?? inSite.replace(/README\.md$/, 'index.md')
    return `files/${path.replaceAll('.', '-')}.md`
  }

  function markdownOf(path: string): string {
    if (isFolder(path)) return folderPage(path, join(checkout, path))
    const text = generated.get(path) ?? readFileSync(join(checkout, path), 'utf8')
    if (path === index) return text.replace(/^## Reference\n[\s\S]*?\| --- \|\n/m, `$&${generatedRows}`)
    return path.endsWith('.md') ? text : `# ${path}\n\n${codeBlock(path, text)}`
  }

  // A Set also iterates over the paths that are added meanwhile.
  const found = new Set(['README.md', index])
  for (const page of found) {
    const text = mapLinks(markdownOf(page), target => {
      let path = posix.join(posix.dirname(page), target).replace(/\/$/, '')
      if (!generated.has(path) && !existsSync(join(checkout, path)))
        throw new Error(`${page} links to ${target}, which does not exist.`)
      if (isFolder(path) && existsSync(join(checkout, path, 'README.md'))) path += '/README.md'
      if (isImage(path)) images.set(sitePathOf(path), join(checkout, path))
      else found.add(path)
      return `./${posix.relative(posix.dirname(sitePathOf(page)), sitePathOf(path))}`
    })
    pages.set(sitePathOf(page), text)
  }

  const missing = globSync('docs/*/*.md', { cwd: checkout }).filter(
    page => !found.has(page) && !page.startsWith('docs/contributing/'),
  )
  if (missing.length > 0) throw new Error(`Nothing links to ${missing.join(', ')}. Add a row to ${index}.`)
  return { pages, images }
}

const isImage = (path: string): boolean => /\.(png|svg|jpg)$/.test(path)

/** Replaces the path of each relative link and image. Code is matched first, so that it stays unchanged. */
function mapLinks(markdown: string, map: (target: string) => string): string {
  return markdown.replace(
    /^ *(`{3,})[\s\S]*?^ *\1$|(?<!\\)`[^`\n]+`|(\]\(|<img src=")(?![a-z]+:)([^)#\s"]+)/gm,
    (whole, _fence, start?: string, target?: string) => (target === undefined ? whole : start + map(target)),
  )
}

function codeBlock(path: string, text: string): string {
  const ending = path.split(/[./]/).at(-1) ?? ''
  return `\`\`\`\`${languages[ending] ?? ending}\n${text.trimEnd()}\n\`\`\`\`\n`
}

/** Shows all files below a folder, except those that running an example leaves behind. */
function folderPage(path: string, folder: string): string {
  const files = globSync('**', { cwd: folder, exclude: ['**/{node_modules,data,__pycache__}'] })
    .filter(name => statSync(join(folder, name)).isFile())
    .sort()
    .map(name => `## ${name}\n\n${codeBlock(name, readFileSync(join(folder, name), 'utf8'))}`)
  return [`# ${path}/\n`, ...files].join('\n')
}
