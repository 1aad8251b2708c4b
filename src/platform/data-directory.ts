// Opens a node's data directory: first the database, then the identity key. It checks that the two belong together.
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { GlynError, isGlynError } from '../core/errors.ts'
import type { Log } from '../core/log.ts'
import { removeFileSync } from '../machine/remove-file.ts'
import { createEphemeralIdentity, type Identity, loadOrCreateIdentity } from '../mesh/libp2p/identity.ts'
import { type DirectoryLock, lockDirectory } from '../store/directory-lock.ts'
import type { KeyStore } from '../store/key-store.ts'
import { makeDirectory } from '../store/make-directory.ts'
import { createMemoryKeyStore } from '../store/memory/memory-key-store.ts'
import { createMemoryStore } from '../store/memory/memory-store.ts'
import type { PackingOptions } from '../store/sqlite/blocks/packer.ts'
import { hasKeyFiles, keyDatabasePath } from '../store/sqlite/keys/key-files.ts'
import { openSqliteKeyStore } from '../store/sqlite/keys/sqlite-key-store.ts'
import { type LockKeeper, noLockKeeper, startLockKeeper } from '../store/sqlite/locks/lock-keeper.ts'
import { openSqliteStore } from '../store/sqlite/sqlite-store.ts'
import type { LocalStore, StoreProblem } from '../store/store.ts'
import { ignoreInGit } from './ignore-in-git.ts'
import { refuseHalfRestored } from './restoring.ts'

export interface DataDirectory {
  /** Null if the node runs in memory. */
  readonly path: string | null
  readonly databasePath: string | null
  readonly identity: Identity
  readonly store: LocalStore
  readonly keys: KeyStore
  /**
   * Protects the locks of one more database. This process must have it open, and must close it before the directory.
   */
  keep(database: string): Promise<void>
  close(): Promise<void>
}

export const peerIdSetting = 'peer-id'
/** Whether the node needs a cluster secret: `undecided` until it starts without a given one, then `required`. Absent if its cluster has none. */
export const secretSetting = 'cluster-secret'
const keysSetting = 'subject-keys'

/** Throws ALREADY_RUNNING, IDENTITY_MISMATCH, and the store's errors. */
export async function openDataDirectory(
  path: string | null,
  log: Log,
  options: {
    /** A lock that the caller already holds and will release. */
    readonly lock?: DirectoryLock
    /** Set by the restore itself, which may open a half-restored directory. */
    readonly isRestoring?: boolean
    /**
     * Set this in a process that also runs third-party code, so that its locks are held twice. It is called if another
     * process takes the directory regardless, and the node must acknowledge nothing from then on.
     */
    readonly onTaken?: (error: Error) => void
    readonly packing?: PackingOptions
    /** True if a database holds the log, so that the entries here need no fsync. */
    readonly isCache?: boolean
    /** Replaces the identity. That is safe only for a cache, which holds no votes. */
    readonly renewsIdentity?: boolean
  } = {},
): Promise<DataDirectory> {
  if (path === null) {
    const store = createMemoryStore()
    await markAsUndecided(store)
    const keys = createMemoryKeyStore()
    const opened = new AsyncDisposableStack()
    opened.defer(store.close)
    opened.defer(keys.close)
    return {
      path,
      databasePath: null,
      identity: await createEphemeralIdentity(),
      store,
      keys,
      keep: noLockKeeper.keep,
      close: () => opened.disposeAsync(),
    }
  }
  makeDirectory(path, { what: 'the data directory', mode: 0o700 })
  if (options.isRestoring !== true) refuseHalfRestored(path)
  const keyPath = join(path, 'identity.key')
  const databasePath = join(path, 'glyn.db')
  const hasKey = existsSync(keyPath)
  if (hasKey && !existsSync(databasePath)) throw lostDatabase(path)
  const lock = options.lock ?? lockDirectory(path)
  const keeper =
    options.onTaken === undefined ? noLockKeeper : keepLock(lock, { log, onTaken: options.onTaken })
  let failedDatabase: string | undefined
  await using opening = new AsyncDisposableStack()
  if (options.lock === undefined) opening.defer(() => lock.release())
  opening.defer(() => keeper.close(failedDatabase))
  const store = await openSqliteStore({
    path: databasePath,
    log,
    lock,
    packing: options.packing,
    isCache: options.isCache,
  })
  opening.defer(store.close)
  void store.whenFailed?.().then(error => {
    // A checkpoint would retry the sync, which may then report success for data that the kernel has dropped.
    if (isGlynError(error) && String(Object(error.details).sqlite).startsWith('SQLITE_IOERR'))
      failedDatabase = resolve(databasePath)
  })
  await Promise.all([lock.path, databasePath].map(keeper.keep))
  await ignoreInGit(path, log)
  if (!hasKey && !store.settings().has(peerIdSetting)) await markAsUndecided(store)
  if (options.renewsIdentity === true) await discardIdentity(keyPath, store)
  const identity = await identityOf(path, { keyPath, hasKey, store })
  const keys = await openKeys(path, { store, keeper })
  opening.defer(keys.close)
  const problems = (): readonly StoreProblem[] => [...store.problems(), ...keeper.problems()]
  const opened = opening.move()
  const close = (): Promise<void> => opened.disposeAsync()
  return { path, databasePath, identity, store: { ...store, problems }, keys, keep: keeper.keep, close }
}

