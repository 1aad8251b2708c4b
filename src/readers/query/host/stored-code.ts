// Stores the code of each serving query next to its read model. After a restart with changed files, that code keeps
// answering while the new version is built.
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { messageOf } from '../../../core/errors.ts'
import type { Log } from '../../../core/log.ts'
import { removeFileSync } from '../../../machine/remove-file.ts'
import { urlOf } from '../../../plugin/import-plugin.ts'
import { isOnDisk, withNamedFiles } from '../../../plugin/named-files.ts'
import { packageVersions } from '../../../plugin/package-versions.ts'
import { type CodePart, copiedParts, hashBytes } from '../../../plugin/plugin-parts.ts'
import type { KeptCode } from '../../../plugin/resolve-hook.ts'
import { realCodePath } from '../../../plugin/resolve-links.ts'
import { hashIncluded, mixedHash } from '../../../plugin/source-hashes.ts'
import type { QueryPlugin } from '../load-queries.ts'
import type { QueryNames } from '../query-declaration.ts'
import { type CodeHashes, type QueryFingerprint, whyRebuilt } from '../rebuild-rule.ts'
import { inspectReadModel, readModelPaths } from '../thread/read-model/read-model-files.ts'

/** The version that served before the restart. */
export interface StoredVersion extends QueryNames {
  /** The query's file as it was then. */
  readonly plugin: QueryPlugin
  readonly code: KeptCode
  readonly hashes: CodeHashes
}

export interface ServingCode extends QueryNames {
  /** False for the function form, whose old side effects must not continue after a deployment. */
  readonly canAnswer: boolean
  readonly fingerprint: QueryFingerprint
  readonly code: KeptCode
}

/** Failures are logged, not thrown: without stored code, a changed query merely makes its callers wait. */
export interface CodeStore {
  /** Whether this query file has loaded in an earlier run of the node. */
  hasLoaded(plugin: QueryPlugin): boolean
  /** Returns the stored version if the files have changed since, and it has a complete read model to answer from. */
  findOutdated(plugin: QueryPlugin): StoredVersion | null
  save(file: string, serving: ServingCode): void
  /** Deletes the code of all query files except these. */
  keepOnly(files: readonly string[]): void
}

/** Paths are relative to the folder of the query's file, because each release may be unpacked somewhere else. */
interface Content extends Omit<ServingCode, 'code'> {
  /** The query's own file comes first. */
  readonly parts: readonly StoredPart[]
  /** The hashes of the parts that are not copied, by path. Releases up to 0.9.0 neither write nor read this field. */
  readonly included?: Readonly<Record<string, string>>
  readonly imports: readonly (readonly [requested: RelativeUrl, resolved: RelativeUrl])[]
  /** The aggregates that have the query's upcasters. Releases up to 0.8.0 neither write nor read this field. */
  readonly companions?:
    | { readonly paths: readonly string[]; readonly parts: readonly StoredPart[] }
    | undefined
}

interface StoredPart {
  readonly path: string
  /** Base64. */
  readonly source: string
  readonly isLinked: boolean
  readonly compiled?: string | undefined
}

interface RelativeUrl {
  readonly path: string
  /** The query and the fragment. An import such as `#lib/rules` is a fragment of its importer's URL. */
  readonly search: string
}

/** Keeps one file per query file in `<folder>/code`. `folder` holds the read models. */
export function openCodeStore(init: {
  readonly folder: string
  readonly history: string
  readonly log: Log
}): CodeStore {
  const { folder, history, log } = init
  const codeFolder = join(folder, 'code')
  const pathOf = (file: string): string => join(codeFolder, `${basename(file)}.json`)

  function attempt<Result>(what: string, action: () => Result): Result | null {
    try {
      return action()
    } catch (error) {
      log.warn({}, `${what}: ${messageOf(error)}`)
      return null
    }
  }

  function findOutdated(plugin: QueryPlugin): StoredVersion | null {
    if (!existsSync(pathOf(plugin.file))) return null
    const content = JSON.parse(readFileSync(pathOf(plugin.file), 'utf8')) as Content
    if (!content.canAnswer) return null
    const stored = toVersion(content, plugin)
    const model = inspectReadModel(readModelPaths(folder, content.formerly).path)
    if (model === null || model.isBuilding || model.identity.history !== history) return null
    // Release 0.8.0 stores the code without this hash, but leaves it in the read model.
    const { includedHash = model.identity.includedHash, packages = model.identity.packages } = stored.hashes
    const hasSamePackages =
      packages === undefined || packages === packageVersions(withNamedFiles(stored.code.parts))
    if (hasSamePackages && isUnchanged(stored.code.parts, content.included, includedHash)) return null
    if (whyRebuilt(model.identity, content.fingerprint) !== null) return null
    return { ...stored, hashes: { ...stored.hashes, includedHash, packages } }
  }

  function save(file: string, serving: ServingCode): void {
    const path = pathOf(file)
    const text = JSON.stringify(toContent(serving))
    if (existsSync(path) && readFileSync(path, 'utf8') === text) return
    mkdirSync(codeFolder, { recursive: true })
    // Source code may contain secrets.
    writeFileSync(`${path}.new`, text, { mode: 0o600 })
    renameSync(`${path}.new`, path)
  }

  function keepOnly(files: readonly string[]): void {
    if (!existsSync(codeFolder)) return
    const kept = new Set(files.map(pathOf))
    for (const name of readdirSync(codeFolder))
      if (!kept.has(join(codeFolder, name))) removeFileSync(join(codeFolder, name))
  }

  return {
    // Releases up to 0.4.0 stored no code, but a query is usually named after its file.
    hasLoaded: ({ file, name }) => existsSync(pathOf(file)) || existsSync(readModelPaths(folder, name).path),
    findOutdated: plugin =>
      attempt(`query ${plugin.name}: its stored code in ${codeFolder} cannot be used`, () =>
        findOutdated(plugin),
      ),
    save: (file, serving) =>
      void attempt(`query ${serving.name}: its code cannot be stored`, () => save(file, serving)),
    keepOnly: files => void attempt('the code of removed queries cannot be deleted', () => keepOnly(files)),
  }
}

