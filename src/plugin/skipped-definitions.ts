// Finds the files of a config directory that look like definitions, but that a node does not load. It never runs them, and a node
// must not start to load them, because an application may keep retired handlers there.
import { readdir, readFile, stat } from 'node:fs/promises'
import { dirname, extname, join, relative, resolve, sep } from 'node:path'
import { indexesAfter, type Tokens, tokensOf } from '../core/code/source-tokens.ts'
import { unlessShortage, whyIgnored } from './plugin-files.ts'
import { traceImports } from './trace-imports.ts'

export interface SkippedDefinition {
  /** Relative to the config directory. */
  readonly file: string
  /** Continues a sentence that begins with the file. */
  readonly what: string
  readonly todo: string
}

const pluginFolders = ['aggregates', 'queries', 'handlers', 'processes']
/** These bound the search, also if symbolic links form a cycle. */
const depthMax = 6
const entriesMax = 5000

/** Names that mark a file or folder as something other than a definition. */
const otherNames = /^[._]|^(node_modules|tests?)$|\.(test|spec|d)\.[cm]?[jt]sx?$/
const callsDefine = (tokens: Tokens): boolean =>
  tokens.some(
    (token, index) =>
      /^define(Aggregate|Query|Handler|Activity|Process)$/.test(token) &&
      ['(', '<'].includes(tokens[index + 1] ?? ''),
  )
const exportsDefault = (tokens: Tokens): boolean =>
  ['export default', 'as default', '{ default } from', 'module . exports ='].some(
    form => indexesAfter(tokens, ...form.split(' ')).length > 0,
  )

/** Also returns the plugin folders with their subfolders, in which a change can change the result. */
export async function findSkippedDefinitions(
  configDirectory: string,
): Promise<{ readonly skipped: readonly SkippedDefinition[]; readonly folders: readonly string[] }> {
  const root = resolve(configDirectory)
  const own = pluginFolders.map(name => join(root, name))
  const inside = await listCode(own, depthMax)
  const outside = (await listCode([root], 1)).files.filter(file => !own.includes(dirname(file)))
  const plugins = inside.files.filter(file => explain(relative(root, file)) === null)
  // A build step may put the compiled file beside its source.
  const loadedStems = new Set(plugins.map(withoutExtension))
  const candidates: string[] = []
  for (const file of [...inside.files, ...outside]) {
    if (loadedStems.has(withoutExtension(file))) continue
    // An unreadable file gives no sign of being a definition.
    const tokens = tokensOf(await readFile(file, 'utf8').catch(error => unlessShortage(error, '')))
    const signs = [callsDefine, exportsDefault].filter(sign => sign(tokens)).length
    if (signs >= (outside.includes(file) ? 2 : 1)) candidates.push(file)
  }
  const skipped = (await withoutImported(candidates, plugins)).flatMap(
    file => explain(relative(root, file)) ?? [],
  )
  return { skipped, folders: inside.folders }
}

async function withoutImported(candidates: readonly string[], plugins: readonly string[]): Promise<string[]> {
  if (candidates.length === 0) return []
  const traced = await traceImports([...plugins, ...candidates])
  // Code for a compiler may import `./mail.tsx` as `./mail.js` or `./mail`.
  const reached = new Map(
    [...traced].map(([file, sources]) => [
      file,
      [...sources.values()].map(one => withoutExtension(one.realPath)),
    ]),
  )
  const imports = (importer: string, file: string): boolean =>
    reached.get(importer)?.includes(reached.get(file)?.[0] ?? file) === true
  return candidates.filter(
    file =>
      !plugins.some(plugin => imports(plugin, file)) &&
      !candidates.some(other => imports(other, file) && !imports(file, other)),
  )
}

/** Returns null for a file that a node loads. */
function explain(file: string): SkippedDefinition | null {
  const [folder = '', name = '', ...deeper] = file.split(sep)
  const [why, fix] = !pluginFolders.includes(folder)
    ? [`it is in none of the folders ${pluginFolders.join(', ')}`, 'move it into one of them']
    : deeper.length > 0
      ? ['it is in a subfolder', `move it into ${folder}/, or export it from a file there`]
      : [whyIgnored(name), 'rename or compile it']
  if (why === null) return null
  const todo = `To load it, ${fix}. To keep it unloaded without this note, begin its name with _`
  return { file, what: `looks like a definition, but is not loaded, because ${why}`, todo }
}

/** Skips what cannot be listed. The loader reports that for the plugin folders. */
async function listCode(
  roots: readonly string[],
  depth: number,
): Promise<{ files: string[]; folders: string[] }> {
  const folders = new Map(roots.map(root => [root, depth]))
  const files: string[] = []
  let entriesLeft = entriesMax
  for (const [folder, depthLeft] of folders) {
    const listed = await readdir(folder).catch(error => unlessShortage(error, []))
    const names = listed.sort().slice(0, entriesLeft)
    entriesLeft -= names.length
    for (const name of names.filter(one => !otherNames.test(one))) {
      const path = join(folder, name)
      const found = await stat(path).catch(() => null)
      if (found?.isDirectory() === true && depthLeft > 0) folders.set(path, depthLeft - 1)
      if (found?.isFile() === true && /\.[cm]?[jt]sx?$/i.test(name)) files.push(path)
    }
  }
  return { files, folders: [...folders.keys()] }
}

const withoutExtension = (file: string): string => file.slice(0, file.length - extname(file).length)
