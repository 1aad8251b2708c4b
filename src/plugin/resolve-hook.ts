// Plugins import `glyn-node` and get the running installation, wherever their directory lies.
import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { type LoadFnOutput, registerHooks } from 'node:module'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { entryPointUrl, ownFileUrl } from '../core/entry-points.ts'
import { type CodePart, hashBytes, type PluginPart } from './plugin-parts.ts'
import { stripTypes, type TypeStripper } from './type-stripper.ts'

/**
 * Installs the resolution for this thread; workers call it for themselves. Calling it again does nothing. `glyn-node`
 * and its other entry points mean this installation (its `.ts` in a checkout, its `.js` when installed), except inside
 * `node_modules`, where packages resolve as usual. Plugins and the files they import by a relative path are ES modules,
 * whatever a package.json above them says, so that a config directory needs none.
 */
export function installPluginResolution(): void {
  if (isInstalled) return
  isInstalled = true
  installResolveHook()
  installLoadHook()
}

/**
 * The half that may come before the code of the node is loaded, which is faster with it. The other may not: with it and a loader of
 * `module.register`, Node 22.18 imports no CommonJS package.
 */
export function installResolveHook(): void {
  if (hasResolveHook) return
  hasResolveHook = true
  registerHooks({
    resolve(specifier, context, nextResolve) {
      const parent = context.parentURL
      const chunk = ownChunk(specifier, parent)
      if (chunk !== undefined) return { url: chunk, format: 'module', shortCircuit: true }
      const installed = installation.get(specifier)
      if (installed !== undefined && !isInPackage(parent)) return nextResolve(installed, context)
      const kept = keptPart(specifier, parent)
      if (kept !== undefined) return { ...kept, shortCircuit: true }
      const resolved = nextResolve(specifier, context)
      const isImported = parent !== undefined && pluginParts.has(parent)
      // The specifier too: below a symbolic link the resolved URL is another one.
      if (!isImported && !pluginParts.has(specifier) && !pluginParts.has(resolved.url)) return resolved
      if (!resolved.url.startsWith('file:') || isInPackage(resolved.url)) return resolved
      const isOwn = !isImported || (isOwnPart(parent) && /^\.{0,2}\//.test(specifier))
      const known = formats.get(extname(new URL(resolved.url).pathname))
      // A package says itself what its files are.
      const format = isOwn ? known : known === resolved.format ? known : undefined
      if (isOwn && format === undefined) return resolved
      if (isOwn) ownFiles.add(fileURLToPath(resolved.url))
      if (format === undefined) {
        pluginParts.add(resolved.url)
        note(specifier, parent, resolved.url)
        return resolved
      }
      const url = isImported && renewed.has(parent) ? renewedUrl(resolved.url, parent) : resolved.url
      pluginParts.add(url)
      recorder?.requested.set(absolute(specifier, parent), url)
      note(specifier, parent, url)
      return { ...resolved, url, format }
    },
  })
}

function installLoadHook(): void {
  registerHooks({
    load(url, context, nextLoad) {
      // Below node_modules Node says what it does not run.
      if (!pluginParts.has(url) || (recorder === undefined && isInPackage(url))) return nextLoad(url, context)
      const file = fileURLToPath(url)
      const source = recorder?.keptSources.get(file) ?? readFileSync(file)
      if (!isUtf8(source)) warnOfMisread(file, source)
      const part = { file, hash: hashBytes(source) }
      recorder?.parts.set(file, { ...part, source })
      loadedParts.set(url, part)
      // Of a package that is no ES module, or does not say what it is.
      if (!plainFormats.has(context.format ?? '')) return nextLoad(url, context)
      const isTyped = context.format === 'module-typescript' && !isInPackage(url)
      const plain = isTyped ? withoutTypes(source) : null
      if (plain !== null) return { format: 'module', source: plain, shortCircuit: true }
      return { format: context.format, source, shortCircuit: true } as LoadFnOutput
    },
  })
}

/** The code of one version, as it was loaded: enough to load it again when the files are others or gone. */
export interface KeptCode {
  readonly parts: readonly PluginPart[]
  /** By the URL that was imported: the URL that it led to. */
  readonly requested: ReadonlyMap<string, string>
}

/**
 * From now on the plugin's own files that this thread loads are remembered, byte for byte as they are loaded; with `kept`
 * they are those of before, whatever is on the disk. For a thread that loads one plugin. Before anything is imported.
 */
export function recordParts(kept: KeptCode | null): () => KeptCode {
  const recording: Recorder = {
    parts: new Map(),
    requested: new Map(kept?.requested),
    keptSources: new Map(kept?.parts.map(({ file, source }) => [file, source])),
  }
  recorder = recording
  for (const { file, isLinked } of kept?.parts ?? []) if (!isLinked) ownFiles.add(file)
  return () => ({ parts: [...recording.parts.values()].map(withLink), requested: recording.requested })
}

/**
 * The plugin that was imported by this URL, and all its parts, whoever imported them first: each as this thread has loaded it, whatever lies on
 * the disk by now. Empty when another loader gave the code.
 */
export function partsLoadedFor(url: string): readonly CodePart[] {
  const seen = new Set([url])
  // A set hands out what is added to it while it is gone through.
  for (const each of seen) for (const imported of importedBy.get(each) ?? []) seen.add(imported)
  return [...seen].flatMap(each => loadedParts.get(each) ?? []).map(withLink)
}

/** Known when all is loaded: a file may be imported by a name first, and by a relative path then. */
const withLink = <Part extends { readonly file: string }>(
  part: Part,
): Part & { readonly isLinked: boolean } => ({
  ...part,
  isLinked: !ownFiles.has(part.file),
})

/**
 * Says that the module of this URL is a plugin. Before it is imported. `isRenewed`: what it imports by relative paths is loaded
 * anew with it, once for all plugins that have the same query in their URLs.
 */
export function markPlugin(url: string, { isRenewed = false } = {}): void {
  pluginParts.add(url)
  if (isRenewed) renewed.add(url)
}

/** The module cache of Node knows a file by its URL: with the query of who imports it, it is another one. */
function renewedUrl(url: string, parent: string): string {
  const own = new URL(url)
  own.search = new URL(parent).search
  renewed.add(own.href)
  return own.href
}

const installation: ReadonlyMap<string, string> = new Map([
  ['glyn-node', entryPointUrl('index').href],
  ['glyn-node/testing', entryPointUrl('testing/index').href],
  ['glyn-node/zod', entryPointUrl('zod').href],
])

const chunks = ownFileUrl('chunks/').href

/** The files of our bundle import each other a thousand times in one start, and Node would look at the disk each time. */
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

/** Of another encoding, Node.js reads `M\ufffdller` where Müller stands, and events would keep that for ever. In remarks it does no harm. */
function warnOfMisread(file: string, source: Uint8Array): void {
  const code = new TextDecoder().decode(source).replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
  const [misread] = /[^\s'"`]*\ufffd[^\s'"`]*/.exec(code) ?? []
  if (misread !== undefined)
    process.emitWarning(
      `${file} is not UTF-8, and ${JSON.stringify(misread)} is used as it stands here: save the file as UTF-8`,
    )
}

const plainFormats: ReadonlySet<string> = new Set(formats.values())

/** A plugin's file as it was, without a look at the disk. */
function keptPart(
  specifier: string,
  parent: string | undefined,
): { url: string; format: string } | undefined {
  if (recorder === undefined || recorder.keptSources.size === 0) return undefined
  if (parent === undefined && !specifier.startsWith('file:')) return undefined
  const url = recorder.requested.get(absolute(specifier, parent))
  if (url === undefined) return undefined
  pluginParts.add(url)
  return { url, format: formats.get(extname(new URL(url).pathname)) ?? 'module' }
}

/** A plugin itself is imported by nobody: what its URL leads to is noted, which below a symbolic link is another one. */
function note(specifier: string, parent: string | undefined, url: string): void {
  const importer = parent !== undefined && pluginParts.has(parent) ? parent : specifier
  const imported = importedBy.get(importer)
  if (imported === undefined) importedBy.set(importer, new Set([url]))
  else imported.add(url)
}

const absolute = (specifier: string, parent: string | undefined): string => new URL(specifier, parent).href

type LoadedPart = Omit<CodePart, 'isLinked'>

interface Recorder {
  /** By absolute path. */
  readonly parts: Map<string, LoadedPart & Pick<PluginPart, 'source'>>
  readonly requested: Map<string, string>
  readonly keptSources: ReadonlyMap<string, Uint8Array>
}

/** From now on it strips the types of plugins that this thread loads; undefined: the thread does. */
export function useTypeStripper(stripper: TypeStripper | undefined): void {
  typeStripper = stripper
}

/** Null: Node has to do it here. Then it does so from now on: an answer that comes late would be taken for the next one. */
function withoutTypes(source: Uint8Array): string | null {
  if (typeStripper === undefined) return null
  const plain = stripTypes(typeStripper, new TextDecoder().decode(source))
  if (plain === null) typeStripper = undefined
  return plain
}

let typeStripper: TypeStripper | undefined
let recorder: Recorder | undefined

const isInPackage = (url: string | undefined): boolean => url?.includes('/node_modules/') === true

let isInstalled = false
let hasResolveHook = false
/** URLs of plugins and of their own files. Bounded by the files that are there, times their contents over time. */
const pluginParts = new Set<string>()
/** Those of them that were loaded anew while the node runs. */
const renewed = new Set<string>()
/** By the URL of a plugin or a part of one, the parts that it imports. Bounded like them, as is the next. */
const importedBy = new Map<string, Set<string>>()
const loadedParts = new Map<string, LoadedPart>()
/** Plugins, and what they import by relative paths only. */
const ownFiles = new Set<string>()
const isOwnPart = (url: string): boolean => ownFiles.has(fileURLToPath(url))