export const markAsUndecided = (store: LocalStore): Promise<unknown> =>
  store.write({ partitions: [], snapshots: [], settings: { [secretSetting]: 'undecided' } })

function keepLock(
  lock: DirectoryLock,
  { log, onTaken }: { readonly log: Log; readonly onTaken: (error: Error) => void },
): LockKeeper {
  return startLockKeeper({
    directory: lock.directory,
    log,
    onAlone() {
      try {
        lock.renew()
      } catch (error) {
        onTaken(error instanceof Error ? error : new Error(String(error)))
      }
    },
  })
}

/** Encrypted events are unreadable without their keys, so a node that had keys refuses to start without them. */
async function openKeys(
  path: string,
  { store, keeper }: { readonly store: LocalStore; readonly keeper: LockKeeper },
): Promise<KeyStore> {
  if (store.settings().get(keysSetting) === store.storageId && !hasKeyFiles(path)) {
    throw new GlynError(
      'STORE_CORRUPT',
      `${path} has no keys.db, but its glyn.db was written with it: encrypted events cannot be read without their keys. ` +
        'Put keys.db and keys.bin back. If the cluster has other nodes, which keep all keys, this node can instead rejoin with an empty data directory',
    )
  }
  const hadKeyFiles = hasKeyFiles(path)
  const keys = await openSqliteKeyStore({
    directory: path,
    async onCreate() {
      await store.write({ partitions: [], snapshots: [], settings: { [keysSetting]: store.storageId } })
      await keeper.keep(keyDatabasePath(path))
    },
  })
  if (hadKeyFiles) await keeper.keep(keyDatabasePath(path))
  return keys
}

/**
 * Returns the identity that belongs to the database. A new database is created before its key, so a crash between the
 * two is harmless.
 */
async function identityOf(
  path: string,
  found: { readonly keyPath: string; readonly hasKey: boolean; readonly store: LocalStore },
): Promise<Identity> {
  const owner = found.store.settings().get(peerIdSetting)
  if (owner !== undefined && !found.hasKey) {
    throw new GlynError(
      'IDENTITY_MISMATCH',
      `${path} has no identity.key, and its glyn.db belongs to ${owner}. Put the key back. If the cluster has other nodes, you can instead start with an empty directory`,
    )
  }
  const identity = await loadOrCreateIdentity(found.keyPath)
  if (owner === undefined) {
    await found.store.write({ partitions: [], snapshots: [], settings: { [peerIdSetting]: identity.peerId } })
  } else if (owner !== identity.peerId) {
    throw new GlynError(
      'IDENTITY_MISMATCH',
      `${path}: glyn.db was written by ${owner}, but identity.key belongs to ${identity.peerId}. Put back the files that belong together`,
    )
  }
  return identity
}

/** The database disowns the key first, so that a crash between the two steps leaves a directory that opens. */
async function discardIdentity(keyPath: string, store: LocalStore): Promise<void> {
  await store.write({ partitions: [], snapshots: [], settings: { [peerIdSetting]: null } })
  removeFileSync(keyPath)
}

/** A node that has lost its votes must never return under its old identity (rule R9). */
const lostDatabase = (path: string): GlynError =>
  new GlynError(
    'IDENTITY_MISMATCH',
    `${path} has identity.key but no glyn.db: this node lost its history and its votes. Delete identity.key so that it ` +
      'joins as a new node, and remove the old one with: glyn-node members remove <peer id>',
  )
