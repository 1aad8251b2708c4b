// Module hooks for plugins. They resolve `glyn-node` to the running installation wherever the plugin is, and record the
// files that it loads.

import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
// On an old Node.js, a named import would fail before the version check can name the cause.
import nodeModule, { type LoadFnOutput } from 'node:module'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { clientEntryPoint, entryPointUrl, ownFileUrl } from '../core/entry-points.ts'
import { hasDependencyText } from '../core/foreign-texts/dependencies.ts'
import { inScope, noScope, type ScopeId, scopeIdOf, withoutScope } from './module-scope.ts'
import { type CodePart, hashBytes, type PluginPart } from './plugin-parts.ts'
import { resolveLinksAfresh } from './resolve-links.ts'
import { stripTypes, type TypeStripper } from './type-stripper.ts'

/**
 * Installs the hooks for this thread. Each worker must call it too, and repeated calls do nothing.
 *
 * `glyn-node` and its other entry points resolve to this installation (its `.ts` files in a checkout, its `.js` files
 * when installed), except inside `node_modules`, where packages resolve as usual. Plugins and their relative imports
 * are ES modules regardless of any package.json, so a config directory needs none.
 */
export function installPluginResolution(): void {
  if (isInstalled) return
  isInstalled = true
  installResolveHook()
  installLoadHook()
}

/**
 * Installs only the resolve hook. It may be installed before the node's code is loaded, and makes that faster. The load
 * hook may not: on Node 22.18, it gives CommonJS packages a `require` that cannot load ES modules.
 */
