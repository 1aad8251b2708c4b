// Imports a plugin file with a deadline, once per version of its content.

import { basename } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { fullMessage, GlynError } from '../core/errors.ts'
import { showValue } from '../core/format.ts'
import { errorLocationOf } from '../core/upcast.ts'
import { realCodeDeadlines } from '../time/code-deadlines.ts'
import { withHardDeadline } from '../time/waiting.ts'
import { importHint } from './import-hint.ts'
import { inScope, noScope, type ScopeId } from './module-scope.ts'
import { contentParameter, type PluginFile, plainStack } from './plugin-files.ts'
import type { CodePart } from './plugin-parts.ts'
import { installPluginResolution, markPlugin, partsLoadedFor } from './resolve-hook.ts'

export const importTimeoutMsDefault = 10_000

/**
 * Returns the default export of a plugin. Throws PLUGIN_FAILED with the message `<file>: <cause>` for a syntax error, a
 * module that throws or never resolves, and a missing default export.
 *
 * A module with an endless loop blocks its thread, so import in a worker if that is unacceptable. Node does not strip
 * types under `node_modules`, so the installed package's `config/` is a template to copy (`glyn-node init`) and cannot
 * be run directly.
 */
export async function importPlugin(
  plugin: PluginFile,
  options: { readonly timeoutMs?: number; readonly scope?: ScopeId } = {},
): Promise<unknown> {
  const { file } = plugin
  const { scope = noScope } = options
  installPluginResolution()
  const url = inScope(urlOf(plugin), scope)
  markPlugin(url, { isRenewed: plugin.generation !== undefined })
  const timeoutMs = options.timeoutMs ?? importTimeoutMsDefault
  const late = new GlynError('PLUGIN_FAILED', `${file}: its import did not finish within ${timeoutMs} ms`)
  let loaded: Record<string, unknown>
  try {
    loaded = await withHardDeadline(realCodeDeadlines, timeoutMs, () => import(url), { late: () => late })
  } catch (cause) {
    if (cause === late) throw late
    throw new GlynError(
      'PLUGIN_FAILED',
      `${file}: ${describeImportError(cause, file, partsOfImported(plugin, scope))}${cause instanceof Error ? importHint(cause, file) : ''}`,
      { cause },
    )
  }
  if (!('default' in loaded)) {
    const names = Object.keys(loaded).join(', ')
    const found = names === '' ? 'it exports nothing' : `it exports only ${names}`
    throw new GlynError('PLUGIN_FAILED', `${file}: no default export; ${found}`)
  }
  return loaded['default']
}

/**
 * Returns the result of `check`. If that throws, throws PLUGIN_FAILED with the file and the expected `kind`, such as
 * `aggregate`.
 */
export function checkDefinition<Definition>(file: string, kind: string, check: () => Definition): Definition {
  try {
    return check()
  } catch (cause) {
    const why = fullMessage(cause)
    throw new GlynError('PLUGIN_FAILED', `${file}: the default export is not a valid ${kind}: ${why}`, {
      cause,
    })
  }
}

/** Puts the content hash into the URL, because that is the only way to bypass Node's module cache. */
export function urlOf({ file, contentHash, generation, isCompanion }: PluginFile): string {
  const url = pathToFileURL(file)
  if (isCompanion !== true) url.searchParams.set(contentParameter, (generation ?? contentHash).slice(0, 16))
  return url.href
}

/**
 * Returns the files that this thread loaded when it tried to import the plugin (see `plugin-parts.ts`). Returns only
 * the plugin's own file if another loader supplied the code.
 */
export function partsOfImported(plugin: PluginFile, scope: ScopeId = noScope): readonly CodePart[] {
  const parts = partsLoadedFor(inScope(urlOf(plugin), scope))
  return parts.length === 0 ? [{ file: plugin.file, hash: plugin.contentHash, isLinked: false }] : parts
}

/** The error may come from any part of the plugin: `file` itself or one of its imports. */
function describeImportError(error: unknown, file: string, parts: readonly Pick<CodePart, 'file'>[]): string {
  if (!(error instanceof Error))
    return `the module threw ${typeof error === 'string' ? showValue(error) : fullMessage(error)}`
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING') {
    return 'Node.js does not run .ts files under node_modules; copy the directory elsewhere (glyn-node init)'
  }
  if (error instanceof SyntaxError || code === 'ERR_INVALID_TYPESCRIPT_SYNTAX') {
    const [, url, line] = /^(file:\S+?):(\d+)$/m.exec(plainStack(error) ?? '') ?? []
    if (url === undefined) return `syntax error: ${error.message}`
    const found = fileURLToPath(url)
    return `syntax error at line ${line}${found === file ? '' : ` of ${found}`}: ${error.message}`
  }
  const location = errorLocationOf(error)
  const isOfParts = parts.some(part => location.startsWith(` (${basename(part.file)}:`))
  return `${error.name === 'Error' ? '' : `${error.name}: `}${fullMessage(error)}${isOfParts ? location : ''}`
}
