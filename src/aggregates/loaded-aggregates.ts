// Collects a node's aggregates from the config directory and from code, each with an id that identifies its code.

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import type { AnyAggregate } from '../core/aggregate/aggregate.ts'
import { checkAggregate } from '../core/aggregate/check-aggregate.ts'
import { GlynError } from '../core/errors.ts'
import { hasUpcasters } from '../core/events/upcast.ts'
import { labelled } from '../core/text/format.ts'
import type { AggregateFile } from '../plugin/aggregate-files.ts'
import { hashOfDefinition } from '../plugin/code-hash.ts'
import type { ErrorText } from '../plugin/error-text.ts'
import { loadAggregates } from '../plugin/load-aggregates.ts'
import { type CodePart, type FileHash, hashParts } from '../plugin/plugin-parts.ts'
import { hashForMembers, sourceHashes } from '../plugin/source-hashes.ts'
import type { AggregateBinding } from './aggregate-host.ts'

export interface LoadedAggregates {
  readonly bindings: Map<string, AggregateBinding>
  /** The record of each type that a file defines. */
  readonly records: ReadonlyMap<string, readonly CodePart[]>
  /** One line with the path and the cause for each file that was not loaded. */
  readonly problems: readonly string[]
  /** The same problems with their stacks. */
  readonly errors: readonly ErrorText[]
  /** All files that were read, including their relative imports. */
  readonly parts: readonly FileHash[]
  /** The files that define the types in `bindings`, and those that failed to load. */
  readonly files: readonly AggregateFile[]
}

/** Throws INVALID_ARGUMENT if an aggregate passed in code is malformed, or if two have the same type. */
export async function gatherAggregates(init: {
  readonly configDirectory: string | null
  readonly aggregates: readonly AnyAggregate[]
  /** Reloads the files instead of using the modules that this process loaded first. See `PluginFile`. */
  readonly generation?: string
  readonly isReload?: true
}): Promise<LoadedAggregates> {
  const bindings = new Map<string, AggregateBinding>()
  const records = new Map<string, readonly CodePart[]>()
  const errors: ErrorText[] = []
  for (const definition of init.aggregates) {
    checkAggregate(definition)
    if (bindings.has(definition.type)) {
      throw new GlynError(
        'INVALID_ARGUMENT',
        `aggregates: two have the type ${definition.type}; allowed: one`,
      )
    }
    const codeHash = hashOfDefinition(definition)
    bindings.set(definition.type, {
      definition,
      definitionId: snapshotId(definition, `code:${sourceHash(definition)}`),
      codeHash,
    })
  }
  if (init.configDirectory === null) return { bindings, records, problems: [], errors, parts: [], files: [] }
  const folder = await loadAggregates(join(init.configDirectory, 'aggregates'), {
    generation: init.generation,
    isReload: init.isReload,
  })
  const files: AggregateFile[] = []
  // The list is sent to each thread, so it has no sources.
  const partsOf = (file: string) => ({
    file,
    parts: (folder.partsByFile.get(file) ?? []).map(part => ({ file: part.file, hash: part.hash })),
  })
  for (const { file, message, stack } of folder.failed) {
    const problem = labelled(file, message)
    errors.push({ message: problem, stack })
    files.push({ ...partsOf(file), aggregateType: null, hasUpcasters: false, problem })
  }
  for (const { file, definition, parts } of folder.loaded) {
    if (bindings.has(definition.type)) {
      const message = `${file}: aggregate type ${definition.type} is given in code too; the file is not used`
      errors.push({ message, stack: null })
      continue
    }
    const definitionId = snapshotId(definition, `file:${sourceHashes(parts).contentHash}`)
    const hashes = { codeHash: hashForMembers(parts), recordHash: hashParts(parts) }
    bindings.set(definition.type, { definition, definitionId, ...hashes })
    files.push({
      ...partsOf(file),
      aggregateType: definition.type,
      hasUpcasters: hasUpcasters(definition),
      hasSchemas: definition.eventSchemas !== undefined,
    })
    records.set(definition.type, parts)
  }
  const problems = errors.map(({ message }) => message)
  return { bindings, records, problems, errors, parts: folder.parts, files }
}

/**
 * Earlier releases computed other states with the same code, and their snapshots must not be used. 0.12.0 dropped erased
 * events whole, and 0.13.0 did not pass `isErased` to `apply`.
 */
export function snapshotId({ personal, apply }: AnyAggregate, codeId: string): string {
  if (personal === undefined) return codeId
  return `${codeId}+personal${String(apply).includes('isErased') ? '+isErased' : ''}`
}

/** The `steps` of a renamed type are nested one level deeper. */
const functionsIn = (value: unknown): unknown =>
  typeof value === 'object' && value !== null ? Object.values(value) : value

/** Hashes the code of an aggregate, so that a snapshot made by other code is not used. */
function sourceHash(definition: AnyAggregate): string {
  const chains = Object.entries((definition.upcast ?? {}) as Readonly<Record<string, object>>)
  const text = [
    definition.handle,
    definition.apply,
    JSON.stringify(definition.emptyState),
    // This field was added in a later release. An aggregate without it must keep its hash.
    ...(definition.forgotten === undefined ? [] : [definition.forgotten]),
    ...chains.flatMap(([type, chain]) => [type, ...Object.values(chain ?? {}).flatMap(functionsIn)]),
  ]
    .map(String)
    .join('\n')
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}
