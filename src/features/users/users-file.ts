// Loads `config/users.ts`, and loads it again whenever it or one of its imports changes.
import { basename, extname, join } from 'node:path'
import type { Clock } from '../../core/clock.ts'
import { messageOf } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import { machineFaultNamed } from '../../machine/machine-faults.ts'
import { checkDefinition, importPlugin, partsOfImported } from '../../plugin/import-plugin.ts'
import { listPluginFiles, type PluginFile, plainStack } from '../../plugin/plugin-files.ts'
import { type CodePart, hashBytes } from '../../plugin/plugin-parts.ts'
import { traceImports } from '../../plugin/trace-imports.ts'
import { watchPluginFolder } from '../../plugin/watch-folder.ts'
import { type Backoff, backoffMs } from '../../time/waiting.ts'
import { checkUsers, type UsersDefinition } from './define-users.ts'

export type LoadedUsers = { readonly parts: readonly CodePart[] } & (
  | { readonly type: 'loaded'; readonly definition: UsersDefinition }
  | {
      readonly type: 'failed'
      readonly problem: string
      readonly stack?: string | null
      readonly cause?: unknown
    }
)

/** Each attempt stays in Node's module cache, so a lasting fault must cause few of them. */
const retryBackoff: Backoff = { backoffMsMin: 1000, backoffMsMax: 300_000 }

const isUsersFile = ({ file }: PluginFile): boolean => basename(file, extname(file)) === 'users'

/** Returns `users.ts`, `users.js` and the like. */
const findUsersFiles = async (directory: string): Promise<readonly PluginFile[]> =>
  (await listPluginFiles(directory)).files.filter(isUsersFile)

/** An application may have an unrelated `users.ts`, which must not be imported. `check` and `doctor` do not know the nodes' flags. */
export async function findRules(directory: string | null): Promise<string | undefined> {
  const files = directory === null ? [] : (await findUsersFiles(directory)).map(({ file }) => file)
  const traced = await traceImports(files)
  return files.find(file => traced.get(file)?.get(file)?.libraryNames.includes('defineUsers'))
}

/** Returns undefined if users are switched off. A released application may have its own `users.ts`, which is then not imported. */
export async function loadUsers(options: {
  readonly users?: boolean | UsersDefinition
  readonly configDirectory: string | null
}): Promise<LoadedUsers | undefined> {
  const { users = false, configDirectory } = options
  if (users === false) return undefined
  if (users === true) return await loadUsersFile(configDirectory)
  return { type: 'loaded', definition: checkUsers(users), parts: [] }
}

/** Returns a problem with the file as a result. `generation` bypasses the module cache. */
export async function loadUsersFile(directory: string | null, generation?: string): Promise<LoadedUsers> {
  if (directory === null)
    return { type: 'failed', problem: 'there is no config directory, and so no users.ts', parts: [] }
  const [file, other] = await findUsersFiles(directory)
  if (file === undefined)
    return { type: 'failed', problem: `${join(directory, 'users.ts')} is missing or unreadable`, parts: [] }
  if (other !== undefined)
    return { type: 'failed', problem: `${file.file} and ${other.file} both exist; keep one`, parts: [] }
  const plugin = generation === undefined ? file : { ...file, generation }
  try {
    const value = await importPlugin(plugin)
    const definition = checkDefinition(file.file, 'definition of users', () => checkUsers(value))
    return { type: 'loaded', definition, parts: partsOfImported(plugin) }
  } catch (error) {
    return {
      type: 'failed',
      problem: messageOf(error),
      stack: plainStack(error),
      cause: error,
      parts: partsOfImported(plugin),
    }
  }
}

/** Returns a function that stops watching. */
export function watchUsersFile(init: {
  readonly directory: string
  readonly loaded: LoadedUsers
  readonly clock: Clock
  readonly log: Log
  onLoad(loaded: LoadedUsers): void
}): () => Promise<void> {
  const { directory, clock, log } = init
  let { loaded } = init
  let loads = 0
  let attempts = 0
  /** Zero unless the last load failed because of the machine. */
  let retryAtMs = 0
  const watch = watchPluginFolder({
    directory,
    clock,
    log,
    parts: () => loaded.parts.map(({ file }) => file),
    async onChange({ files, hashes }) {
      const isSame =
        files.filter(isUsersFile).length === 1 &&
        loaded.parts.every(({ file, hash }) => hashes.get(file) === hash)
      // After a failure, any change may be the fix, such as an imported file that was missing.
      if (isSame && loaded.type === 'loaded') return
      if (!isSame || clock.now() >= retryAtMs) {
        loads += 1
        attempts = isSame ? attempts + 1 : 1
        const generation = hashBytes(Buffer.from(JSON.stringify([loads, files, [...hashes]])))
        loaded = await loadUsersFile(directory, generation)
        retryAtMs = 0
        init.onLoad(loaded)
      }
      // No change of a file announces that the machine has recovered, so the watcher must call again.
      if (loaded.type === 'failed' && machineFaultNamed(faultOf(loaded.cause))) {
        retryAtMs ||= clock.now() + backoffMs(attempts, retryBackoff)
        throw loaded.cause
      }
      // The new version may import other files.
      watch.rescan()
    },
  })
  return watch.close
}