function isUnchanged(parts: readonly CodePart[], included: Content['included'], includedHash = ''): boolean {
  if (includedHash === mixedHash || !parts.every(isOnDisk)) return false
  if (included === undefined) return includedHash === '' || includedHash === hashIncluded(parts)
  const base = dirname(parts[0]?.file ?? '')
  return (
    Object.entries(included).every(([path, hash]) => isOnDisk({ file: resolve(base, path), hash })) &&
    withNamedFiles(parts).every(({ file, isIncluded }) => !isIncluded || relative(base, file) in included)
  )
}

function toContent({ code, ...rest }: ServingCode): Content {
  const base = dirname(code.parts[0]?.file ?? '')
  const toRelative = (url: string): RelativeUrl => ({
    path: relative(base, fileURLToPath(url)),
    search: new URL(url).search + new URL(url).hash,
  })
  const toStored = ({ file, source, isLinked, compiled }: CodePart): StoredPart => ({
    path: relative(base, file),
    source: Buffer.from(source).toString('base64'),
    isLinked,
    compiled,
  })
  const { companions } = code
  const included = code.parts.filter(({ isIncluded }) => isIncluded)
  return {
    ...rest,
    parts: copiedParts(code.parts).map(toStored),
    included: Object.fromEntries(included.map(({ file, hash }) => [relative(base, file), hash])),
    companions: companions && {
      paths: companions.files.map(file => relative(base, file)),
      parts: companions.parts.map(toStored),
    },
    imports: [...code.requested]
      .filter(([requested]) => requested.startsWith('file:'))
      .map(([requested, resolved]) => [toRelative(requested), toRelative(resolved)]),
  }
}

/** Places the stored files where the query's file is now, so that they find the installed packages. */
function toVersion(content: Content, current: QueryPlugin): StoredVersion {
  const { name, formerly, imports } = content
  const ownFile = realCodePath(current.file)
  const base = dirname(ownFile)
  const paths = new Set([...content.parts, ...(content.companions?.parts ?? [])].map(({ path }) => path))
  if (new Set(paths.values().map(path => resolve(base, path))).size < paths.size)
    throw new Error('the query has moved to a folder from which its earlier version imported files')
  const toUrl = ({ path, search }: RelativeUrl): string =>
    `${pathToFileURL(resolve(base, path)).href}${search}`
  const toPart = ({ path, source: encoded, ...rest }: StoredPart): CodePart => {
    const source = Buffer.from(encoded, 'base64')
    return { file: resolve(base, path), hash: hashBytes(source), source, ...rest }
  }
  const parts = content.parts
    .map(toPart)
    .map((part, index) => (index === 0 ? { ...part, file: ownFile } : part))
  const companions = content.companions && {
    files: content.companions.paths.map(path => resolve(base, path)),
    parts: content.companions.parts.map(toPart),
  }
  const [own] = parts
  if (own === undefined) throw new Error('it has no files')
  const plugin = { ...current, contentHash: own.hash }
  // Release 0.9.0 stores a `#` import under the URL of its importer, after the importer's own entry.
  const requested = new Map(imports.toReversed().map(([from, to]) => [toUrl(from), toUrl(to)]))
  requested.set(urlOf(plugin), urlOf({ ...plugin, file: ownFile }))
  const { contentHash, linkedHash, includedHash, codeHash, packages } = content.fingerprint
  const hashes = { contentHash, linkedHash, includedHash, codeHash, packages }
  return { name, formerly, plugin, code: { parts, requested, companions }, hashes }
}
