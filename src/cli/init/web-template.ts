// The projects that `init --web` and `init --minimal` create from the examples of the package.

import { existsSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { dirname, join, relative, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isClutter } from '../../core/code/folder-clutter.ts'
import { ownFileUrl } from '../../core/entry-points.ts'

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>
  readonly devDependencies?: Readonly<Record<string, string>>
  readonly allowScripts?: Readonly<Record<string, boolean>>
}

export const ownPackage = dirname(fileURLToPath(ownFileUrl('../package.json')))

/** better-sqlite3 brings its binaries, but `npm ci` would run node-gyp for it, which needs Python (WiseLibs/better-sqlite3#1516). */
export const allowScripts = { 'better-sqlite3': false }

/** For each project, the folders in `examples` that it consists of, and the folder that each is copied to. */
const folders = {
  web: {
    'subscriptions/project': '.',
    'subscriptions/config': 'config',
    'subscriptions/release-1': 'release-1',
    'subscriptions/test': 'test',
    'subscriptions/web': 'web',
  },
  minimal: { minimal: '.' },
}

export type WebTemplate = keyof typeof folders

/** Returns the text of each file, by its path in the project. */
export async function webTemplate(
  project: string,
  template: WebTemplate = 'web',
): Promise<Map<string, string>> {
  const files = new Map<string, string>()
  for (const [name, target] of Object.entries(folders[template])) {
    const folder = join(ownPackage, 'examples', name)
    for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile() || isClutter(entry.name)) continue
      const source = join(entry.parentPath, entry.name)
      const path = join(target, relative(folder, source))
      // npm does not pack a file that is named .gitignore.
      files.set(path === 'gitignore' ? '.gitignore' : path, await readFile(source, 'utf8'))
    }
  }
  const manifest = JSON.parse(files.get('package.json') as string) as Manifest
  const dependencies = { 'glyn-node': await dependencyOn(ownPackage, project), ...manifest.dependencies }
  const complete = { ...manifest, dependencies, allowScripts: { ...allowScripts, ...manifest.allowScripts } }
  return files.set('package.json', `${JSON.stringify(complete, null, 2)}\n`)
}

/**
 * Returns where the new project gets glyn-node: from the same tarball, git URL or version as the installed copy, which npx
 * also records. A checkout or a global installation is linked. A guessed version could name a stranger's package.
 */
export async function dependencyOn(installed: string, project: string): Promise<string> {
  const toFile = (path: string): string => `file:${relative(project, path).replaceAll(sep, '/')}`
  const parts = installed.split(sep)
  if (!parts.includes('node_modules')) return toFile(installed)
  const owner = parts.slice(0, parts.indexOf('node_modules')).join(sep) + sep
  const file = join(owner, 'package.json')
  // Like npm, accept a byte order mark.
  const manifest = existsSync(file) ? (JSON.parse((await readFile(file, 'utf8')).trim()) as Manifest) : {}
  const source = manifest.dependencies?.['glyn-node'] ?? manifest.devDependencies?.['glyn-node']
  if (source === undefined) return toFile(installed)
  return /^(file:|\.)/.test(source) ? toFile(resolve(owner, source.replace(/^file:/, ''))) : source
}
