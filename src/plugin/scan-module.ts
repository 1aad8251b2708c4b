// Reads from the tokens of a module which files it names. It runs no code, and so also sees what no loader has seen yet.
import { createRequire } from 'node:module'
import { dirname, extname, isAbsolute, sep } from 'node:path'
import { forEachToken } from '../core/lexer.ts'
import { literalOf, type Tokens, wholeLiteralAt } from '../core/source-tokens.ts'
import { mountedPath } from '../machine/volume-versions.ts'
import type { CodePart } from './plugin-parts.ts'

export interface Import {
  readonly specifier: string
  /** Whether it is a call of `import` or `require`, which may run late or never. */
  readonly isLazy: boolean
  readonly isImportCall?: boolean
  /** The tokens between `import` and `from`, or those that a declaration assigns the call to. */
  readonly names: Tokens
}

export interface ModuleScan {
  /** The imports with a literal specifier, except those of types. */
  readonly imports: readonly Import[]
  /** The strings that end with `.sql`. Of a template, only the part after the last substitution counts. */
  readonly sqlPaths: readonly string[]
  /** Whether it takes a function that writes files from `node:fs`. */
  readonly canWrite: boolean
}

/** Plugins share their modules, and watchers read all of them after each change. */
const scans = new Map<string, ModuleScan>()
const scansMax = 2000

export function scanModule(part: Pick<CodePart, 'file' | 'hash' | 'source'>): ModuleScan {
  const key = part.hash + extname(part.file)
  const known = scans.get(key)
  if (known !== undefined) return known
  const imports: Import[] = []
  const sqlPaths = new Set<string>()
  const uses: WriterUse[] = []
  inspectTokens(part, (tokens, index) => {
    const token = tokens[index] ?? ''
    const found = importAt(tokens, index)
    if (found !== undefined) imports.push(found)
    if (/^['"`}].+\.sql['"`]$/.test(token)) sqlPaths.add(token.slice(1, -1))
    uses.push(...writerUsesAt(tokens, index))
  })
  // V8 keeps a whole string in memory for as long as a slice of it lives.
  const scan = structuredClone({ imports, sqlPaths: [...sqlPaths], canWrite: canWrite(uses, imports) })
  if (scans.size >= scansMax) scans.clear()
  scans.set(key, scan)
  return scan
}

/** How many tokens an inspection can see on each side. The longest look back is over the names of one import. */
const reach = { before: 20_000, after: 3 }

/** Calls `inspect` for each token, with a window around it. The memory does not grow with the module. */
function inspectTokens(
  { file, source }: Pick<CodePart, 'file' | 'source'>,
  inspect: (tokens: Tokens, index: number) => void,
): void {
  const window: string[] = []
  function add(token: string): void {
    if (window.length === 2 * reach.before) window.splice(0, reach.before)
    if (window.push(token) > reach.after) inspect(window, window.length - 1 - reach.after)
  }
  forEachToken(new TextDecoder().decode(source), add, file)
  for (let index = Math.max(0, window.length - reach.after); index < window.length; index += 1)
    inspect(window, index)
}

/** Returns the import whose specifier is at this index. */
function importAt(tokens: Tokens, index: number): Import | undefined {
  const specifier = literalOf(tokens[index])
  if (specifier === undefined) return undefined
  const [third, second, first] = [tokens[index - 3], tokens[index - 2], tokens[index - 1]]
  if (first === 'import') return { specifier, isLazy: false, names: [] }
  if (first === 'from') {
    const names = tokensSince(tokens, index - 1, ['import', 'export'])
    return names[0] === 'type' && names.length > 1 ? undefined : { specifier, isLazy: false, names }
  }
  const isCall = first === '(' && (second === 'import' || second === 'require')
  if (!isCall || wholeLiteralAt(tokens, index) === undefined) return undefined
  // TypeScript writes types as `typeof import('./a')` and `import('./a').Name`.
  const member = tokens[index + 2] === '.' ? tokens[index + 3] : 'then'
  if (second === 'import' && (third === 'typeof' || !((member ?? '') in Promise.prototype))) return undefined
  return {
    specifier,
    isLazy: true,
    isImportCall: second === 'import',
    names: assignedFrom(tokens, index - (third === 'await' ? 3 : 2)),
  }
}

/** Returns the tokens between the last of these keywords and the index. */
function tokensSince(tokens: Tokens, index: number, keywords: Tokens): Tokens {
  let start = index
  while (start > 0 && !keywords.includes(tokens[start - 1] ?? '')) start -= 1
  return tokens.slice(start, index)
}

const assignedFrom = (tokens: Tokens, index: number): Tokens =>
  tokens[index - 1] === '=' ? tokensSince(tokens, index - 1, ['const', 'let', 'var', ';', '=']) : []

const writers = ['writeFile', 'appendFile', 'open']
  .flatMap(name => [name, `${name}Sync`])
  .concat('createWriteStream')
const fileSystem = /^(node:)?fs(\/promises)?$|^(fs-extra|graceful-fs)$/

/** A member with the name of a writer, and the token that names its object. */
interface WriterUse {
  readonly name: string
  readonly object: string | undefined
}

/** Finds `object.name`, `require('object').name` and `{ name } = object`. */
function writerUsesAt(tokens: Tokens, index: number): readonly WriterUse[] {
  const [second, first, token = ''] = [tokens[index - 2], tokens[index - 1], tokens[index]]
  if (first === '.' && writers.includes(token))
    return [{ name: token, object: second === ')' ? tokens[index - 3] : second }]
  if (second !== '}' || first !== '=') return []
  return assignedFrom(tokens, index).flatMap(name => (writers.includes(name) ? { name, object: token } : []))
}

/** `open` is also an everyday word, so it counts only if it comes from the file system's module. */
function canWrite(uses: readonly WriterUse[], imports: readonly Import[]): boolean {
  const imported = imports
    .flatMap(({ specifier, names }) => (fileSystem.test(specifier) ? names : []))
    .filter(token => token !== '{')
  const isFs = (token = ''): boolean =>
    token === 'promises' || imported.includes(token) || fileSystem.test(literalOf(token) ?? '')
  return (
    writers.some(name => imported.includes(name)) ||
    uses.some(({ name, object }) => name !== 'open' || isFs(object))
  )
}

export const isModule = (file: string): boolean => /\.[cm]?[jt]sx?$/.test(file)
export const isPath = (specifier: string): boolean => /^\.{0,2}\//.test(specifier)

let isFinding = false

/** In Node.js 24 and 26, `require.resolve` passes through the module hooks. They must neither record nor redirect our look-ups. */
export const isFindingByName = (): boolean => isFinding

/** Finds a module as `require` does. That includes a package of the same repository, and an entry of `imports` in package.json. */
export function findByName(specifier: string, importer: string): readonly string[] {
  if (/^glyn-node(\/|$)/.test(specifier)) return []
  isFinding = true
  try {
    return [createRequire(dirname(importer) + sep).resolve(specifier)].filter(isAbsolute).map(mountedPath)
  } catch {
    // The loader reports a missing module when the code needs it.
    return []
  } finally {
    isFinding = false
  }
}
