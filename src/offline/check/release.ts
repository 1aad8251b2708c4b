// Loads one version of the application from a config directory. Files are imported, but no definition is called.
import { randomBytes } from 'node:crypto'
import { join, relative } from 'node:path'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { toAggregate } from '../../core/aggregate/check-aggregate.ts'
import type { EventFilter, RenamedTypes } from '../../core/events/event-filter.ts'
import { renamedTypes } from '../../core/events/upcast.ts'
import { loadPluginFolder } from '../../plugin/load-folder.ts'
import { stemOf } from '../../plugin/plugin-files.ts'
import { type CodePart, hashParts } from '../../plugin/plugin-parts.ts'
import { findSkippedDefinitions, type SkippedDefinition } from '../../plugin/skipped-definitions.ts'
import { type NormalHandler, normalizeHandler } from '../../readers/handler/define-handler.ts'
import { type AnyProcess, toProcess } from '../../readers/process/define-process.ts'
import { type NormalQuery, normalizeQuery } from '../../readers/query/query-declaration.ts'
import { asUserCode } from './user-code.ts'

export type DefinitionKind = 'aggregate' | 'query' | 'handler' | 'process'

export interface Definition<Value> {
  readonly kind: DefinitionKind
  readonly name: string
  /** The name under which its data is stored. It differs from `name` after a rename with `formerly`. */
  readonly storedName: string
  readonly definition: Value
  /** The default export of the file, before defaults were applied. */
  readonly exported: unknown
  /** Covers the file and the project files that it imports. */
  readonly hash: string
  /** Its own file comes first. */
  readonly parts: readonly CodePart[]
}

export interface UnloadedFile {
  readonly kind: DefinitionKind
  /** Relative to the config directory. */
  readonly file: string
  readonly message: string
}

/** The maps are keyed by the stored name. */
export interface Release {
  readonly aggregates: ReadonlyMap<string, Definition<AnyAggregate>>
  readonly queries: ReadonlyMap<string, Definition<NormalQuery>>
  readonly handlers: ReadonlyMap<string, Definition<NormalHandler>>
  readonly processes: ReadonlyMap<string, Definition<AnyProcess>>
  readonly renamed: RenamedTypes
  readonly unloaded: readonly UnloadedFile[]
  readonly skipped: readonly SkippedDefinition[]
}

/** A handler's file may connect to other services when it is imported, which `withoutHandlers` avoids. */
export async function loadRelease(
  directory: string,
  { withoutHandlers = false }: { readonly withoutHandlers?: boolean } = {},
): Promise<Release> {
  // Two releases must not share a module, even if they import the same file.
  const generation = randomBytes(8).toString('hex')
  const unloaded: UnloadedFile[] = []

  async function load<Value>(
    kind: DefinitionKind,
    folder: string,
    normalize: (value: unknown, stem: string) => Value,
    namesOf: (definition: Value) => { readonly name: string; readonly formerly?: string },
  ): Promise<ReadonlyMap<string, Definition<Value>>> {
    const { loaded, failed } = await asUserCode(() =>
      loadPluginFolder({
        directory: join(directory, folder),
        kind,
        generation,
        check(exported, file) {
          const definition = normalize(exported, stemOf(file))
          const { name, formerly = name } = namesOf(definition)
          return { kind, name, storedName: formerly, definition, exported }
        },
        nameOf: ({ storedName }) => storedName,
      }),
    )
    for (const { file, message } of failed)
      unloaded.push({ kind, file: relative(directory, file), message: message.replace(`${file}: `, '') })
    return new Map(
      loaded.map(({ definition, parts }) => [
        definition.storedName,
        { ...definition, hash: hashParts(parts), parts },
      ]),
    )
  }

  const aggregates = await load('aggregate', 'aggregates', toAggregate, ({ type }) => ({ name: type }))
  return {
    aggregates,
    queries: await load('query', 'queries', normalizeQuery, query => query),
    handlers: withoutHandlers
      ? new Map()
      : await load('handler', 'handlers', normalizeHandler, handler => handler),
    processes: await load('process', 'processes', toProcess, process => process),
    renamed: renamedTypes([...aggregates.values()].map(({ definition }) => definition)),
    unloaded,
    skipped: (await findSkippedDefinitions(directory)).skipped,
  }
}

export type Reader = Definition<unknown> & {
  readonly kind: Exclude<DefinitionKind, 'aggregate'>
  readonly filter: EventFilter
}

export const readersOf = ({ queries, handlers, processes }: Release): readonly Reader[] => [
  ...[...queries.values()].map((one): Reader => ({ ...one, kind: 'query', filter: one.definition.filter })),
  ...[...handlers.values()].map(
    (one): Reader => ({ ...one, kind: 'handler', filter: one.definition.filter }),
  ),
  ...[...processes.values()].map(
    (one): Reader => ({ ...one, kind: 'process', filter: one.definition.filter ?? {} }),
  ),
]

export const definitionsOf = (release: Release): readonly Definition<unknown>[] => [
  ...release.aggregates.values(),
  ...readersOf(release),
]

/** If a file of this kind did not load, the absence of a definition proves nothing. */
export const hasUnloaded = ({ unloaded }: Release, kind: DefinitionKind): boolean =>
  unloaded.some(file => file.kind === kind)

/** The source code of a definition's file, and of the project files that it imports. */
export const codeOf = ({ parts }: Definition<unknown>): string =>
  parts
    .filter(({ file }) => !file.endsWith('.sql'))
    .map(sourceOf)
    .join('\n')

export const sourceOf = ({ source }: CodePart): string => new TextDecoder().decode(source)
