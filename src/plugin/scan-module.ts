// Reads from the tokens of a module which files it names. It runs no code, and so also sees what no loader has seen yet.
import { createRequire } from 'node:module'
import { dirname, isAbsolute, sep } from 'node:path'
import { indexesAfter, literalOf, type Tokens, tokensOf, wholeLiteralAt } from '../core/source-tokens.ts'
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

export function scanModule({ hash, source }: Pick<CodePart, 'hash' | 'source'>): ModuleScan {
  const known = scans.get(hash)
  if (known !== undefined) return known
  const tokens = tokensOf(new TextDecoder().decode(source))
  const imports = tokens.flatMap((_, index) => importAt(tokens, index) ?? [])
  const sqlPaths = tokens.filter(token => /^['"`}].+\.sql['"`]$/.test(token)).map(token => token.slice(1, -1))
  const scan = { imports, sqlPaths, canWrite: canWrite(tokens, imports) }
  if (scans.size >= scansMax) scans.clear()
  scans.set(hash, scan)
  return scan
}

/** Returns the import whose specifier is at this index. */
function importAt(tokens: Tokens, index: number): Import | undefined {
  const specifier = literalOf(tokens[index])
  if (specifier === undefined) return undefined
  const [third, second, first] = [3, 2, 1].map(distance => tokens[index - distance])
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

/** `open` is also an everyday word, so it counts only if it comes from the file system's module. */
function canWrite(tokens: Tokens, imports: readonly Import[]): boolean {
  const imported = imports
    .flatMap(({ specifier, names }) => (fileSystem.test(specifier) ? names : []))
    .filter(token => token !== '{')
  const isFs = (token = ''): boolean =>
    token === 'promises' || imported.includes(token) || fileSystem.test(literalOf(token) ?? '')
  const members = indexesAfter(tokens, '.')
    .filter(index => tokens[index] !== 'open' || isFs(tokens[index - (tokens[index - 2] === ')' ? 3 : 2)]))
    .map(index => tokens[index])
  const destructured = indexesAfter(tokens, '}', '=').flatMap(index =>
    assignedFrom(tokens, index).filter(name => name !== 'open' || isFs(tokens[index])),
  )
  const taken = new Set([...imported, ...members, ...destructured])
  return writers.some(name => taken.has(name))
}

export const isModule = (file: string): boolean => /\.[cm]?[jt]sx?$/.test(file)
export const isPath = (specifier: string): boolean => /^\.{0,2}\//.test(specifier)

/** Finds a module as `require` does. That includes a package of the same repository, and an entry of `imports` in package.json. */
export function findByName(specifier: string, importer: string): readonly string[] {
  if (/^glyn-node(\/|$)/.test(specifier)) return []
  try {
    // With the importer itself, the module hooks would record the result as its import.
    return [createRequire(dirname(importer) + sep).resolve(specifier)].filter(isAbsolute).map(mountedPath)
  } catch {
    // The loader reports a missing module when the code needs it.
    return []
  }
}
