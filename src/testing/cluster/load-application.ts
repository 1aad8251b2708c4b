// Turns a config directory and definitions in code into one list of definitions, which a node runs on the main thread.
// The files are read while virtual time is stopped, so the nodes need no threads and no file watchers.

import { statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { checkPositive } from '../../api/input/check-arguments.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import { toAggregate } from '../../core/aggregate/check-aggregate.ts'
import { GlynError } from '../../core/errors.ts'
import { findConflict, loadRoutes, type NamedRoute, normalizeRoute } from '../../features/routes/index.ts'
import { findRules, loadUsers, type UsersDefinition } from '../../features/users/index.ts'
import { type Complaint, complaintsError, readGlynYaml } from '../../options/read-glyn-yaml.ts'
import { loadPluginFolder } from '../../plugin/load-folder.ts'
import { stemOf } from '../../plugin/plugin-files.ts'
import { type AnyHandler, normalizeHandler } from '../../readers/handler/define-handler.ts'
import { type AnyProcess, toProcess } from '../../readers/process/define-process.ts'
import type { AnyQuery, AnyQueryFunction } from '../../readers/query/define-query.ts'
import { type NormalQuery, normalizeQuery } from '../../readers/query/query-declaration.ts'
import type { TestRelease } from './test-cluster.ts'

export interface Application {
  readonly aggregates: readonly AnyAggregate[]
  readonly queries: readonly NormalQuery[]
  readonly handlers: readonly AnyHandler[]
  readonly processes: readonly AnyProcess[]
  readonly users: UsersDefinition | undefined
  readonly routes: readonly NamedRoute[]
}

/** Throws INVALID_ARGUMENT for a missing directory or a malformed definition in code, and PLUGIN_FAILED for a file that does not load. */
export async function loadApplication(options: TestRelease): Promise<Application> {
  const directory =
    options.configDirectory === undefined ? undefined : checkDirectory(options.configDirectory)

  async function gather<Definition>(
    folder: Exclude<keyof Application, 'users' | 'routes'>,
    kind: string,
    check: (value: unknown, name?: string) => Definition,
    nameOf: (definition: Definition) => string,
  ): Promise<readonly Definition[]> {
    const inCode = (options[folder] ?? []).map(value => check(value))
    if (directory === undefined) return inCode
    const { loaded, failed } = await loadPluginFolder({
      directory: join(directory, folder),
      kind,
      check: (value, file) => check(value, stemOf(file)),
      nameOf,
    })
    if (failed.length > 0)
      throw new GlynError('PLUGIN_FAILED', failed.map(({ message }) => message).join('\n'))
    const replaced = new Set(inCode.map(nameOf))
    return [
      ...loaded.map(({ definition }) => definition).filter(one => !replaced.has(nameOf(one))),
      ...inCode,
    ]
  }

  const users = await loadUsers({
    users: options.users ?? (await findRules(directory ?? null)) !== undefined,
    configDirectory: directory ?? null,
  })
  if (users?.type === 'failed') throw new GlynError('PLUGIN_FAILED', users.problem)
  return {
    users: users?.definition,
    aggregates: await gather('aggregates', 'aggregate', toAggregate, ({ type }) => type),
    queries: await gather('queries', 'query', normalizeQuery, ({ name }) => name),
    handlers: await gather('handlers', 'handler', toHandler, ({ name }) => name),
    processes: await gather('processes', 'process', toProcess, ({ name }) => name),
    routes: await gatherRoutes(directory ?? null, options.routes ?? {}),
  }
}

/** Returns the number of partitions in the project's glyn.yaml, or undefined. Throws INVALID_CONFIGURATION. */
export function partitionsOfProject({ configDirectory }: TestRelease): number | undefined {
  const complaints: Complaint[] = []
  const { partitions } = readGlynYaml(
    configDirectory === undefined ? null : checkDirectory(configDirectory),
    complaints,
  )
  if (complaints.length > 0) throw complaintsError(complaints)
  return partitions === undefined ? undefined : checkPositive('partitions in glyn.yaml', Number(partitions))
}

/** A route for users is allowed without the option `users`, so that tests of other definitions need not set it. */
async function gatherRoutes(
  directory: string | null,
  inCode: NonNullable<TestRelease['routes']>,
): Promise<readonly NamedRoute[]> {
  const { routes: loaded, failed } = await loadRoutes(directory, { hasUsers: true })
  const own = Object.entries(inCode).map(([name, value]) => ({ ...normalizeRoute(value), name, file: name }))
  const routes = [...loaded.filter(({ name }) => !Object.hasOwn(inCode, name)), ...own]
  const problems = [
    ...failed.map(({ message }) => message),
    ...own.flatMap(one => findConflict(one, routes, true) ?? []),
  ]
  if (problems.length > 0) throw new GlynError('PLUGIN_FAILED', problems.join('\n'))
  return routes
}

/** Returns the query as `createNode` takes it. If it is a function, `run` makes each of its calls. */
export function toHostedQuery(
  { name, form, definition, call }: NormalQuery,
  run: (work: () => unknown) => Promise<unknown>,
): AnyQuery | AnyQueryFunction {
  if (form === 'definition') return definition
  const wrapped: AnyQueryFunction = async (...parameters) => void (await run(() => call(...parameters)))
  return Object.defineProperty(wrapped, 'name', { value: name })
}

function checkDirectory(directory: string | URL): string {
  // Jest has its own module loader, which refuses the hooks that load a config directory.
  if (process.env['JEST_WORKER_ID'] !== undefined)
    throw new GlynError(
      'INVALID_ARGUMENT',
      'configDirectory does not work in Jest. Import the definitions in the test, and pass them as aggregates, queries, handlers and processes.',
    )
  const path = directory instanceof URL ? fileURLToPath(directory) : resolve(directory)
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() === true) return path
  throw new GlynError(
    'INVALID_ARGUMENT',
    `configDirectory ${path} is not a directory. Give the folder that holds aggregates/, queries/, handlers/ and processes/.`,
  )
}

function toHandler(value: unknown, stem?: string): AnyHandler {
  const { name, handle, callbacks } = normalizeHandler(value, stem)
  if (typeof value === 'function') return { name, handle }
  // An activity may be an instance of a class, whose methods a copy would lose.
  const methods = callbacks && {
    onGiveUp: callbacks.onGiveUp?.bind(callbacks),
    rejected: callbacks.rejected?.bind(callbacks),
  }
  return { ...(value as AnyHandler), ...methods, handle }
}