export function installResolveHook(): void {
  if (hasResolveHook) return
  hasResolveHook = true
  nodeModule.registerHooks({
    resolve(specifier, context, nextResolve) {
      const parent = context.parentURL
      const chunk = ownChunk(specifier, parent)
      if (chunk !== undefined) return { url: chunk, format: 'module', shortCircuit: true }
      const installed = installation.get(specifier)
      if (installed !== undefined && !isInPackage(parent)) return nextResolve(installed, context)
      const scope = scopeOf(scopeIdOf(parent) || scopeIdOf(specifier))
      const kept = keptPart(scope, specifier, parent)
      if (kept !== undefined) return { ...kept, shortCircuit: true }
      const isImported = parent !== undefined && pluginParts.has(parent)
      const resolved =
        isImported || pluginParts.has(specifier)
          ? resolveLinksAfresh(specifier, parent, () => nextResolve(specifier, context))
          : nextResolve(specifier, context)
      // `createRequire` drops the scope from the URL of the importer.
      const requiring = parent === undefined ? undefined : scopeOfPart.get(parent)
      if (requiring !== undefined && isProjectFile(resolved.url)) requiring.unscopedFile = resolved.url
      // Check the specifier too, because a symbolic link makes the resolved URL differ.
      if (!isImported && !pluginParts.has(specifier) && !pluginParts.has(resolved.url)) return resolved
      const isOwn = !isImported || (scope.ownFiles.has(fileURLToPath(parent)) && /^\.{0,2}\//.test(specifier))
      // An application may be installed as a package, and its queries still need an identity and a copy of their code.
      const isInstalledPart = isOwn && scope.recorder !== undefined && (!isImported || isInPackage(parent))
      if (!isProjectFile(resolved.url) && !isInstalledPart) return resolved
      const known = formats.get(extname(new URL(resolved.url).pathname))
      // A package declares the format of its own files.
      const hasImpliedFormat = isOwn && !isInPackage(resolved.url)
      const format = hasImpliedFormat || known === resolved.format ? known : undefined
      if (format === undefined) scope.unscopedFile = resolved.url
      if (hasImpliedFormat && format === undefined) return resolved
      if (isOwn) scope.ownFiles.add(fileURLToPath(resolved.url))
      if (format === undefined) {
        pluginParts.add(resolved.url)
        recordImport(specifier, parent, resolved.url)
        return resolved
      }
      const found = isImported && renewed.has(parent) ? renewedUrl(resolved.url, parent) : resolved.url
      const url = inScope(found, scope.id)
      pluginParts.add(url)
      // Behind a symbolic link, the plugin's imports see this URL instead of the marked one.
      if (renewed.has(specifier)) renewed.add(url)
      if (scope.id !== noScope) scopeOfPart.set(withoutScope(url), scope)
      scope.recorder?.requested.set(absolute(specifier, parent), withoutScope(url))
      recordImport(specifier, parent, url)
      return { ...resolved, url, format }
    },
  })
}

function installLoadHook(): void {
  nodeModule.registerHooks({
    load(url, context, nextLoad) {
      const scope = scopeOf(scopeIdOf(url))
      const { recorder } = scope
      // Under node_modules, let Node report the files that it refuses to run.
      if (!pluginParts.has(url) || (recorder === undefined && isInPackage(url)))
        return loadWithSource(url, () => nextLoad(url, context))
      const file = fileURLToPath(url)
      const source = recorder?.keptSources.get(file) ?? readFileSync(file)
      if (!isUtf8(source)) warnOfMisread(file, source)
      const part = { file, hash: hashBytes(source) }
      recorder?.parts.set(file, { ...part, source })
      loadedParts.set(url, part)
      // The file belongs to a package that is not an ES module, or does not declare its format.
      if (!plainFormats.has(context.format ?? '')) return loadWithSource(url, () => nextLoad(url, context))
      const isTyped = context.format === 'module-typescript' && !isInPackage(url)
      const plain = isTyped ? withoutTypes(scope, source) : null
      if (plain !== null) return { format: 'module', source: plain, shortCircuit: true }
      return { format: context.format, source, shortCircuit: true } as LoadFnOutput
    },
  })
}

/**
 * A `module.register` loader, such as tsx, returns no source for a CommonJS file. Node 22.18 refuses that result as soon
 * as a load hook like ours exists, so the source is supplied here.
 */
function loadWithSource(url: string, load: () => LoadFnOutput): LoadFnOutput {
  try {
    return load()
  } catch (error) {
    if (!hasDependencyText(error, 'noSource')) throw error
    return { format: 'commonjs', source: readFileSync(fileURLToPath(url)), shortCircuit: true }
  }
}

/**
 * A copy of the code of one plugin version. It is enough to load that version again after the files have changed or are
 * gone.
 */
export interface KeptCode {
  readonly parts: readonly PluginPart[]
  /** Maps each imported URL to the URL that it resolved to. */
  readonly requested: ReadonlyMap<string, string>
  /** Absent if they are still to be chosen, as in the code that releases up to 0.8.0 stored. */
  readonly companions?: Companions | undefined
  /** The `includedHash` of a query's fingerprint. Those files are not copied. */
  readonly includedHash?: string | undefined
}

/** Files that a thread imports after its plugin. They are kept with its code, but are not part of its identity. */
export interface Companions {
  /** Real paths. */
  readonly files: readonly string[]
  /** Those files and their imports, unless they are parts of the plugin. */
  readonly parts: readonly PluginPart[]
}

/**
 * Records the plugin files that this thread loads from now on, byte for byte. With `kept`, they come from that copy
 * instead of the disk. Call it before any import. A thread that loads several plugins needs a scope for each.
 */
export function recordParts(kept: KeptCode | null, scopeId: ScopeId = noScope): () => KeptCode {
  const scope = scopeOf(scopeId)
  const keptParts = [...(kept?.parts ?? []), ...(kept?.companions?.parts ?? [])]
  const recording: Recorder = {
    parts: new Map(),
    requested: new Map(kept?.requested),
    keptSources: new Map(keptParts.map(({ file, source }) => [file, source])),
  }
  scope.recorder = recording
  for (const { file, isLinked } of keptParts) if (!isLinked) scope.ownFiles.add(file)
  return () => ({
    parts: [...recording.parts.values()].map(part => withLink(scope, part)),
    requested: recording.requested,
  })
}

/**
 * Returns a file of the project that the plugin loaded outside its scope, or null. Node caches CommonJS modules by path, so other
 * plugins of the thread would get the same instance, even after the file has changed.
 */
export function unscopedFileOf(scopeId: ScopeId): string | null {
  const { unscopedFile } = scopeOf(scopeId)
  return unscopedFile === undefined ? null : fileURLToPath(unscopedFile)
}

/**
 * Returns the plugin with this URL and all its parts, even those that another plugin imported first. They reflect what
 * this thread loaded, not the current files. Empty if another loader supplied the code.
 */
export function partsLoadedFor(url: string): readonly CodePart[] {
  const seen = new Set([url])
  // Iterating over a Set also visits the entries that are added meanwhile.
  for (const each of seen) for (const imported of importedBy.get(each) ?? []) seen.add(imported)
  const scope = scopeOf(scopeIdOf(url))
  return [...seen].flatMap(each => loadedParts.get(each) ?? []).map(part => withLink(scope, part))
}

/**
 * `isLinked` is known only after loading, because a file may be imported first by name and later by a relative path.
 */
const withLink = <Part extends { readonly file: string }>(
  { ownFiles }: Scope,
  part: Part,
): Part & { readonly isLinked: boolean } => ({
  ...part,
  isLinked: !ownFiles.has(part.file),
})

/**
 * Marks the module with this URL as a plugin. Call it before the import. With `isRenewed`, its relative imports are
 * reloaded too, once for all plugins whose URLs have the same query.
 */
export function markPlugin(url: string, { isRenewed = false } = {}): void {
  pluginParts.add(url)
  if (isRenewed) renewed.add(url)
}

/** Node's module cache is keyed by URL, so copying the importer's query yields a fresh module. */
function renewedUrl(url: string, parent: string): string {
  const own = new URL(url)
  own.search = new URL(parent).search
  renewed.add(own.href)
  return own.href
}

const installation: ReadonlyMap<string, string> = new Map([
  ['glyn-node', entryPointUrl('index').href],
  ['glyn-node/client', entryPointUrl(clientEntryPoint).href],
  ['glyn-node/testing', entryPointUrl('testing/index').href],
  ['glyn-node/zod', entryPointUrl('zod').href],
])

const chunks = ownFileUrl('chunks/').href

/** The chunks of our bundle import each other a thousand times per start, and Node would check the disk each time. */
const ownChunk = (specifier: string, parent: string | undefined): string | undefined =>
  specifier.startsWith('./chunk-') && parent?.startsWith(chunks)
    ? chunks + specifier.slice('./'.length)
    : undefined

const formats: ReadonlyMap<string, string> = new Map([
  ['.ts', 'module-typescript'],
  ['.js', 'module'],
  ['.mjs', 'module'],
  ['.json', 'json'],
])

/**
 * In a file with another encoding, Node.js reads Müller as `M\ufffdller`, and events would store that permanently. It
 * is harmless in comments.
 */
function warnOfMisread(file: string, source: Uint8Array): void {
  const code = new TextDecoder().decode(source).replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
  const [misread] = /[^\s'"`]*\ufffd[^\s'"`]*/.exec(code) ?? []
  if (misread !== undefined)
    process.emitWarning(
      `${file} is not UTF-8, so a part of it is misread as ${JSON.stringify(misread)}: save the file as UTF-8`,
    )
}

const plainFormats: ReadonlySet<string> = new Set(formats.values())

/** Resolves an import from the kept copy of the code, without disk access. */
function keptPart(
  { id, recorder }: Scope,
  specifier: string,
  parent: string | undefined,
): { url: string; format: string } | undefined {
  if (recorder === undefined || recorder.keptSources.size === 0) return undefined
  if (parent === undefined && !specifier.startsWith('file:')) return undefined
  const kept = recorder.requested.get(absolute(specifier, parent))
  if (kept === undefined) return undefined
  const url = inScope(kept, id)
  pluginParts.add(url)
  recordImport(specifier, parent, url)
  return { url, format: formats.get(extname(new URL(url).pathname)) ?? 'module' }
}

/**
 * Records an import. A plugin has no importer, so its own URL is mapped to the resolved one, which differs under a
 * symbolic link.
 */
function recordImport(specifier: string, parent: string | undefined, url: string): void {
  const importer = parent !== undefined && pluginParts.has(parent) ? parent : specifier
  const imported = importedBy.get(importer)
  if (imported === undefined) importedBy.set(importer, new Set([url]))
  else imported.add(url)
}

const absolute = (specifier: string, parent: string | undefined): string =>
  withoutScope(new URL(specifier, parent).href)

type LoadedPart = Omit<CodePart, 'isLinked'>

interface Recorder {
  /** The parts by absolute path. */
  readonly parts: Map<string, LoadedPart & Pick<PluginPart, 'source'>>
  readonly requested: Map<string, string>
  readonly keptSources: ReadonlyMap<string, Uint8Array>
}

/** The state that the hooks keep for the modules of one scope. */
interface Scope {
  readonly id: ScopeId
  /** The paths of plugins, and of the files that they reach through relative imports only. */
  readonly ownFiles: Set<string>
  recorder: Recorder | undefined
  typeStripper: TypeStripper | undefined
  /** A URL. See `unscopedFileOf`. */
  unscopedFile: string | undefined
}

function scopeOf(id: ScopeId): Scope {
  let scope = scopes.get(id)
  if (scope === undefined) {
    scope = { id, ownFiles: new Set(), recorder: undefined, typeStripper: undefined, unscopedFile: undefined }
    scopes.set(id, scope)
  }
  return scope
}

/** Sets the stripper for the plugins of a scope. With undefined, the thread strips types itself. */
export function useTypeStripper(stripper: TypeStripper | undefined, scopeId: ScopeId): void {
  scopeOf(scopeId).typeStripper = stripper
}

/**
 * Returns null if Node must strip the types on this thread. The shared stripper is then no longer used, because its
 * late answer would be mistaken for the next one.
 */
function withoutTypes(scope: Scope, source: Uint8Array): string | null {
  if (scope.typeStripper === undefined) return null
  const plain = stripTypes(scope.typeStripper, new TextDecoder().decode(source))
  if (plain === null) scope.typeStripper = undefined
  return plain
}

const scopes = new Map<ScopeId, Scope>()
/** The scope that imported a part most recently, by the part's URL without the scope. */
const scopeOfPart = new Map<string, Scope>()

const isInPackage = (url: string | undefined): boolean => url?.includes('/node_modules/') === true
const isProjectFile = (url: string): boolean => url.startsWith('file:') && !isInPackage(url)

let isInstalled = false
let hasResolveHook = false
/**
 * The URLs of plugins and their files. The size is bounded by the number of files times the versions of their contents.
 */
const pluginParts = new Set<string>()
/** The plugin URLs that were reloaded while the node was running. */
const renewed = new Set<string>()
/** The parts that each plugin or part imports, by URL. This map and the next are bounded like `pluginParts`. */
const importedBy = new Map<string, Set<string>>()
const loadedParts = new Map<string, LoadedPart>()
