// Imports a plugin file with a deadline, once per version of its content.

import { basename } from 'node:path'
import { pathToFileURL } from 'node:url'
import { fullMessage, GlynError } from '../core/errors.ts'
import { errorLocationOf } from '../core/failures/located-message.ts'
import { showValue } from '../core/text/format.ts'
import { realCodeDeadlines } from '../time/code-deadlines.ts'
import { withHardDeadline } from '../time/waiting.ts'
import { importHint } from './import-hint.ts'
import { findSyntaxPosition, framesOfImport, type SyntaxPosition } from './import-stack.ts'
import { inScope, noScope, type ScopeId } from './module-scope.ts'
import { readIfPossible } from './named-files.ts'
import { contentParameter, type PluginFile } from './plugin-files.ts'
import type { CodePart } from './plugin-parts.ts'
import { installPluginResolution, markPlugin, partsLoadedFor } from './resolve-hook.ts'

export const importTimeoutMsDefault = 10_000
/** How often an import gets its time again. */
const extensionsMax = 3
/** A thread that was active for less than this share of the time has waited for the file's own promises. */
const busyShareMin = 0.25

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
  const late = new GlynError('PLUGIN_FAILED', `${file}: its import did not finish within ${timeoutMs} ms`, {
    fault: 'timeout',
  })
  let loaded: Record<string, unknown>
  try {
    loaded = await withHardDeadline(realCodeDeadlines, timeoutMs, () => import(url), {
      late: () => late,
      isExtended: extendWhileBusy(),
    })
  } catch (cause) {
    if (cause === late) throw late
    const parts = partsOfImported(plugin, scope)
    const files = parts.map(part => part.file)
    const position = isSyntaxError(cause) ? await findSyntaxPosition(cause, files) : undefined
    const hint = cause instanceof Error ? importHint(cause, file) : ''
    const what = describeImportError(cause, { file, parts, position })
    const failure = new GlynError('PLUGIN_FAILED', `${file}: ${what}${hint}`, { cause })
    failure.stack = [`${failure.name}: ${failure.message}`, ...framesOfImport(cause, position)].join('\n')
    throw failure
  }
  if (!('default' in loaded)) {
    const names = Object.keys(loaded).join(', ')
    const found = names === '' ? 'it exports nothing' : `it exports only ${names}`
    throw new GlynError('PLUGIN_FAILED', `${file}: no default export; ${found}`)
  }
  return loaded['default']
}

/** A busy machine misses the deadline with correct files, and nothing else loads the main thread's files again. */
function extendWhileBusy(): () => boolean {
  let extensions = 0
  let since = performance.eventLoopUtilization()
  return () => {
    const { utilization } = performance.eventLoopUtilization(since)
    since = performance.eventLoopUtilization()
    extensions += 1
    return utilization >= busyShareMin && extensions <= extensionsMax
  }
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
 * Returns the record of this thread's attempt to import the plugin (see `plugin-parts.ts`). Returns only
 * the plugin's own file if another loader supplied the code.
 */
export function partsOfImported(plugin: PluginFile, scope: ScopeId = noScope): readonly CodePart[] {
  const parts = partsLoadedFor(inScope(urlOf(plugin), scope))
  if (parts.length > 0) return parts
  const { file, contentHash: hash } = plugin
  return [{ file, hash, source: readIfPossible(file) ?? new Uint8Array(), isLinked: false }]
}

const isSyntaxError = (error: unknown): error is Error =>
  error instanceof SyntaxError ||
  (error instanceof Error && (error as NodeJS.ErrnoException).code === 'ERR_INVALID_TYPESCRIPT_SYNTAX')

/** The error may come from any part of the plugin: `file` itself or one of its imports. */
function describeImportError(
  error: unknown,
  {
    file,
    parts,
    position,
  }: {
    readonly file: string
    readonly parts: readonly Pick<CodePart, 'file'>[]
    readonly position: SyntaxPosition | undefined
  },
): string {
  if (!(error instanceof Error))
    return `the module threw ${typeof error === 'string' ? showValue(error) : fullMessage(error)}`
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING') {
    return 'Node.js does not run .ts files under node_modules; copy the directory elsewhere (glyn-node init)'
  }
  if (position !== undefined)
    return `syntax error at line ${position.line}${position.file === file ? '' : ` of ${position.file}`}: ${error.message}`
  if (error instanceof SyntaxError) return `syntax error: ${error.message}`
  const location = errorLocationOf(error)
  const isOfParts = parts.some(part => location.startsWith(` (${basename(part.file)}:`))
  return `${error.name === 'Error' ? '' : `${error.name}: `}${fullMessage(error)}${isOfParts ? location : ''}`
}
